package gateway

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/workspaces/supportpb"
	"github.com/paddock-dev/paddock/test/mockmodel"
)

func TestLastAnswerDecides(t *testing.T) {
	t.Parallel()
	turn := func(step string) string { return `"tools":[{"name":"f"}],"input":"` + step + `"` }
	codexTitle := turn("@@say a@@") + `,"text":{"format":{"name":"codex_output_schema","schema":{"required":["title"]}}}`
	title := func(step string) string { return `"input":"` + step + `"` }
	for name, c := range map[string]struct {
		requests []string
		want     *fault.Code
	}{
		"cut":                      {[]string{turn("@@say a@@"), turn("@@cut a@@"), title("@@say a@@")}, fault.ModelAnswerCut},
		"cut before Codex's title": {[]string{turn("@@cut a@@"), codexTitle}, fault.ModelAnswerCut},
		"cut without tools":        {[]string{title("@@cut a@@")}, fault.ModelAnswerCut},
		"refused":                  {[]string{turn("@@refuse a@@")}, fault.ModelRefused},
		"rejected":                 {[]string{turn("@@say a@@"), turn("@@fail 400@@"), title("@@say a@@")}, fault.ModelRejected},
		"forbidden":                {[]string{turn("@@say a@@"), turn("a") + `,"plugins":[{}]`}, fault.ModelRequestForbidden},
		"continued":                {[]string{turn("@@cut a@@"), turn("@@say a@@")}, nil},
		"cut titles":               {[]string{title("@@cut a@@"), turn("@@say a@@"), title("@@cut a@@")}, nil},
	} {
		for _, api := range []string{"chat", "responses", "messages"} { // for Gemini's, see TestGeminiFailures
			path := apiPaths[api]
			for _, stream := range []bool{false, true} {
				t.Run(fmt.Sprint(name, " ", api, " ", stream), func(t *testing.T) {
					r := modelRig(t, path, http.StripPrefix("/base", mockmodel.New(modelKey)).ServeHTTP)
					for _, fields := range c.requests {
						r.do("POST", modelRoot+path, fmt.Sprintf(`{"stream":%t,%s}`, stream, fields))
					}
					r.wantFailure(c.want)
					reports := received[*supportpb.ReportFailureRequest](r.cloud)
					if failed := len(reports) > 0 && reports[len(reports)-1].GetPermanent(); failed != (c.want != nil) {
						t.Errorf("reported %v", reports)
					}
				})
			}
		}
	}
}

func TestOtherUnfinishedStreams(t *testing.T) {
	t.Parallel()
	for stream, want := range map[string]*fault.Code{
		events(`{"choices":[{"delta":{"content":"a"}}]}`):                                    fault.ModelUnavailable,
		events(`{"type":"error","message":"a"}`, "[DONE]"):                                   fault.ModelUnavailable,
		events(`{"choices":[{"delta":{"refusal":"No."},"finish_reason":"stop"}]}`):           fault.ModelRefused,
		events(`{"item":{"content":[{"type":"refusal"}]}}`, `{"type":"response.completed"}`): fault.ModelRefused,
	} {
		r := modelRig(t, pathChat, func(w http.ResponseWriter, r *http.Request) { startStream(w, r, stream) })
		r.do("POST", modelRoot+pathChat, withTool(`{"name":"f"}`)).wantOK(t, stream)
		r.wantFailure(want)
	}
}
