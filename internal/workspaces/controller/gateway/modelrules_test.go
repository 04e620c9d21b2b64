package gateway

import (
	"errors"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/workspaces/supportpb"
)

// The commands of a refusal must each make the same request acceptable.
func TestRefusalNamesItsRemedies(t *testing.T) {
	for body, elements := range map[string]string{
		`{"priority":{"level":2},"labels":["a"]}`:                                     "priority labels",
		`{"messages":[{"mood":1},{"mood":"calm"}]}`:                                   "messages.mood",
		withPart(`{"extra":{"a":"see http://host.invalid"},"type":"note","text":""}`): "messages.content.type=note",
		withTool(`{"type":"editor_20270101","name":"e"}`):                             "tools.type=editor_20270101",
		`{"input":[{"type":"kit","more_tools":[{"type":"function","name":"f"}]}]}`:    "input.type=kit",
	} {
		want := strings.Fields(elements)
		_, err := checkSelfContained([]byte(body), pathChat, "m", nil)
		for _, flag := range []string{" --drop ", " --pass "} {
			if command := "`paddock model rule m" + flag + strings.Join(want, flag) + "`"; err == nil || !strings.Contains(err.Error(), command) {
				t.Errorf("%s: got %v, want %s", body, err, command)
			}
		}
		if passed, err := checkSelfContained([]byte(body), pathChat, "m", append(want, "unused")); err != nil || !slices.Equal(passed, want) {
			t.Errorf("%s: passed %q, %v", body, passed, err)
		}
		if _, err := checkSelfContained(dropElements([]byte(body), want), pathChat, "m", nil); err != nil {
			t.Errorf("%s without %s: %v", body, want, err)
		}
	}
	_, err := checkSelfContained([]byte(`{"a;rm":1,"messages.mood":1}`), pathChat, "m", []string{"messages.mood"})
	if err == nil || strings.Contains(err.Error(), "paddock model rule") {
		t.Errorf("names that no rule can have: got %v", err)
	}
}

func TestKnownFieldInANewFormCanBeDropped(t *testing.T) {
	body := []byte(`{"service_tier":{"name":"fast"},"input":[{"phase":["a"]}]}`)
	elements := []string{"service_tier", "input.phase"}
	_, err := checkSelfContained(body, pathResponses, "m", elements)
	if err == nil || !strings.Contains(err.Error(), "`paddock model rule m --drop service_tier --drop input.phase`") {
		t.Errorf("got %v", err)
	}
	if _, err := checkSelfContained(dropElements(body, elements), pathResponses, "m", nil); err != nil {
		t.Error(err)
	}
}

func TestPassingIsLimited(t *testing.T) {
	pass := strings.Fields(`new input.type=new tools.type=new Messages mcp_servers webSearchOptions tools.type=web_search_20270101 tools.type=Shell
		tools.googleSearch tools.environment.type=cloud messages.content.source.type=url`)
	const link = `"https://host.invalid/x"`
	for _, body := range []string{
		`{"new":` + link + `}`, `{"new":{"a":[{"b":" HTTP:host"}]}}`, `{"new":"//host/x"}`, `{"new":{"server_url":"host.invalid"}}`,
		`{"new":{"tools":[{"type":"mcp"}]}}`, `{"new":{"extraTools":[{"type":"shell"}]}}`, `{"new":[{"Type":"web_fetch"}]}`,
		`{"new":{"enable_search":true}}`, `{"new":` + strings.Repeat("[", 100) + strings.Repeat("]", 100) + `}`,
		`{"input":[{"type":"new","tools":[{"type":"web_search"}]}]}`, `{"input":[{"link":` + link + `,"type":"new"}]}`,
		`{"input":[{"type":"new","content":[{"image_url":` + link + `}]}]}`, `{"messages":[{"new":1}]}`, `{"messages":[{"type":"new"}]}`,
		`{"Messages":[]  ,"mcp_servers":[{}]}`, `{"Messages":[{}]}`, `{"webSearchOptions":{}}`, withPart(`{"source":{"type":"url"}}`),
		withTool(`{"type":"new","server_url":"x"}`), withTool(`{"type":"web_search_20270101"}`), withTool(`{"type":"Shell"}`),
		`{"input":[{"action":{"a":` + link + `},"role":"user","type":"new"}]}`, `{"new":{"` + strings.Repeat("a", 201) + `":1}}`,
		`{"new":"` + strings.Repeat(`\u0001`, 1000) + link[1:] + `}`,
		withTool(`{"googleSearch":{}}`), withTool(`{"type":"shell","environment":{"type":"cloud"}}`),
	} {
		if _, err := checkSelfContained([]byte(body), pathChat, "m", pass); !errors.Is(err, fault.ModelRequestForbidden) {
			t.Errorf("%s: got %v", body, err)
		}
	}
	if _, err := checkSelfContained([]byte(withTool(`{"type":"mcp"}`)), pathChat, "m", nil); err == nil ||
		!strings.Contains(err.Error(), "--drop tools.type=mcp") || strings.Contains(err.Error(), "--pass") {
		t.Errorf("a network feature: got %v", err)
	}
}

