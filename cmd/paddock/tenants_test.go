package main

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
)

// TestAccess has its own server, because the scripts of TestUp expect a single tenant.
func TestAccess(t *testing.T) {
	u := startUp(t)
	u.template(t)
	t.Run("token rotation", u.testRotation)
	t.Run("a large directory is listed in pages", u.testLargeDirectory)
	t.Run("scripts", func(t *testing.T) { scripts(t, "testdata/tenants", map[string]string{"PADDOCK_DATA_DIR": u.dir}) })
}

func (u *up) succeed(t *testing.T, args ...string) string {
	t.Helper()
	code, out, errs := u.run("", args...)
	if code != 0 {
		t.Fatalf("%q: exit status %d: %s", args, code, errs)
	}
	return strings.TrimSpace(out)
}

func (u *up) testRotation(t *testing.T) {
	ctx := t.Context()
	made, err := u.api.CreateSandbox(ctx, client.SandboxCreateRequest{TemplateID: "box", Ports: []int32{8080}, Network: &client.NetworkConfig{AllowPublicTraffic: new(false)}})
	check(t, err)
	id := made.SandboxID
	defer u.succeed(t, "sandbox", "delete", id)
	u.succeed(t, "sandbox", "exec", id, "--", "sh", "-c", "busybox truncate -s 1G /big && busybox httpd -p 8080 -h /")
	current, err := u.api.GetSandboxWithTokens(ctx, id)
	check(t, err)
	get := func(s *client.Sandbox, port, path string) *http.Response {
		r, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+u.proxy+path, nil)
		check(t, err)
		r.Host, r.Header = port+"-"+id+".localhost", http.Header{"X-Access-Token": {s.AccessToken}, "E2b-Traffic-Access-Token": {s.TrafficToken}}
		resp, err := http.DefaultClient.Do(r)
		check(t, err)
		return resp
	}
	statuses := func(s *client.Sandbox) [2]int {
		guest, app := get(s, "49983", "/envs"), get(s, "8080", "/etc/passwd")
		check(t, errors.Join(guest.Body.Close(), app.Body.Close()))
		return [2]int{guest.StatusCode, app.StatusCode}
	}
	var retired []*client.Sandbox
	rotate := func() {
		retired = append(retired, current)
		current, err = u.api.RotateSandboxTokens(ctx, client.RotateTokensRequest{SandboxID: id})
		check(t, err)
	}
	verify := func(when string) {
		waiting, cancel := context.WithTimeout(ctx, time.Minute)
		defer cancel()
		for statuses(current) != [2]int{http.StatusOK, http.StatusOK} { // until the proxy has the new route
			if backoff.Sleep(waiting, 20*time.Millisecond) != nil {
				t.Fatalf("%s, the current tokens get %v", when, statuses(current))
			}
		}
		for _, old := range retired {
			if got := statuses(old); got != [2]int{http.StatusUnauthorized, http.StatusForbidden} {
				t.Errorf("%s, old tokens get %v", when, got)
			}
		}
		u.succeed(t, "sandbox", "exec", id, "--", "echo")
	}

	verify("at first")
	download := get(current, "8080", "/big")
	defer download.Body.Close()
	rotate()
	verify("after a rotation")
	if n, err := io.Copy(io.Discard, download.Body); err == nil {
		t.Errorf("a download with the old token completed, with %d bytes", n)
	}
	u.succeed(t, "sandbox", "exec", id, "--", "busybox", "rm", "/big")
	snapshot := u.succeed(t, "sandbox", "snapshot", id)
	u.succeed(t, "sandbox", "pause", id)
	rotate()
	rotate()
	u.succeed(t, "sandbox", "resume", id)
	verify("after rotations while paused")
	u.succeed(t, "sandbox", "rollback", id, snapshot)
	verify("after a rollback")
	u.succeed(t, "snapshot", "delete", snapshot)
}

func (u *up) testLargeDirectory(t *testing.T) {
	id := u.succeed(t, "sandbox", "create", "box")
	defer u.succeed(t, "sandbox", "delete", id)
	// Every entry has its path, so the whole list exceeds the size of a message.
	dir := strings.Repeat("/"+strings.Repeat("d", 250), 12)
	u.succeed(t, "sandbox", "exec", id, "--", "sh", "-c", `busybox mkdir -p $0 && cd $0 && for i in $(busybox seq 1000 2999); do : >"é +$i"; done`, dir)
	for cursor, want := range map[string][2]string{"": {"é +1000", "é +1099"}, "é +2899": {"é +2900", ""}} {
		page, err := u.api.ListDirectory(t.Context(), id, dir, cursor)
		if err != nil || len(page.Data) != 100 || [2]string{page.Data[0].Name, page.Next} != want {
			t.Errorf("after %q: %d entries, next %q, %v", cursor, len(page.Data), page.Next, err)
		}
	}
}
