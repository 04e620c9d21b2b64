package gateway

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/workspaces/supportpb"
)

// endedBy returns the code with which the gateway has ended the run, or "".
func (r *rig) endedBy() string {
	for _, report := range received[*supportpb.ReportFailureRequest](r.cloud) {
		if report.GetPermanent() {
			return report.GetCode()
		}
	}
	return ""
}

// turn sends a request with a tool and the messages.
func (r *rig) turn(messages ...string) reply {
	const user = `{"role":"user","content":"`
	return r.do("POST", modelRoot+pathChat, `{"messages":[`+user+strings.Join(messages, `"},`+user)+`"}],"tools":[{"type":"function","function":{"name":"f"}}]}`)
}

// refusing refuses the requests that contain "long".
func refusing(status int, body string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		switch request, _ := io.ReadAll(r.Body); {
		case !strings.Contains(string(request), "long"):
			_, _ = io.WriteString(w, chatAnswer)
		case status == http.StatusOK:
			startStream(w, r, events(body))
		default:
			http.Error(w, body, status)
		}
	}
}

func TestFutileCompactionEndsTheRun(t *testing.T) {
	t.Parallel()
	for body, status := range map[string]int{
		`{"error":{"type":"exceed_context_size_error","message":"too much"}}`:                                               400,
		`{"error":{"code":"context_length_exceeded"}}`:                                                                      400,
		`{"error":{"message":"prompt is too long: 210000 tokens > 200000 maximum"}}`:                                        400,
		`{"message":"This model's maximum context length is 4096 tokens."}`:                                                 400,
		`[{"error":{"message":"The input token count (9) exceeds the maximum number of tokens allowed (8)."}}]`:             400,
		`{"error":"the input length exceeds the context length"}`:                                                           500,
		`{"type":"response.failed","response":{"error":{"message":"Your input exceeds the context window of this model"}}}`: 200,

		`{"error":{"code":500,"message":"Context size has been exceeded.","type":"server_error"}}`: 500,
		`{"error":"However, the model is loaded with context length of only 4096 tokens"}`:         400,
		`{"error":{"message":"However, the model's context length is only 4096 tokens"}}`:          400,
		`{"error":{"message":"prompt too long; exceeded max context length by 9 tokens"}}`:         400,
		`{"message":"Input length (9 tokens) exceeds the maximum allowed length (8 tokens)."}`:     400,
		`{"error":"Reached context length of 4096 tokens"}`:                                        200,
	} {
		r := modelRig(t, pathChat, refusing(status, body))
		for range maxFutileCompactions + 1 {
			if r.endedBy() != "" {
				t.Errorf("%s: the run ended early", body)
			}
			if got := r.turn("long"); got.status != status || !strings.Contains(got.body, strings.Trim(body, "[]")) {
				t.Errorf("%s: the agent needs the server's own error to compact, but got %+v", body, got)
			}
			r.chat().wantOK(t, chatAnswer)
		}
		if got := r.endedBy(); got != fault.ModelContextExceeded.Name {
			t.Errorf("%s: the run ended with %q", body, got)
		}
	}
}

func TestCompactionThatHelpsContinues(t *testing.T) {
	t.Parallel()
	r := modelRig(t, pathChat, refusing(400, `{"error":{"code":"context_length_exceeded"}}`))
	for range 2 * maxFutileCompactions {
		for size := 6000; size > 0; size -= 1000 {
			r.turn("long" + strings.Repeat("a", size))
		}
		r.turn("short").wantOK(t, chatAnswer)
	}
	if r.wantFailure(nil); r.endedBy() != "" {
		t.Errorf("the run ended with %s", r.endedBy())
	}
}

func TestContextSizeBelowTheAgentsPrompt(t *testing.T) {
	t.Parallel()
	r := modelRig(t, pathChat, refusing(0, ""), func(_ *Options, m *supportpb.GetModelResponse) { m.ContextSize = 9 })
	for i := range 2 * maxFutileCompactions { // an agent that ignores the size, with side requests
		r.turn(make([]string, i+2)...)
		r.chat()
	}
	if r.endedBy() != "" {
		t.Fatalf("a growing conversation ended with %s", r.endedBy())
	}
	for range maxFutileCompactions + 1 {
		r.turn("summary")
		r.chat()
	}
	if r.endedBy() != fault.ModelContextExceeded.Name {
		t.Errorf("the run ended with %q", r.endedBy())
	}
}

func TestEstimatesAreMarked(t *testing.T) {
	t.Parallel()
	for answer, want := range map[string]int64{
		chatAnswer: 0,
		`{"choices":[{"message":{"content":"12345678"},"finish_reason":"stop"}],"usage":{"prompt_tokens":10}}`: 2,
		`{"choices":[{"message":{"content":"12345678"},"finish_reason":"stop"}]}`:                              7,
	} {
		r := modelRig(t, pathChat, func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, answer) })
		r.chat()
		r.wantFailure(nil)
		if got := received[*supportpb.RecordModelUsageRequest](r.cloud)[0]; got.GetEstimatedTokens() != want {
			t.Errorf("%s: recorded %v, want %d estimated tokens", answer, got, want)
		}
	}
}

func TestFutileCompactionOnGemini(t *testing.T) {
	t.Parallel()
	r := modelRig(t, pathStream, refusing(400, `{"error":{"code":400,"status":"INVALID_ARGUMENT","message":"The input token count (9) exceeds the maximum number of tokens allowed (8)."}}`))
	for range maxFutileCompactions + 1 {
		r.do("POST", modelRoot+"v1beta/models/fixed:streamGenerateContent?alt=sse", `{"contents":[{"parts":[{"text":"long"}]}],"tools":[{"functionDeclarations":[{"name":"f"}]}]}`)
	}
	if r.wantFailure(fault.ModelContextExceeded); r.endedBy() != fault.ModelContextExceeded.Name {
		t.Errorf("the run ended with %q", r.endedBy())
	}
}
