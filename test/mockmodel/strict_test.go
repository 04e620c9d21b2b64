package mockmodel

import (
	"net/http/httptest"
	"strings"
	"testing"
)

func TestStrictModesRefuse(t *testing.T) {
	const hello = `"messages":[{"role":"user","content":"hi"}]`
	const call = `"messages":[{"role":"assistant","tool_calls":[{"id":"1"}]}`
	const result = `,{"role":"tool","tool_call_id":"1"}]`
	for _, c := range []struct{ provider, path, model, fields, want string }{
		{"openai", "/v1" + atChat, "gpt-5", hello + `,"max_tokens":1`, "use max_completion_tokens"},
		{"openai", "/v1" + atChat, "gpt-5.4", hello + `,"reasoning_effort":"low","tools":[{"function":{"name":"f"}}]`, "with reasoning_effort"},
		{"openai", "/v1" + atChat, "m", call + "]", "lacks its call or its result"},
		{"openai", "/v1" + atResponses, "m", `"store":false,"input":[{"type":"reasoning"}]`, "not stored"},
		{"azure", "/openai/deployments/d" + atChat, "m", hello, "no such route"},
		{"anthropic", "/v1" + atMessages, "m", hello, "max_tokens is required"},
		{"anthropic", "/v1" + atMessages, "m", hello + `,"max_tokens":1`, "anthropic-version"},
		{"gemini", "/v1beta/openai" + atResponses, "m", `"input":""`, "no such route"},
		{"gemini", "/v1beta/openai" + atChat, "m", hello + `,"store":false`, "unknown parameter"},
		{"gemini", "/v1beta/openai" + atChat, "gemini-3", call + result, "thought_signature"},
		{"openai", "/v1" + atChat, "gpt-6-sol", hello + `,"tools":[{"function":{"name":"f"}}]`, "with reasoning_effort"},
		{"gemini", "/v1beta/models/g" + atGenerate, "m", `"contents":[{"parts":[{"text":"hi"}]}]`, "unknown parameter"},
		{"gemini", "/v1beta/models/g" + atGenerate, "m", `"contents":[{"parts":[{"functionResponse":{}}]}]`, "one function response"},
		{"gemini", "/v1beta/models/g" + atStream, "m", `"contents":[]`, "no such route"},
		{"openrouter", "/api/v1" + atChat, "google/gemini-3", call + result, "thought_signature"},
		{"ollama", "/v1" + atResponses, "m", `"input":[{"content":[{"image_url":"http://host.invalid"}]}]`, "base64"},
		{"vllm", "/v1" + atChat, "m", hello + `,"max_tokens":32768`, "context length"},
	} {
		got, body := httptest.NewRecorder(), `{"model":"`+c.model+`",`+c.fields+"}"
		(&Server{Provider: c.provider}).ServeHTTP(got, httptest.NewRequestWithContext(t.Context(), "POST", c.path, strings.NewReader(body)))
		if got.Code/100 != 4 || !strings.Contains(got.Body.String(), c.want) {
			t.Errorf("%s %s: got %d %s, want %q", c.provider, body, got.Code, got.Body, c.want)
		}
	}
}
