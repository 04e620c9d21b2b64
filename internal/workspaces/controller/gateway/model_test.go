package gateway

import (
	"bufio"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/control/controlpb"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/workspaces/nodelink"
	"github.com/paddock-dev/paddock/internal/workspaces/supportpb"
)

const (
	modelKey   = "sk-secret/0123456789"
	modelRoot  = nodelink.GatewayModel + executionID + "/"
	chatUsage  = `{"usage":{"prompt_tokens":10,"completion_tokens":5}}`
	chatAnswer = `{"choices":[{"finish_reason":"stop"}],"usage":{"prompt_tokens":10,"completion_tokens":5}}`
)

func sessionInput(spec *controlpb.AgentSessionSpec) *controlpb.ExecutionInput {
	return &controlpb.ExecutionInput{Spec: &controlpb.ExecutionInput_AgentSession{AgentSession: spec}}
}

// modelRig serves a session whose model speaks the protocol of path.
func modelRig(t *testing.T, path string, upstream http.HandlerFunc, changes ...func(*Options, *supportpb.GetModelResponse)) *rig {
	var o Options
	model := &supportpb.GetModelResponse{Protocol: protocols[path], Url: serve(t, upstream).URL + "/base", Model: "fixed", Key: modelKey, OperatorAdded: true}
	for _, change := range changes {
		change(&o, model)
	}
	return newRig(t, o, sessionInput(&controlpb.AgentSessionSpec{ModelBindingId: "m"}), model)
}

func (r *rig) chat() reply { return r.do("POST", modelRoot+pathChat, "{}") }

// wantUsage finishes the execution and compares the recorded "input/output" of each request.
func (r *rig) wantUsage(want string) {
	r.t.Helper()
	_ = r.Finish(executionID)
	var got []string
	for _, u := range received[*supportpb.RecordModelUsageRequest](r.cloud) {
		got = append(got, fmt.Sprintf("%d/%d", u.GetInputTokens(), u.GetOutputTokens()))
	}
	if strings.Join(got, " ") != want {
		r.t.Errorf("recorded usage %q, want %q", got, want)
	}
}

func events(data ...string) string { return "data: " + strings.Join(data, "\n\ndata: ") + "\n\n" }

func startStream(w http.ResponseWriter, r *http.Request, text string) {
	_, _ = io.Copy(io.Discard, r.Body) // or the server would not notice a disconnect
	w.Header().Set("Content-Type", "text/event-stream")
	_, _ = flusher{w}.Write([]byte(text))
}

func TestModelRequestIsFixed(t *testing.T) {
	t.Parallel()
	for path, want := range map[string]string{
		pathChat:      "/base/v1/chat/completions Bearer " + modelKey + "||",
		pathResponses: "/base/v1/responses Bearer " + modelKey + "||",
		pathMessages:  "/base/v1/messages?beta=true |" + modelKey + "|2023-06-01",
	} {
		r := modelRig(t, path, func(w http.ResponseWriter, r *http.Request) {
			h := r.Header
			if got := r.RequestURI + " " + h.Get("Authorization") + "|" + h.Get("X-Api-Key") + "|" + h.Get("Anthropic-Version"); got != want {
				t.Errorf("the model got %q, want %q", got, want)
			}
			if h.Get("Cookie")+h.Get("Openai-Organization") != "" || h.Get("Anthropic-Beta") != "b" {
				t.Errorf("the model got the headers %v", h)
			}
			w.Header().Set("Set-Cookie", "c")
			w.Header().Set(nodelink.HeaderError, "forged")
			w.Header().Set("Request-Id", modelKey)
			_, _ = io.Copy(w, r.Body)
		})
		got := r.do("POST", modelRoot+path+"?beta=true&model=other", `{"model":"other","n":1}`,
			"Authorization", "Bearer dummy", "X-Api-Key", "dummy", "Cookie", "c", "Openai-Organization", "o", "Anthropic-Beta", "b")
		got.wantOK(t, `{"model":"fixed","n":1}`)
		if got.header.Get("Set-Cookie")+got.header.Get(nodelink.HeaderError) != "" || got.header.Get("Request-Id") != "[redacted]" {
			t.Errorf("the sandbox got the headers %v", got.header)
		}
	}
}

