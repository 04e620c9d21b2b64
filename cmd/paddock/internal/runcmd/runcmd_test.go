package runcmd

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/paddock-dev/paddock/client/workspaces"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/clitest"
	"github.com/paddock-dev/paddock/internal/fault"
)

const repoURL = "https://localhost/app" // only sent to the server

var paddock = clitest.Program(Command)

// recorder is a Workspace API that starts two runs, refuses more, and records the writes.
// The commands' work with a real server is tested in test/runs.
type recorder struct {
	flags []string

	mu     sync.Mutex
	runs   []workspaces.Run
	writes []string
}

func newRecorder(t *testing.T) *recorder {
	r := &recorder{}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		r.mu.Lock()
		defer r.mu.Unlock()
		path := strings.TrimPrefix(req.URL.Path, "/api/v1/tenants/acme")
		var answer any = map[string]any{"items": r.runs}
		if req.Method != http.MethodGet {
			r.writes = append(r.writes, path)
		}
		if req.Method == http.MethodPost && path == "/runs" && len(r.runs) == 2 {
			w.WriteHeader(http.StatusConflict)
			answer = map[string]any{"error": fault.Describe(fault.LimitReached)}
		} else if req.Method == http.MethodPost && path == "/runs" {
			run := workspaces.Run{ID: fmt.Sprintf("aaaa000%[1]d-0000-7000-8000-00000000bbb%[1]d", len(r.runs))}
			if err := json.NewDecoder(req.Body).Decode(&run.RunRequest); err != nil {
				t.Error(err)
			}
			r.runs, answer = append(r.runs, run), run
		}
		_ = json.NewEncoder(w).Encode(answer) // the client reports a failure
	}))
	t.Cleanup(server.Close)
	r.flags = []string{"run", "--cloud-address", server.URL, "--tenant", "acme", "--data-dir", t.TempDir(), "-o", "table"}
	return r
}

func (r *recorder) args(args ...string) []string { return slices.Concat(r.flags, args) }

func (r *recorder) state() ([]workspaces.Run, []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.runs, r.writes
}

func TestBadCommandLinesStartNothing(t *testing.T) {
	r := newRecorder(t)
	for want, args := range map[string][]string{
		"did you mean list?":     {"lsit"},
		"did you mean logs?":     {"log", "aaaa"},
		"did you mean fetch?":    {"--repo", repoURL, "fetc"},
		`no command "status"`:    {"status"},
		`no command "show"`:      {"show", "aaaa"},
		"put the prompt in":      {"--repo", repoURL, "Fix", "the", "footer"},
		"the prompt is empty":    {"--repo", repoURL},
		"not UTF-8":              {"--repo", repoURL, "caf\xe9 menu"},
		"must be 1 to 50":        {"-n", "0", "a b"},
		"cannot be combined":     {"-i", "--detach", "a b"},
		"must not be negative":   {"--timeout", "-1s", "a b"},
		"--repo is empty":        {"--repo", "", "a b"},
		"use cores":              {"--cpu", "lots", "a b"},
		"not a Git repository":   {"--repo", t.TempDir() + "/missing", "a b"},
		"neither a directory no": {"--repo", "git@localhost:app.git", "a b"},
	} {
		if got := paddock.Fails(t, fault.InvalidInput, r.args(args...)...); !strings.Contains(got.Message+got.Remedy, want) {
			t.Errorf("%q: %+v, want %q", args, got, want)
		}
	}
	if _, writes := r.state(); len(writes) > 0 {
		t.Errorf("the server got %q", writes)
	}
}

func TestPrompts(t *testing.T) {
	for _, test := range []struct {
		args        []string
		stdin, want string
	}{
		{args: []string{"refactor"}, want: "refactor"},
		{args: []string{"--", "list"}, want: "list"},
		{stdin: "two\nlines\n", want: "two\nlines"},
		{args: []string{"-"}, stdin: "lsit\n", want: "lsit"},
	} {
		r := newRecorder(t)
		var stdout, stderr strings.Builder
		exit := paddock.Exec(t.Context(), r.args(append([]string{"--repo", repoURL, "-d"}, test.args...)...), strings.NewReader(test.stdin), &stdout, &stderr)
		if runs, _ := r.state(); exit != 0 || len(runs) != 1 || runs[0].Prompt != test.want || stdout.String() != runs[0].ID+"\n" {
			t.Errorf("%+v: exit %d, runs %+v\n%s%s", test, exit, runs, &stdout, &stderr)
		}
	}
}

