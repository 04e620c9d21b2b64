package workspaces

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
)

func entryEvent(seq int) string {
	return fmt.Sprintf("id: %[1]d\nevent: entry\ndata: {\"seq\":%[1]d}\n\n", seq)
}

func runEvent(phase string) string { return "event: run\ndata: {\"phase\":\"" + phase + "\"}\n\n" }

func errorEvent(code string) string { return "event: error\ndata: " + refusal(code) + "\n\n" }

const endEvent = "event: end\ndata: {}\n\n"

func events(parts ...string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/event-stream")
		fmt.Fprint(w, strings.Join(parts, ""))
	}
}

// followAll returns the Seq of each entry and the phase of each run.
func followAll(t *testing.T, c *Client) (got []string, err error) {
	for event, err := range c.Follow(t.Context(), "r", 0) {
		switch {
		case err != nil:
			return got, err
		case event.Entry != nil:
			got = append(got, fmt.Sprint(event.Entry.Seq))
		default:
			got = append(got, event.Run.Phase)
		}
	}
	return got, nil
}

func TestFollowYieldsEachEntryOnceAcrossReconnections(t *testing.T) {
	c, server := serveScript(t,
		events(entryEvent(1), ": keep-alive\n\n", "event: future\ndata: ?\n\n", strings.TrimSuffix(entryEvent(2), "\n")),
		hangUp,
		reply(429, refusal("no_capacity")),
		events(entryEvent(2), runEvent("running"), entryEvent(3)[:30]),
		events(entryEvent(2), entryEvent(3), errorEvent("store_unavailable")),
		events(strings.ReplaceAll(entryEvent(4), "\n", "\r\n"), runEvent("done"), endEvent),
	)
	got, err := followAll(t, c)
	if want := []string{"1", "2", "running", "3", "4", "done"}; err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
	if got, want := server.headers("Last-Event-ID"), []string{"0", "1", "1", "1", "2", "3"}; !slices.Equal(got, want) {
		t.Errorf("Last-Event-ID %q, want %q", got, want)
	}
}

func TestFollowStopsAtAPermanentFailure(t *testing.T) {
	for name, test := range map[string]struct {
		handler http.HandlerFunc
		code    string
	}{
		"refused":       {reply(401, refusal("unauthenticated")), "unauthenticated"},
		"deleted":       {events(entryEvent(1), errorEvent("not_found")), "not_found"},
		"missing entry": {events(entryEvent(1), entryEvent(3)), "peer_unavailable"},
		"not JSON":      {events("event: entry\ndata: {\n\n"), "peer_unavailable"},
		"endless line":  {events("data: ", strings.Repeat("x", maxEventSize)), "peer_unavailable"},
		"not a stream":  {reply(200, "<html>"), "peer_unavailable"},
		"not Paddock":   {reply(404, "<html>"), "peer_unavailable"},
	} {
		t.Run(name, func(t *testing.T) {
			c, _ := serveScript(t, test.handler)
			WithRetryHandler(func(err error) { t.Fatalf("retried after %v", err) })(c)
			_, err := followAll(t, c)
			wantCode(t, err, test.code)
		})
	}
}

func TestWaitRunReturnsBeforeTheSandboxIsRemoved(t *testing.T) {
	c, _ := serveScript(t, events(runEvent("delivering"), runEvent("releasing"), runEvent("done"), endEvent))
	if run, err := c.WaitRun(t.Context(), "r"); err != nil || run.Phase != "releasing" {
		t.Errorf("%+v, %v", run, err)
	}
}