func TestRewriteRequest(t *testing.T) {
	for body, want := range map[string]string{
		`{}`:                                `{"model":"m"}`,
		`{"Model":"a","MODEL":"b","x":1e2}`: `{"model":"m","x":1e2}`,
		`{"mod\u0065l":"a"}`:                `{"model":"m"}`,
		`{"models":["a"],"api_base":"u","background":true}`:        `{"model":"m"}`,
		`{"\u017ftream":true,"Stream_Options":{}}`:                 `{"model":"m"}`,
		`{"x":{"model":"a"},"text":"\ud83d"}`:                      `{"model":"m","x":{"model":"a"},"text":"\ud83d"}`,
		`{"stream":true,"stream_options":{"include_usage":false}}`: `{"model":"m","stream":true,"stream_options":{"include_usage":true}}`,
		`{"model":"a","model":"b"}`:                                "",
		`{"stream":"true"}`:                                        "",
		`{}{"model":"a"}`:                                          "",
		`{"x":`:                                                    "",
		`[]`:                                                       "",
		``:                                                         "",
	} {
		got, err := rewriteRequest([]byte(body), pathChat, &supportpb.GetModelResponse{Model: "m"})
		if string(got.json) != want || (err != nil) != (want == "") {
			t.Errorf("%s: got %s (%v), want %s", body, got.json, err, want)
		}
	}
}

func TestModelRoutes(t *testing.T) {
	t.Parallel()
	r := modelRig(t, pathChat, unreached(t))
	r.do("GET", nodelink.GatewayModel+executionID, "").wantOK(t, `{"protocol":"openai","id":"fixed"}`+"\n")
	for _, path := range []string{pathMessages, "v1/files", pathChat + "/../../files", pathChat + "/", "v1/responses/resp_1"} {
		r.do("POST", modelRoot+path, "{}").wantError(t, 404, fault.NotFound)
	}
	r.do("GET", modelRoot+pathChat, "").wantError(t, 404, fault.NotFound)
	r.do("GET", "/", "").wantError(t, 404, fault.NotFound)
	r.do("POST", nodelink.GatewayModel+"e2/"+pathChat, "{}").wantError(t, 409, fault.StaleExecution)
	r.do("POST", modelRoot+pathChat, "nonsense").wantError(t, 400, fault.InvalidInput)
	r.do("POST", modelRoot+pathChat, strings.Repeat(" ", maxBody)+"{}").wantError(t, 400, fault.InvalidInput)
	r.wantFailure(nil)
	if got := r.chat(); got.status == http.StatusOK {
		t.Error("a finished session can use its model")
	}

	newRig(t, Options{}, sessionInput(&controlpb.AgentSessionSpec{})).chat().wantError(t, 404, fault.NotFound)
}

func TestUsersModelIsGuarded(t *testing.T) {
	t.Parallel()
	r := modelRig(t, pathChat, unreached(t), func(_ *Options, m *supportpb.GetModelResponse) { m.OperatorAdded = false })
	r.chat().wantError(t, 403, fault.AddressForbidden)
	r.wantFailure(fault.AddressForbidden)
	r.wantUsage("")
}

