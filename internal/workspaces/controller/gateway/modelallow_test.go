package gateway

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/control/controlpb"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/workspaces/supportpb"
)

func withPart(part string) string { return `{"messages":[{"role":"user","content":[` + part + `]}]}` }
func withTool(tool string) string { return `{"tools":[` + tool + `]}` }

func TestRequestsThatCouldReachTheNetwork(t *testing.T) {
	const link = `"http://host.invalid/x"`
	for _, body := range []string{
		withTool(`{"type":"mcp","server_url":` + link + `}`),
		withTool(`{"type":"web_search"}`), withTool(`{"type":"web_fetch_20250910","name":"web_fetch"}`),
		withTool(`{"type":"openrouter:web_search"}`), withTool(`{"type":"code_interpreter"}`), withTool(`{"type":"not_invented_yet"}`),
		withTool(`{"type":"bash_code_execution"}`), withTool(`{"google_search":{}}`), withTool(`"web_search"`), withTool(`[{"type":"mcp"}]`),
		withTool(`{"type":"shell"}`), withTool(`{"type":"shell","environment":null}`), withTool(`{"type":"shell","environment":{"type":"container_auto"}}`),
		withTool(`{"type":"tool_search"}`), withTool(`{"type":"namespace","tools":[{"type":"mcp"}]}`),
		withTool(`{"type":"function","type":"mcp"}`), withTool(`{"type":"mcp","type":"function"}`), withTool(`{"type":"function","TYPE":"mcp"}`),
		withTool(`{"type":"tool_search","execution":"client","Execution":null}`), withTool(`{"t\u0079pe":"mcp"}`), withTool(`{"type":["function"]}`),
		withTool(`{"name":"f","parameters":{"properties":{"a":{"\u0024ref":` + link + `}}}}`),
		`{"Tools":[{"type":"mcp"}]}`, `{"tool\u017f":[{"type":"mcp"}]}`, `{"tools":{"type":"mcp"}}`, `{"tool_choice":{"type":"web_search_preview"}}`,
		`{"mcp_servers":[{"url":` + link + `}]}`, `{"web_search_options":{}}`, `{"plugins":[{"id":"web"}]}`, `{"preset":"p"}`, `{"enable_search":true}`,
		`{"data_sources":[{}]}`, `{"prompt":{"id":"pmpt_1"}}`, `{"container":"c"}`, `{"extra_body":{"google":{"tools":[{"url_context":{}}]}}}`,
		withPart(`{"type":"image_url","image_url":{"url":` + link + `}}`), withPart(`{"image_url":` + link + `}`),
		withPart(`{"image_url":{"url":"data:image/png;base64,AA==","URL":` + link + `}}`), withPart(`{"image_url":[` + link + `]}`),
		withPart(`{"image_url":"//host.invalid/x"}`), withPart(`{"image_url":" HTTP:\/\/host"}`), withPart(`{"video_url":{"url":"file:///x"}}`),
		withPart(`{"image_url":"//host/x"}`),
		withPart(`{"type":"file","file":{"file_data":` + link + `}}`), withPart(`{"type":"file","file":{"file_id":"gs://b/o"}}`),
		withPart(`{"type":"input_audio","input_audio":{"data":` + link + `}}`), withPart(`{"type":"input_file","file_url":` + link + `}`),
		withPart(`{"type":"tool_result","content":[{"type":"image","source":{"type":"url","url":` + link + `}}]}`),
		withPart(`{"type":"document","source":{"type":"content","content":[{"type":"image","source":{"url":` + link + `}}]}}`),
		`{"input":[{"type":"function_call_output","output":[{"type":"input_image","image_url":` + link + `}]}]}`,
		`{"input":[{"type":"tool_search_output","tools":[{"type":"mcp"}]}]}`, `{"input":[{"type":"mcp_approval_response"}]}`,
		withPart(strings.Repeat(`{"content":`, 100) + "1" + strings.Repeat("}", 100)),
	} {
		if _, err := checkSelfContained([]byte(body), pathChat, "m", nil); !errors.Is(err, fault.ModelRequestForbidden) || strings.Contains(err.Error(), "jsontext") {
			t.Errorf("%s: got %v", body, err)
		}
	}
	for _, body := range []string{
		`{"input":` + link + `,"plugins":[],"web_search_options":null,"tool_choice":"auto","metadata":{"url":` + link + `}}`,
		`{"extra_body":{"google":{"thinking_config":{"include_thoughts":true}}},"tool_choice":{"type":"function","function":{"name":"f"}}}`,
		withTool(`{"type":"function","function":{"name":"web_search","parameters":{"$schema":` + link + `,"required":["$ref","url"],"properties":{"url":{"$ref":"#/a"}}}}}`),
		withTool(`{"name":"f","input_schema":{}},{"type":"bash_20250124","name":"bash"},{"type":"shell","environment":{"type":"local"}}`),
		withPart(`{"type":"text","text":"see http://host.invalid \ud83d"},{"type":"image_url","image_url":{"url":"data:image\/png;base64,AA=="}}`),
		withPart(`{"type":"tool_use","input":{"type":"mcp","image_url":` + link + `}},{"type":"input_audio","input_audio":{"data":"//uQ"}}`),
		withPart(`{"type":"tool_result","content":[{"type":"image","source":{"type":"base64","data":"AA=="}}]}`),
	} {
		if _, err := checkSelfContained([]byte(body), pathChat, "m", nil); err != nil {
			t.Errorf("%s: got %v", body, err)
		}
	}
}

