package gateway

import (
	"errors"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/workspaces/supportpb"
	"github.com/paddock-dev/paddock/internal/workspaces/workspace"
	"github.com/paddock-dev/paddock/test/mockmodel"
)

// strictModel returns a preset's model at a server in that provider's strict mode.
func strictModel(t *testing.T, spec workspace.ModelSpec) *supportpb.GetModelResponse {
	mock := mockmodel.New(modelKey)
	mock.Provider, spec.URL = spec.Provider, serve(t, mock.ServeHTTP).URL+spec.URL
	m, err := workspace.NewModel(workspace.RegistryEntry{Name: "m"}, spec, modelKey)
	must(t, err)
	s := m.Effective()
	return &supportpb.GetModelResponse{
		Protocol: string(s.Protocol), Provider: s.Provider, Api: s.API, BaseUrl: s.BaseURL, Model: s.Model,
		Key: modelKey, KeyHeader: s.KeyHeader, OutputLimit: s.OutputLimit, OperatorAdded: true,
	}
}

func TestTrialOfEachPreset(t *testing.T) {
	t.Parallel()
	specs := []workspace.ModelSpec{
		{Provider: "openai", API: "chat", Model: "gpt-5.4"},
		{Provider: "azure", URL: "/openai/deployments/d?api-version=2024-10-21", Model: "o3"},
		{Provider: "vllm", API: "messages", Model: "a"},
		{Provider: "openai", API: "chat", Model: "gpt-6-sol"},
		{Provider: "gemini", API: "gemini", Model: "models/gemini-3.8-flash"},
	}
	for _, provider := range workspace.Providers() {
		specs = append(specs, workspace.ModelSpec{Provider: provider, Model: "a/b"})
	}
	for _, spec := range specs {
		want := int64(mockmodel.OutputTokens)
		if spec.Provider == "gemini" {
			want += mockmodel.ThinkingTokens
		}
		if got, err := TryModel(t.Context(), Options{}, strictModel(t, spec)); err != nil || got != (Trial{InputTokens: mockmodel.InputTokens, OutputTokens: want, ToolCalled: true}) {
			t.Errorf("%+v: got %+v, %v", spec, got, err)
		}
	}
}

func TestTrialFindsMistakes(t *testing.T) {
	t.Parallel()
	page := serve(t, func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "<html>") })
	for want, change := range map[string]func(*supportpb.GetModelResponse){
		"model_auth_failed":    func(m *supportpb.GetModelResponse) { m.KeyHeader = "x-api-key" },
		`404: "no such route"`: func(m *supportpb.GetModelResponse) { m.BaseUrl += "/v1" },
		"not a whole answer":   func(m *supportpb.GetModelResponse) { m.BaseUrl = page.URL },
		"address_forbidden":    func(m *supportpb.GetModelResponse) { m.OperatorAdded, m.BaseUrl = false, serve(t, unreached(t)).URL },
	} {
		m := strictModel(t, workspace.ModelSpec{Provider: "gemini", Model: "g"})
		change(m)
		if _, err := TryModel(t.Context(), Options{}, m); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
	tooLong := strictModel(t, workspace.ModelSpec{Provider: "openai", Model: "gpt-4o", OutputLimit: 20_000})
	if _, err := TryModel(t.Context(), Options{}, tooLong); !errors.Is(err, fault.ModelRejected) {
		t.Errorf("an output limit above the model's: got %v", err)
	}
}

func tryHandler(t *testing.T, o Options, handler http.HandlerFunc) (Trial, error) {
	return TryModel(t.Context(), o, &supportpb.GetModelResponse{Protocol: "openai", Api: "chat", BaseUrl: serve(t, handler).URL, Model: "m", OperatorAdded: true})
}