func TestDropRemovesOnlyItsElement(t *testing.T) {
	elements := []string{"a", "input.b", "input.type=x", "c.type=x"}
	for body, want := range map[string]string{
		`{"a":1}`: `{}`,
		`{"\u0061":{},"b":"\ud83d","c":{"type":"x"},"d":{"a":1.0}}`:                          `{"b":"\ud83d","d":{"a":1.0}}`,
		`{"input":[{"n":1,"type":"x"},{"b":1,"content":[{"b":1,"type":"x"}]},{"type":"x"}]}`: `{"input":[{"content":[{"b":1,"type":"x"}]}]}`,
		`{"input":"a"}`: `{"input":"a"}`,
		`{"a":`:         `{"a":`,
	} {
		if got := dropElements([]byte(body), elements); string(got) != want {
			t.Errorf("%s: got %s, want %s", body, got, want)
		}
	}
}

func TestDropAppliesToWhatTheGatewayAdds(t *testing.T) {
	t.Parallel()
	r := modelRig(t, pathChat, func(w http.ResponseWriter, r *http.Request) {
		if body, _ := io.ReadAll(r.Body); strings.Contains(string(body), "stream_options") {
			t.Errorf("the provider got %s", body)
		}
		_, _ = io.WriteString(w, "{}")
	}, func(_ *Options, m *supportpb.GetModelResponse) { m.Drop = []string{"stream_options"} })
	r.do("POST", modelRoot+pathChat, `{"stream":true}`).wantOK(t, "{}")
}

func TestPassingIsAuditedFirst(t *testing.T) {
	t.Parallel()
	r := modelRig(t, pathChat, func(w http.ResponseWriter, r *http.Request) { _, _ = io.Copy(w, r.Body) },
		func(_ *Options, m *supportpb.GetModelResponse) { m.Drop, m.Pass = []string{"old"}, []string{"new"} })
	r.do("GET", strings.TrimSuffix(modelRoot, "/"), "")
	r.cloud.failNext(1)
	if got := r.do("POST", modelRoot+pathChat, `{"new":1}`); got.status != http.StatusServiceUnavailable {
		t.Errorf("without an audit entry: got %+v", got)
	}
	for range 2 {
		r.do("POST", modelRoot+pathChat, `{"old":1,"new":1}`).wantOK(t, `{"model":"fixed","new":1}`)
	}
	if calls := received[*supportpb.RecordPassedRequest](r.cloud); len(calls) != 2 || !slices.Equal(calls[1].GetElements(), []string{"new"}) {
		t.Errorf("audit calls %v, want a failed one and one more", calls)
	}
}

func TestRequestsOfCurrentAgents(t *testing.T) {
	const codex = `{"input":[{"type":"additional_tools","role":"developer","tools":[{"type":"namespace","tools":[{"type":"custom","name":"exec"}]}]}]}`
	const claude = `{"messages":[{"role":"system","output_config":{"effort":"medium"}}],"safeguards":[{"type":"dangerous_tool_use","classifier_context":{"v":1}}]}`
	for _, body := range []string{codex, claude} {
		if _, err := checkSelfContained([]byte(body), pathResponses, "m", nil); err != nil {
			t.Errorf("%s: %v", body, err)
		}
	}
	if m, err := rewriteRequest([]byte(codex), pathResponses, &supportpb.GetModelResponse{}); err != nil || !m.tools {
		t.Errorf("Codex's request does not count as offering tools: %v", err)
	}
}