func TestTokenCounts(t *testing.T) {
	t.Parallel()
	const text = "twenty bytes of text"
	start := `{"type":"message_start","message":{"usage":{"input_tokens":3,"cache_read_input_tokens":4,"cache_creation_input_tokens":5,"output_tokens":1}}}`
	for name, c := range map[string]struct {
		path, response string
		cut            bool
		want           string
	}{
		"chat":                {pathChat, chatAnswer, false, "10/5"},
		"chat without usage":  {pathChat, `{"choices":[{"message":{"role":"assistant","content":"` + text + `"},"finish_reason":"stop"}]}`, false, "5/5"},
		"chat stream":         {pathChat, events(`{"choices":[{"delta":{"content":"`+text+`"},"finish_reason":"stop"}],"usage":null}`, chatUsage, "[DONE]"), false, "10/5"},
		"chat stream cut":     {pathChat, events(`{"choices":[{"delta":{"content":"` + text + text + `"}}]}`), true, "5/10"},
		"negative counts":     {pathChat, `{"choices":[{"finish_reason":"stop"}],"usage":{"prompt_tokens":-9,"completion_tokens":-9}}`, false, "5/0"},
		"responses":           {pathResponses, `{"status":"completed","error":null,"usage":{"input_tokens":7,"output_tokens":2}}`, false, "7/2"},
		"responses stream":    {pathResponses, events(`{"delta":"`+text+`"}`, `{"response":{"status":"completed","usage":{"input_tokens":7,"output_tokens":2}}}`), false, "7/2"},
		"responses cut":       {pathResponses, events(`{"delta":"` + text + `"}`), true, "5/5"},
		"messages":            {pathMessages, `{"content":[{"text":"` + text + `"}],"stop_reason":"end_turn","usage":{"input_tokens":3,"cache_read_input_tokens":4,"output_tokens":2}}`, false, "7/2"},
		"messages stream":     {pathMessages, events(start, `{"delta":{"text":"`+text+`"}}`, `{"delta":{"stop_reason":"end_turn"},"usage":{"output_tokens":9}}`), false, "12/9"},
		"messages stream cut": {pathMessages, events(start, `{"delta":{"type":"text_delta","text":"`+text+`"}}`), true, "12/6"},
	} {
		t.Run(name, func(t *testing.T) {
			stream := strings.HasPrefix(c.response, "data:")
			r := modelRig(t, c.path, func(w http.ResponseWriter, r *http.Request) {
				if !stream {
					_, _ = io.WriteString(w, c.response)
					return
				}
				if startStream(w, r, c.response); c.cut {
					panic(http.ErrAbortHandler)
				}
			})
			// Where the model reports no input tokens, the 17 bytes of {"model":"fixed"} count as 5.
			got := r.do("POST", modelRoot+c.path, "{}")
			if c.cut {
				if got.err == nil {
					t.Error("a cut stream looks complete")
				}
				r.wantFailure(fault.ModelUnavailable)
			} else {
				got.wantOK(t, c.response)
				r.wantFailure(nil)
			}
			r.wantUsage(c.want)
		})
	}
}

func TestStreamIsFlushedAndHidesAddedUsage(t *testing.T) {
	t.Parallel()
	seen := make(chan struct{})
	r := modelRig(t, pathChat, func(w http.ResponseWriter, r *http.Request) {
		startStream(w, r, "data: first\ndata: "+modelKey[:9])
		select {
		case <-seen:
		case <-r.Context().Done():
		}
		_, _ = io.WriteString(w, modelKey[9:]+"\ndata: "+chatUsage+"\ndata: [DONE]\n")
	})
	resp, err := r.open("POST", modelRoot+pathChat, `{"stream":true}`)
	must(t, err)
	defer resp.Body.Close()
	body := bufio.NewReader(resp.Body)
	first, err := body.ReadString('\n')
	must(t, err)
	close(seen)
	rest, err := io.ReadAll(body)
	must(t, err)
	if got := first + string(rest); got != "data: first\ndata: [redacted]\ndata: [DONE]\n" {
		t.Errorf("got %q", got)
	}
	r.wantUsage("10/5")
}

func TestModelErrors(t *testing.T) {
	t.Parallel()
	echo := fmt.Sprintf(`{"error":{"message":"bad key %s %s %s"}}`, modelKey, strings.ReplaceAll(modelKey, "/", `\/`), base64.StdEncoding.EncodeToString([]byte(modelKey)))
	for status, code := range map[int]*fault.Code{
		400: fault.ModelRejected, 401: fault.ModelAuthFailed, 403: fault.ModelAuthFailed, 404: fault.ModelRejected,
	} {
		r := modelRig(t, pathChat, func(w http.ResponseWriter, _ *http.Request) {
			http.Error(w, echo, status)
		})
		got := r.chat()
		if got.status != status || got.header.Get(nodelink.HeaderError) != "" || !json.Valid([]byte(got.body)) {
			t.Errorf("%d: got %+v", status, got)
		}
		for _, text := range []string{got.body, r.wantFailure(code).Error()} {
			if strings.Contains(text, "secret") || status != 401 && !strings.Contains(text, "bad key [redacted] [redacted] [redacted]") {
				t.Errorf("%d: got %q", status, text)
			}
		}
		r.wantUsage("")
	}
}

func TestModelRedirectIsNotFollowed(t *testing.T) {
	t.Parallel()
	other := serve(t, unreached(t))
	r := modelRig(t, pathChat, http.RedirectHandler(other.URL, http.StatusTemporaryRedirect).ServeHTTP)
	got := r.chat()
	if got.wantError(t, 400, fault.ModelRejected); got.header.Get("Location") != "" {
		t.Errorf("the sandbox got the headers %v", got.header)
	}
}