func TestTrialJudgesTheToolCall(t *testing.T) {
	t.Parallel()
	call := func(fields string) string {
		return `{"choices":[{"delta":{"tool_calls":[{"function":{` + fields + `}}]}}]}`
	}
	end := func(reason string) string { return `{"choices":[{"finish_reason":"` + reason + `"}]}` }
	for _, c := range []struct{ answer, warning string }{
		{events(call(`"name":"note","arguments":"{\"te"`), call(`"arguments":"xt\":\"OK\"}"`), end("tool_calls")), ""},
		{events(`{"choices":[{"delta":{"content":"{\"name\":\"note\"}"}}]}`, end("stop")), "did not call the tool"},
		{events(`{"type":"response.completed","response":{"tools":[{"function":{"name":"note"}}]}}`), "did not call the tool"},
		{events(call(`"name":"note","arguments":"text=OK"`), end("tool_calls")), "invalid arguments"},
		{events(call(`"name":"other","arguments":"{\"text\":\"\"}"`), end("tool_calls")), "wrong name"},
		{events(`{"choices":[{"delta":{"reasoning":"Hm"}}]}`, end("length")), "--output-limit"},
		{strings.Repeat(events(`{"choices":[{"delta":{"content":"`+strings.Repeat("a", 999)+`"}}]}`), 1100), "still answering"},
	} {
		got, err := tryHandler(t, Options{}, func(w http.ResponseWriter, r *http.Request) { startStream(w, r, c.answer) })
		if err != nil || got.ToolCalled != (c.warning == "") || !strings.Contains(got.Warning, c.warning) || got.EstimatedTokens != got.InputTokens+got.OutputTokens {
			t.Errorf("%.200s: got %+v, %v", c.answer, got, err)
		}
	}
}

func TestTrialWaitsForASlowModel(t *testing.T) {
	t.Parallel()
	var calls atomic.Int32
	_, err := tryHandler(t, Options{}, func(w http.ResponseWriter, r *http.Request) {
		if calls.Add(1) == 1 {
			http.Error(w, `{"error":{"message":"Loading model","code":503}}`, http.StatusServiceUnavailable)
			return
		}
		startStream(w, r, events(`{"choices":[{"finish_reason":"stop"}]}`))
	})
	must(t, err)
	_, err = tryHandler(t, Options{ModelTimeout: 7 * time.Millisecond}, func(w http.ResponseWriter, r *http.Request) {
		startStream(w, r, "")
		<-r.Context().Done()
	})
	if !errors.Is(err, fault.ModelTimeout) || !strings.Contains(err.Error(), "7ms") {
		t.Errorf("the trial ignores the timeout that its error names: %v", err)
	}
}

func TestRequestIsFittedToTheModel(t *testing.T) {
	for _, c := range []struct{ model, given, want string }{
		{"gpt-5.4", `"max_tokens":50,"reasoning_effort":"medium","tools":[{}]`, `"max_completion_tokens":50,"tools":[{}]`},
		{"gpt-5.4", `"reasoning_effort":"low","tools":[]`, `"tools":[],"reasoning_effort":"low"`},
		{"gpt-5.6-sol", `"tools":[{}]`, `"tools":[{}],"reasoning_effort":"none"`},
		{"gpt-6-sol", `"reasoning_effort":"low","tools":[{}]`, `"tools":[{}],"reasoning_effort":"none"`},
		{"gpt-5-mini", `"max_tokens":50,"max_completion_tokens":60,"reasoning_effort":"low","tools":[{}]`, `"max_completion_tokens":50,"reasoning_effort":"low","tools":[{}]`},
		{"claude", `"thinking":{"type":"enabled","budget_tokens":2000}`, `"thinking":{"type":"disabled"}`},
		{"olmo", `"max_tokens":8000`, `"max_tokens":100`},
	} {
		got, err := rewriteRequest([]byte("{"+c.given+"}"), pathChat, &supportpb.GetModelResponse{Model: c.model, OutputLimit: 100})
		if want := `{"model":"` + c.model + `",` + c.want + "}"; err != nil || string(got.json) != want {
			t.Errorf("got %s (%v), want %s", got.json, err, want)
		}
	}
}

func TestCountingTokensIsFree(t *testing.T) {
	t.Parallel()
	r := modelRig(t, pathCount, http.StripPrefix("/base", mockmodel.New(modelKey)).ServeHTTP)
	r.do("POST", modelRoot+pathCount, "{}").wantOK(t, `{"input_tokens":10}`)
	r.wantUsage("")

	r = modelRig(t, pathCount, http.NotFound)
	if got := r.do("POST", modelRoot+pathCount, "{}"); got.status != http.StatusNotFound {
		t.Errorf("got %+v", got)
	}
	r.wantFailure(nil)
}
