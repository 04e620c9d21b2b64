package gateway

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/workspaces/supportpb"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/tier"
)

// reasonField is a place in a response where a provider says how the answer ended.
type reasonField struct {
	path          string
	whole, stream string // with REASON in place of the reason

	files    string // of the provider's SDK
	list     string // a regular expression whose group holds the SDK's reasons
	complete string // those that the SDK describes as the end of a whole answer
}

var reasonFields = map[string]reasonField{
	"chat": {
		pathChat, `{"choices":[{"finish_reason":"REASON"}]}`, events(`{"choices":[{"finish_reason":"REASON"}]}`, "[DONE]"),
		"openai/types/chat/chat_completion.py openai/types/chat/chat_completion_chunk.py", `finish_reason: [\w\s\[]*Literal\[(.*?)\]`, "stop tool_calls function_call",
	},
	"response status": {
		pathResponses, `{"object":"response","status":"REASON"}`, events(`{"type":"response.REASON","response":{"object":"response","status":"REASON"}}`, "[DONE]"),
		"openai/types/responses/response_status.py", `Literal\[(.*?)\]`, "completed",
	},
	"incomplete response": {
		pathResponses, `{"status":"incomplete","incomplete_details":{"reason":"REASON"}}`,
		events(`{"type":"response.incomplete","response":{"incomplete_details":{"reason":"REASON"}}}`),
		"openai/types/responses/response.py", `class IncompleteDetails.*?Literal\[(.*?)\]`, "",
	},
	"messages": {
		pathMessages, `{"type":"message","stop_reason":"REASON"}`, events(`{"type":"message_delta","delta":{"stop_reason":"REASON"}}`, `{"type":"message_stop"}`),
		"anthropic/types/stop_reason.py anthropic/types/beta/beta_stop_reason.py", `Literal\[(.*?)\]`, "end_turn stop_sequence tool_use",
	},
	"gemini": {
		pathGenerate, `{"candidates":[{"finishReason":"REASON"}]}`, events(`{"candidates":[{"finishReason":"REASON"}]}`),
		"google/genai/types.py", `\nclass FinishReason\((.*?)\nclass `, "STOP",
	},
	"blocked prompt": {
		pathGenerate, `{"promptFeedback":{"blockReason":"REASON"}}`, events(`{"promptFeedback":{"blockReason":"REASON"}}`),
		"google/genai/types.py", `\nclass BlockedReason\((.*?)\nclass `, "",
	},
}

