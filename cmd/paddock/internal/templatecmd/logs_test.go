package templatecmd

import (
	"bytes"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/test/service"
)

func TestFollowSurvivesMasterRestart(t *testing.T) {
	for name, follow := range map[string]func(a *cli.App, api *client.Client) error{
		"logs": func(a *cli.App, api *client.Client) error { return printJobLogs(t.Context(), a, api, "job-1", true) },
		"build-watch": func(a *cli.App, api *client.Client) error {
			return showBuildStatus(t.Context(), a, api, "job-1", true, pollInterval)
		},
		"watch": func(a *cli.App, api *client.Client) error { return watchJob(t.Context(), a, api, "job-1") },
	} {
		var asked atomic.Int64
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			n := asked.Add(1)
			if n == 2 || n == 3 {
				panic(http.ErrAbortHandler)
			}
			status := "RUNNING"
			if n > 3 {
				status = client.StatusReady
			}
			if strings.HasPrefix(r.URL.Path, "/cube/template/build/") {
				state := map[string]string{"RUNNING": "building", client.StatusReady: "ready"}[status]
				_ = json.NewEncoder(w).Encode(map[string]any{"build_id": "job-1", "status": state})
				return
			}
			var resp any = map[string]any{"job": map[string]any{"job_id": "job-1", "status": status}}
			if strings.HasSuffix(r.URL.Path, "/logs") {
				resp = map[string]any{"status": status, "ended": n > 3, "next": n, "lines": []any{}}
			}
			_ = json.NewEncoder(w).Encode(resp)
		}))
		var out, ok bytes.Buffer
		a := &cli.App{Stdout: &out, Stderr: &ok, Output: "table"}
		if err := follow(a, client.New(server.URL, "key", client.WithRetryTime(0))); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		if n := strings.Count(ok.String(), "Lost the connection"); n != 1 {
			t.Errorf("%s: %d notices: %q", name, n, ok.String())
		}
		server.Close()
	}
}

func TestFollowFailsFastAtWrongAddress(t *testing.T) {
	url := "http://" + service.FreeAddr(t)
	var out bytes.Buffer
	a := &cli.App{Stdout: &out, Stderr: &out, Output: "table"}
	if err := printJobLogs(t.Context(), a, client.New(url, "key"), "job-1", true); fault.Of(err) != fault.PeerUnavailable {
		t.Errorf("%v, want peer_unavailable", err)
	}
}