func TestWhoMayUseProviderTools(t *testing.T) {
	t.Parallel()
	const search, plain = `{"type":"web_search"}`, `{"type":"function"}`
	const both = search + "," + plain
	for name, c := range map[string]struct {
		internet, allowed    bool
		provider, originator string
		tools, want          string // want is what the provider gets; empty if the request is refused
	}{
		"offline":             {tools: both},
		"online":              {internet: true, tools: both, want: both},
		"allowed":             {allowed: true, tools: both, want: both},
		"Codex offline":       {originator: "codex", tools: both, want: plain},
		"Codex online":        {originator: "codex", internet: true, tools: both, want: both},
		"Codex online, vLLM":  {originator: "codex", internet: true, provider: "vllm", tools: both, want: plain},
		"Codex with MCP tool": {originator: "codex", tools: search + `,{"type":"mcp"}`},
	} {
		r := modelRig(t, pathResponses, func(w http.ResponseWriter, r *http.Request) { _, _ = io.Copy(w, r.Body) },
			func(_ *Options, m *supportpb.GetModelResponse) {
				m.AllowProviderTools, m.Provider = c.allowed, c.provider
			})
		req, got := httptest.NewRequestWithContext(t.Context(), "POST", modelRoot+pathResponses, strings.NewReader(withTool(c.tools))), httptest.NewRecorder()
		req.Header.Set("Originator", c.originator)
		r.Handler(Scope{
			Internet: func(context.Context) (bool, error) { return c.internet, nil },
			Execution: func(string) (context.Context, *controlpb.ExecutionInput) {
				return t.Context(), sessionInput(&controlpb.AgentSessionSpec{ModelBindingId: "m"})
			},
		}).ServeHTTP(got, req)
		if c.want == "" && got.Code != http.StatusForbidden || c.want != "" && got.Body.String() != `{"model":"fixed",`+withTool(c.want)[1:] {
			t.Errorf("%s: got %d %s", name, got.Code, got.Body)
		}
	}
	modelRig(t, pathChat, unreached(t), func(_ *Options, m *supportpb.GetModelResponse) { m.Model = "a/b:online" }).
		chat().wantError(t, 403, fault.ModelRequestForbidden)
	modelRig(t, pathCount, unreached(t)).do("POST", modelRoot+pathCount, withTool(search)).wantError(t, 403, fault.ModelRequestForbidden)
}