func TestFlagsReachTheRequest(t *testing.T) {
	r := newRecorder(t)
	got := paddock.Run(t, r.args("-d", "--repo", repoURL, "--ref", "dev", "--agent", "a", "--model", "m", "--credential", "c", "--template", "t",
		"--cpu", "1.5", "--memory", "2Gi", "--allow-out", "localhost", "--timeout", "2m", "--token-budget", "9", "--keep-open", "a b")...)
	runs, _ := r.state()
	if got.Exit != 0 || len(runs) != 1 {
		t.Fatalf("%+v", got)
	}
	request := runs[0].RunRequest
	if request.Network == nil || !slices.Equal(request.Network.AllowOut, []string{"localhost"}) {
		t.Errorf("network %+v", request.Network)
	}
	request.Network, request.GitName, request.GitEmail = nil, "", ""
	if want := (workspaces.RunRequest{
		Repository: repoURL, Ref: "dev", Agent: "a", Model: "m", Credential: "c", Template: "t", Prompt: "a b",
		CPUMillis: 1500, MemoryBytes: 2 << 30, TimeoutSeconds: 120, TokenBudget: 9, KeepOpen: true,
	}); request != want {
		t.Errorf("got %+v, want %+v", request, want)
	}
}

func TestAttemptsStartTogetherOrNotAtAll(t *testing.T) {
	r := newRecorder(t)
	paddock.Fails(t, fault.LimitReached, r.args("--repo", repoURL, "-n", "3", "a b")...)
	runs, writes := r.state()
	if want := []string{"/runs", "/runs", "/runs", "/runs/" + runs[0].ID + "/cancel", "/runs/" + runs[1].ID + "/cancel"}; !slices.Equal(writes, want) {
		t.Errorf("got %q, want %q", writes, want)
	}
}

func TestPartsOfIDs(t *testing.T) {
	r := newRecorder(t)
	ids := strings.Fields(paddock.Run(t, r.args("--repo", repoURL, "-d", "-n", "2", "a b")...).Stdout)
	for part, want := range map[string]string{"aaaa0000": ids[0], "bbb1": ids[1]} {
		if got := paddock.Run(t, r.args("info", part)...); !strings.Contains(got.Stdout, want) {
			t.Errorf("%s: %+v, want run %s", part, got, want)
		}
	}
	paddock.Fails(t, fault.InvalidInput, r.args("cancel", "aaaa")...)
	for _, part := range []string{"", "b1", "cccc", "../models"} {
		paddock.Fails(t, fault.NotFound, r.args("cancel", part)...)
	}
}

func TestFailure(t *testing.T) {
	saved := workspaces.Delivery{Revision: &workspaces.Revision{Bundle: &workspaces.StoredObject{}}}
	exited := &workspaces.RunError{Code: "agent_exited", Message: "status 3", Remedy: "read its output"}
	if err := failure(workspaces.Run{Status: "completed", Delivery: saved}); err != nil {
		t.Errorf("a completed run: %v", err)
	}
	for _, test := range []struct {
		run          workspaces.Run
		code, remedy string
	}{
		{workspaces.Run{ID: "r", Status: "failed", Error: exited, Delivery: saved}, "agent_exited", "read its output; `paddock run fetch r`"},
		{workspaces.Run{ID: "r", Status: "failed", Error: exited}, "agent_exited", "read its output"},
		{workspaces.Run{ID: "r", Status: "cancelled", Delivery: saved}, "cancelled", "`paddock run fetch r`"},
		{workspaces.Run{ID: "r", Status: "completed"}, "state_conflict", "start a new run"},
	} {
		got := fault.Describe(failure(test.run))
		if got.Code != test.code || !strings.HasPrefix(got.Remedy, test.remedy) || strings.Contains(got.Remedy, "fetch") != (test.run.Delivery.Revision != nil) {
			t.Errorf("%+v: %+v", test.run, got)
		}
	}
}

func TestPatchIsEscapedForATerminal(t *testing.T) {
	var out strings.Builder
	clitest.Must(t, escaped(&out, func(w io.Writer) error {
		for _, b := range []byte("+\té\x1b[2J\r\n\xff") { // one character is split between writes
			if _, err := w.Write([]byte{b}); err != nil {
				return err
			}
		}
		return nil
	}))
	if want := "+\té" + `\x1b[2J\r` + "\n" + `\xff`; out.String() != want {
		t.Errorf("got %q, want %q", &out, want)
	}
}