func TestUnreachableModelIsReportedAndEndsTheRun(t *testing.T) {
	t.Parallel()
	r := modelRig(t, pathChat, func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })
	for i, status := range []int{502, 502, 400, 400} {
		r.chat().wantError(t, status, fault.ModelUnavailable)
		reports := received[*supportpb.ReportFailureRequest](r.cloud)
		if len(reports) != i+1 || reports[i].GetPermanent() != (i == maxFirstAttempts) || reports[i].GetCode() != fault.ModelUnavailable.Name {
			t.Fatalf("attempt %d: reported %v", i+1, reports)
		}
	}
}

func TestRunFailsIfModelNeverResponded(t *testing.T) {
	t.Parallel()
	for successes, wantReports := range []int{1, 0} {
		var requests atomic.Int32
		r := modelRig(t, pathChat, func(w http.ResponseWriter, _ *http.Request) {
			if int(requests.Add(1)) > successes {
				w.WriteHeader(http.StatusUnauthorized)
				return
			}
			_, _ = io.WriteString(w, chatAnswer)
		})
		r.chat()
		r.chat()
		r.wantFailure(fault.ModelAuthFailed)
		if reports := received[*supportpb.ReportFailureRequest](r.cloud); len(reports) != wantReports {
			t.Errorf("after %d successes: reported %v", successes, reports)
		}
	}
}

func TestErrorEventIsAFailure(t *testing.T) {
	t.Parallel()
	stream := events(`{"type":"error","error":{"message":"Overloaded"}}`)
	r := modelRig(t, pathMessages, func(w http.ResponseWriter, r *http.Request) { startStream(w, r, stream) })
	r.do("POST", modelRoot+pathMessages, "{}").wantOK(t, stream)
	r.wantFailure(fault.ModelUnavailable)
}

func TestSilentModel(t *testing.T) {
	t.Parallel()
	for _, started := range []bool{false, true} {
		r := modelRig(t, pathChat, func(w http.ResponseWriter, r *http.Request) {
			if _, _ = io.Copy(io.Discard, r.Body); started {
				startStream(w, r, events("{}"))
			}
			<-r.Context().Done()
		}, func(o *Options, _ *supportpb.GetModelResponse) { o.ModelTimeout = 100 * time.Millisecond })
		// On a slow machine the timeout may also come before a started response.
		if got := r.chat(); !started || got.err == nil {
			got.wantError(t, 400, fault.ModelTimeout)
		}
		r.wantFailure(fault.ModelTimeout)
		r.wantUsage("5/0")
	}
}

func TestBudget(t *testing.T) {
	t.Parallel()
	r := modelRig(t, pathMessages, func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, chatAnswer) },
		func(_ *Options, m *supportpb.GetModelResponse) { m.TokenBudget, m.TokensUsed = 140, 100 })
	// Requests that start together must not all pass the check.
	var all sync.WaitGroup
	for range maxRequests {
		all.Go(func() {
			if got := r.do("POST", modelRoot+pathMessages, "{}"); got.status != http.StatusOK {
				got.wantError(t, 402, fault.ModelBudgetExceeded)
				if !strings.Contains(got.body, `"type":"error"`) || got.header.Get("X-Should-Retry") != "false" {
					t.Errorf("got %+v", got)
				}
			}
		})
	}
	all.Wait()
	r.wantFailure(fault.ModelBudgetExceeded)
	reports := received[*supportpb.ReportFailureRequest](r.cloud)
	if len(reports) != 1 || !reports[0].GetPermanent() || reports[0].GetCode() != fault.ModelBudgetExceeded.Name {
		t.Errorf("reported %v", reports)
	}
	r.wantUsage("10/5 10/5 10/5")
}

func TestCloudOutage(t *testing.T) {
	t.Parallel()
	r := modelRig(t, pathChat, func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, chatAnswer) })
	r.cloud.failNext(1)
	r.chat().wantError(t, 503, fault.PeerUnavailable)
	r.do("GET", nodelink.GatewayModel+executionID, "")
	r.cloud.failNext(1)
	r.chat().wantOK(t, chatAnswer)
	r.wantFailure(nil)
	if calls := received[*supportpb.RecordModelUsageRequest](r.cloud); len(calls) != 2 || calls[0].GetSubmissionId() != calls[1].GetSubmissionId() {
		t.Errorf("want one record and its retry, got %v", calls)
	}
}

