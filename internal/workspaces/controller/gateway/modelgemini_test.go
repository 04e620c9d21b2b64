package gateway

import (
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/control/controlpb"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/workspaces/supportpb"
	"github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

const geminiRoot = modelRoot + "v1beta/models/other"

func geminiTurn(text string) string {
	return `{"contents":[{"role":"user","parts":[{"text":"` + text + `"}]}],"tools":[{"functionDeclarations":[{"name":"f"}]}]}`
}

// geminiRig has a model of the preset, whose own API is Chat Completions.
func geminiRig(t *testing.T, key string) *rig {
	model := strictModel(t, workspace.ModelSpec{Provider: "gemini", Model: "gemini-3.8-flash"})
	model.Key = key
	return newRig(t, Options{}, sessionInput(&controlpb.AgentSessionSpec{ModelBindingId: "m"}), model)
}

func TestGeminiUsage(t *testing.T) {
	t.Parallel()
	r := geminiRig(t, modelKey)
	for _, method := range []string{":generateContent", ":streamGenerateContent?alt=sse"} {
		if got := r.do("POST", geminiRoot+method, geminiTurn("@@say hello@@")); got.status != http.StatusOK || !strings.Contains(got.body, `"hello"`) {
			t.Errorf("%s: got %+v", method, got)
		}
	}
	r.do("POST", geminiRoot+":countTokens", `{"contents":[]}`).wantOK(t, `{"totalTokens":10}`)
	r.do("POST", geminiRoot+":streamGenerateContent", "{}").wantError(t, 400, fault.InvalidInput)
	if got := r.do("POST", geminiRoot+":embedContent", "{}"); !strings.Contains(got.body, `"status":"NOT_FOUND"`) {
		t.Errorf("another method: got %+v", got)
	}
	r.wantUsage("10/105 10/105")
	modelRig(t, pathChat, unreached(t)).do("POST", geminiRoot+":generateContent", "{}").wantError(t, 404, fault.NotFound)
}

func TestGeminiFailures(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		key, script string
		want        *fault.Code
	}{
		{modelKey, "@@cut a@@", fault.ModelAnswerCut},
		{modelKey, "@@refuse a@@", fault.ModelRefused},
		{modelKey, "@@fail 400@@", fault.ModelRejected},
		{"another", "", fault.ModelAuthFailed},
	} {
		r := geminiRig(t, c.key)
		r.do("POST", geminiRoot+":streamGenerateContent?alt=sse", geminiTurn(c.script))
		r.wantFailure(c.want)
	}
	var m meter
	if m.observe([]byte(`{"promptFeedback":{"blockReason":"OTHER"}}`)); !errors.Is(m.ending.failure(""), fault.ModelRefused) {
		t.Errorf("a blocked prompt ended as %+v", m.ending)
	}
	if got := geminiRetryDelay([]byte(`{"error":{"details":[{"retryDelay": "37.5s"}]}}`)); got != 37500*time.Millisecond {
		t.Errorf("retry delay %s", got)
	}
}

func TestGeminiRequestIsFixed(t *testing.T) {
	t.Parallel()
	r := modelRig(t, pathGenerate, func(w http.ResponseWriter, r *http.Request) {
		if got := r.RequestURI + " " + r.Header.Get("X-Goog-Api-Key"); got != "/base/v1/models/fixed:generateContent "+modelKey {
			t.Errorf("the model got %s", got)
		}
		_, _ = io.Copy(w, r.Body)
	}, func(_ *Options, m *supportpb.GetModelResponse) { m.OutputLimit, m.KeyHeader = 100, "x-goog-api-key" })
	const thinking = `{"generationConfig":{"thinkingConfig":{"thinkingBudget":0},"maxOutputTokens":50}}`
	for _, c := range [][3]string{
		{"fixed", `{"model":"other"}`, `{"generationConfig":{"maxOutputTokens":100}}`},
		{"fixed", `{"generation_config":{"max_output_tokens":500,"seed":1}}`, `{"generationConfig":{"seed":1,"maxOutputTokens":100}}`},
		{"fixed", thinking, thinking},
		{"other", thinking, `{"generationConfig":{"maxOutputTokens":50}}`},
	} {
		r.do("POST", modelRoot+"v1beta/models/"+c[0]+":generateContent?key=placeholder", c[1]).wantOK(t, c[2])
	}
}

func TestGeminiRequestsThatCouldReachTheNetwork(t *testing.T) {
	part := func(text string) string { return `{"contents":[{"parts":[` + text + `]}]}` }
	for body, allowed := range map[string]bool{
		withTool(`{"googleSearch":{}}`): false, withTool(`{"url_context":{}}`): false, withTool(`{"codeExecution":{}}`): false,
		withTool(`{"functionDeclarations":[{"parametersJsonSchema":{"$ref":"http://host.invalid"}}]}`): false,
		`{"cachedContent":"c"}`: false, `{"toolConfig":{"retrievalConfig":{}}}`: false,
		part(`{"fileData":{"fileUri":"http://host.invalid"}}`): false, part(`{"inlineData":{"data":"http://host.invalid"}}`): false,
		part(`{"functionResponse":{"parts":[{"file_data":{"file_uri":"gs://b/o"}}]}}`): false,

		part(`{"inline_data":{"mime_type":"image/png","data":"AA=="}},{"functionResponse":{"response":{"url":"http://host.invalid"}}}`): true,
	} {
		if _, err := checkSelfContained([]byte(body), pathStream, "m", nil); (err == nil) != allowed {
			t.Errorf("%s: got %v", body, err)
		}
	}
}