// lastAnswer returns the failure of a run whose only answer is response, and the last message that the run was given.
func lastAnswer(t *testing.T, path, response string) (shown string, _ error) {
	stream := strings.HasPrefix(response, "data:")
	r := modelRig(t, path, func(w http.ResponseWriter, r *http.Request) {
		if stream {
			startStream(w, r, response)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		_, _ = io.WriteString(w, response)
	})
	url, request := modelRoot+path, fmt.Sprintf(`{"stream":%t,"tools":[{"name":"f"}]}`, stream)
	if path == pathGenerate {
		url, request = geminiRoot+":generateContent", geminiTurn("a")
	}
	if path == pathGenerate && stream {
		url = geminiRoot + ":streamGenerateContent?alt=sse"
	}
	r.do("POST", url, request).wantOK(t, response)
	err := r.Finish(executionID)
	for _, report := range received[*supportpb.ReportFailureRequest](r.cloud) {
		shown = report.GetMessage()
	}
	return shown, err
}

func (f reasonField) responses(reason string) []string {
	return []string{strings.ReplaceAll(f.whole, "REASON", reason), strings.ReplaceAll(f.stream, "REASON", reason)}
}

// A newer pin in testdata/provider-sdks.txt fails this test until the gateway knows each new reason.
func TestEveryReasonOfTheProvidersSDKs(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	for name, f := range reasonFields {
		var reasons []string
		for file := range strings.FieldsSeq(f.files) {
			source, err := os.ReadFile(service.Tool("provider-sdks", file))
			if err != nil {
				t.Fatalf("%v: run scripts/setup.sh test", err)
			}
			list := regexp.MustCompile("(?s)" + f.list).FindSubmatch(source)
			if list == nil {
				t.Fatalf("%s no longer has a list that matches %s", file, f.list)
			}
			for _, quoted := range regexp.MustCompile(`"([\w.-]+)"|= '([\w.-]+)'`).FindAllSubmatch(list[1], -1) {
				reasons = append(reasons, string(quoted[1])+string(quoted[2]))
			}
		}
		slices.Sort(reasons)
		if reasons = slices.Compact(reasons); len(reasons) < 5 {
			t.Errorf("%s: the SDK seems to have only the reasons %q", name, reasons)
		}
		for _, reason := range reasons {
			for _, response := range f.responses(reason) {
				shown, err := lastAnswer(t, f.path, response)
				if complete := slices.Contains(strings.Fields(f.complete), reason); complete != (err == nil) || strings.Contains(shown, "unknown") {
					t.Errorf("%s: the run's failure after %q is %v", name, response, err)
				}
			}
		}
	}
}

func TestUnknownReasonIsShownInTheRun(t *testing.T) {
	t.Parallel()
	for _, f := range reasonFields {
		for _, response := range f.responses("not_invented_yet") {
			if shown, err := lastAnswer(t, f.path, response); err == nil || !strings.Contains(shown, "not_invented_yet") {
				t.Errorf("after %q, the run failed with %v and shows %q", response, err, shown)
			}
		}
	}
}

func TestTrialWarnsOfAnUnknownReason(t *testing.T) {
	t.Parallel()
	const call = `{"choices":[{"delta":{"tool_calls":[{"function":{"name":"note","arguments":"{\"text\":\"a\"}"}}]}}]}`
	for end, want := range map[string]string{`{"choices":[{"finish_reason":"new"}]}`: `unknown reason "new"`, `{}`: "without a stop reason"} {
		server := serve(t, func(w http.ResponseWriter, r *http.Request) { startStream(w, r, events(call, end, "[DONE]")) })
		got, err := TryModel(t.Context(), Options{}, &supportpb.GetModelResponse{Protocol: "openai", Api: "chat", BaseUrl: server.URL, Model: "m", OperatorAdded: true})
		if err != nil || !got.ToolCalled || !strings.Contains(got.Warning, want) {
			t.Errorf("after %s: got %+v, %v", end, got, err)
		}
	}
}

func TestOnlyAGoodEndingIsComplete(t *testing.T) {
	t.Parallel()
	finish := func(reason string) string { return `{"choices":[{"finish_reason":"` + reason + `"}]}` }
	for _, c := range []struct {
		path, response string
		want           *fault.Code
	}{
		{pathChat, events(`{"choices":[{"delta":{"content":"a"}}]}`, "[DONE]"), fault.ModelAnswerCut},
		{pathChat, `{"choices":[{"message":{"content":"a"}}]}`, fault.ModelAnswerCut},
		{pathChat, `<html>Sign in</html>`, fault.ModelAnswerCut},
		{pathChat, events(finish("length"), finish("stop"), "[DONE]"), fault.ModelAnswerCut},
		{pathChat, events(finish("null"), finish("eos"), "[DONE]"), nil},
		{pathMessages, events(`{"type":"message_stop"}`), fault.ModelAnswerCut},
		{pathResponses, `{"status":"incomplete","incomplete_details":{"reason":"stop"}}`, fault.ModelAnswerCut},
		{pathResponses, events(`{"type":"response.completed","response":{"status":"incomplete"}}`), fault.ModelAnswerCut},
		{pathResponses, events(`{"type":"response.failed","response":{"object":"response","status":"failed","error":{"message":"a"}}}`), fault.ModelUnavailable},
		{pathGenerate, `{"candidates":[{"finishReason":"SAFETY"},{"finishReason":"STOP"}]}`, fault.ModelRefused},
		{pathGenerate, events(`{"candidates":[{"finishReason":"FINISH_REASON_UNSPECIFIED"}]}`, `{"candidates":[{"finishReason":"STOP"}]}`), nil},
	} {
		if _, err := lastAnswer(t, c.path, c.response); (err == nil) != (c.want == nil) || err != nil && fault.Of(err) != c.want {
			t.Errorf("after %q, the run's failure is %v, want %v", c.response, err, c.want)
		}
	}
}
