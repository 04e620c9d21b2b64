package runcmd

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/paddock-dev/paddock/client/workspaces"
)

// instantAgent serves one run whose agent answers each message at once, so the run's state never
// shows a turn. The message "fail" ends the run.
type instantAgent struct {
	mu     sync.Mutex
	seq    int64
	ended  bool
	events chan string
}

func (a *instantAgent) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Method == http.MethodGet {
		w.Header().Set("Content-Type", "text/event-stream")
		for event := range a.events {
			fmt.Fprint(w, event)
			_ = http.NewResponseController(w).Flush() // the client reports a failure
		}
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	var in struct {
		Prompt string
		workspaces.Entry
	}
	_ = json.NewDecoder(r.Body).Decode(&in) // the transcript shows a mistake
	text := in.Prompt + in.Text()
	if strings.HasSuffix(r.URL.Path, "/end") {
		a.end(`"status":"completed","delivery":{"revision":{}}`)
	} else if text == "fail" {
		a.end(`"status":"failed","error":{"code":"agent_exited"}`)
	}
	fmt.Fprintf(w, `{"id":"r","keepOpen":true,"items":[{"seq":%d}]}`, a.seq+1)
	if a.ended {
		return
	}
	for _, e := range []workspaces.Entry{{Kind: "message", Content: []workspaces.ContentBlock{{Text: text}}}, chunk("", "re: "+text), {Kind: "turnEnded"}} {
		a.seq++
		e.Seq, e.TurnID = a.seq, text
		data, _ := json.Marshal(e) // an entry always marshals
		a.events <- fmt.Sprintf("event: entry\ndata: %s\n\n", data)
	}
}

func (a *instantAgent) end(fields string) {
	if !a.ended {
		a.ended = true
		a.events <- `event: run` + "\n" + `data: {"id":"r","phase":"done",` + fields + "}\n\n"
		close(a.events)
	}
}

func TestInteractiveRun(t *testing.T) {
	converse := func(stdin io.Reader) (int, string) {
		server := httptest.NewServer(&instantAgent{events: make(chan string, 100)})
		defer server.Close()
		var stdout strings.Builder
		args := []string{"run", "--cloud-address", server.URL, "--data-dir", t.TempDir(), "-o", "table", "--repo", repoURL, "-i"}
		return paddock.Exec(t.Context(), args, stdin, &stdout, io.Discard), stdout.String()
	}
	want := "user   one\nagent  re: one\nuser   two\nagent  re: two\nuser   three\nagent  re: three\n\nRun r completed; it changed nothing.\n"
	if exit, got := converse(strings.NewReader("one\n \ntwo\r\n\xff\nthree")); exit != 0 || got != want {
		t.Errorf("exit status %d:\n%s", exit, got)
	}

	// A run that fails ends the command although the input stays open.
	open, w := io.Pipe()
	defer w.Close()
	if exit, got := converse(io.MultiReader(strings.NewReader("one\nfail\n"), open)); exit == 0 || !strings.Contains(got, "Run r failed") {
		t.Errorf("exit status %d:\n%s", exit, got)
	}
}

// stalledDelivery serves a run whose delivery keeps failing in its sandbox, until it is given up.
func stalledDelivery(w http.ResponseWriter, r *http.Request) {
	run := func(phase string, attempts int) string {
		return fmt.Sprintf(`{"id":"r","phase":%q,"delivery":{"state":"pending","errorCode":"snapshot_failed","attempts":%d},`+
			`"error":{"code":"sandbox_disk_full","message":"no space"}}`, phase, attempts)
	}
	if !strings.HasSuffix(r.URL.Path, "/events") {
		fmt.Fprint(w, run("delivering", 2))
		return
	}
	w.Header().Set("Content-Type", "text/event-stream")
	for _, state := range []string{run("delivering", 3), run("delivering", 4), run("done", 9)} {
		fmt.Fprintf(w, "event: run\ndata: %s\n\n", state)
	}
}

func TestStalledDeliveryIsReportedWhileItCanBeRepaired(t *testing.T) {
	t.Setenv("PADDOCK_ADDRESS", "")
	server := httptest.NewServer(http.HandlerFunc(stalledDelivery))
	defer server.Close()
	id := strings.Repeat("a", idLength)
	exec := func(args ...string) string {
		var stderr strings.Builder
		args = append([]string{"run", "--cloud-address", server.URL, "--data-dir", t.TempDir(), "-o", "table"}, args...)
		if paddock.Exec(t.Context(), args, strings.NewReader(""), io.Discard, &stderr) == 0 {
			t.Errorf("%q succeeded", args)
		}
		return stderr.String()
	}
	for _, got := range []string{exec("--repo", repoURL, "Fix the footer"), exec("wait", id)} {
		if !strings.Contains(got, "no space") || !strings.Contains(got, "paddock run shell r") {
			t.Errorf("the cause or the remedy is missing:\n%s", got)
		}
	}
	// There is no master, so the shell gets only as far as looking for one.
	if got := exec("shell", id); strings.Contains(got, "has ended") {
		t.Errorf("the shell was refused:\n%s", got)
	}
}

// recoveringModel serves a run whose model fails twice, and which then completes.
func recoveringModel(w http.ResponseWriter, r *http.Request) {
	const failing = `{"id":"r","phase":"running","warning":{"code":"model_unavailable","message":"connection refused"}}`
	if !strings.HasSuffix(r.URL.Path, "/events") {
		fmt.Fprint(w, failing)
		return
	}
	w.Header().Set("Content-Type", "text/event-stream")
	for _, state := range []string{failing, failing, `{"id":"r","phase":"done","status":"completed","delivery":{"revision":{}}}`} {
		fmt.Fprintf(w, "event: run\ndata: %s\n\n", state)
	}
}

func TestModelWarningIsShownOnce(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(recoveringModel))
	defer server.Close()
	id := strings.Repeat("a", idLength)
	for _, args := range [][]string{{"--repo", repoURL, "Fix the footer"}, {"wait", id}, {"logs", "-f", id}, {"info", id}} {
		var out strings.Builder
		args = append([]string{"run", "--cloud-address", server.URL, "--data-dir", t.TempDir(), "-o", "table"}, args...)
		if exit := paddock.Exec(t.Context(), args, strings.NewReader(""), &out, &out); exit != 0 || strings.Count(out.String(), "connection refused") != 1 {
			t.Errorf("%q: exit status %d:\n%s", args, exit, &out)
		}
	}
}