func TestEndOfSessionCutsRequests(t *testing.T) {
	t.Parallel()
	for _, finish := range []bool{true, false} {
		r := modelRig(t, pathChat, func(w http.ResponseWriter, r *http.Request) {
			startStream(w, r, events(chatUsage))
			<-r.Context().Done()
		})
		var streams []*bufio.Reader
		for range maxRequests {
			resp, err := r.open("POST", modelRoot+pathChat, "{}")
			must(t, err)
			defer resp.Body.Close()
			stream := bufio.NewReader(resp.Body)
			_, err = stream.ReadString('\n')
			must(t, err)
			streams = append(streams, stream)
		}
		r.chat().wantError(t, 429, fault.TooManyRequests)
		if finish {
			r.wantFailure(nil)
			r.wantUsage(strings.TrimSpace(strings.Repeat("10/5 ", maxRequests)))
		} else {
			r.end()
		}
		for _, stream := range streams {
			if _, err := io.ReadAll(stream); err == nil {
				t.Error("a cut stream looks complete")
			}
		}
	}
}

func TestFinishDoesNotWaitForStalledClient(t *testing.T) {
	t.Parallel()
	r := modelRig(t, pathChat, unreached(t))
	body, feed := io.Pipe()
	defer feed.Close()
	go func() {
		if resp, err := r.link.Client().Post(r.link.URL+modelRoot+pathChat, "", body); err == nil {
			resp.Body.Close()
		}
	}()
	// This is more than the link buffers, so the gateway is reading when the write returns.
	_, err := feed.Write(make([]byte, 4<<20))
	must(t, err)
	r.wantFailure(nil)
}

func TestModelFailureIsReportedAfterCloudOutage(t *testing.T) {
	t.Parallel()
	r := modelRig(t, pathChat, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusUnauthorized) })
	r.chat()
	r.cloud.failNext(1)
	r.wantFailure(fault.ModelAuthFailed)
	if reports := received[*supportpb.ReportFailureRequest](r.cloud); len(reports) != 2 {
		t.Errorf("want one report and its retry, got %v", reports)
	}
}

// Some agents close a stream after its last event, without waiting for its end.
func TestStreamThatTheAgentClosesIsASuccess(t *testing.T) {
	t.Parallel()
	var requests atomic.Int32
	r := modelRig(t, pathChat, func(w http.ResponseWriter, r *http.Request) {
		if requests.Add(1) == 1 {
			w.WriteHeader(http.StatusBadRequest)
			return
		}
		startStream(w, r, events(chatUsage))
		<-r.Context().Done()
	})
	r.chat()
	resp, err := r.open("POST", modelRoot+pathChat, "{}")
	must(t, err)
	_, err = bufio.NewReader(resp.Body).ReadString('\n')
	must(t, err)
	must(t, resp.Body.Close())
	r.wantFailure(nil)
}

// Remembering the names of a large object takes many times its size.
func TestRewriteRequestDoesNotIndexLargeObjects(t *testing.T) {
	var fields strings.Builder
	for i := range 5000 {
		fmt.Fprintf(&fields, `"%d":0,`, i)
	}
	object := "{" + fields.String() + `"0":0}`
	if _, err := rewriteRequest([]byte(object), pathChat, &supportpb.GetModelResponse{Model: "m"}); err == nil || !strings.Contains(err.Error(), "more than 1000 fields") {
		t.Errorf("at the top level: %v", err)
	}
	if _, err := rewriteRequest([]byte(`{"x":`+object+"}"), pathChat, &supportpb.GetModelResponse{Model: "m"}); err != nil {
		t.Errorf("the names of a nested object were compared: %v", err)
	}
}

// After an outage, the cloud role grants nothing until the Node's next heartbeat.
func TestNodeRepeatsARequestUntilItsHeartbeat(t *testing.T) {
	if got := statusOf(fault.New(fault.StaleNode, "no connected Node")); got != http.StatusServiceUnavailable {
		t.Errorf("got status %d", got)
	}
}
