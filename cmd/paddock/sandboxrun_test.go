package main

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/test/testkit"
)

const forever = "echo on; while :; do sleep 0.1; done"

// startRun starts `sandbox run`, with the test's name as a label.
func (u *up) startRun(t *testing.T, args ...string) *live {
	t.Helper()
	return u.start(t, append([]string{"sandbox", "run", "-l", "test=" + t.Name()}, args...)...)
}

// sandboxOf returns the one sandbox that startRun has created for a test.
func (u *up) sandboxOf(t *testing.T) client.Sandbox {
	t.Helper()
	list, err := u.api.ListSandboxes(t.Context(), client.SandboxQuery{All: true, Labels: map[string]string{"test": t.Name()}})
	if err != nil || len(list) != 1 {
		t.Fatalf("%+v, %v", list, err)
	}
	return list[0]
}

func (u *up) wantDeleted(t *testing.T) {
	t.Helper()
	if s := u.sandboxOf(t); s.Status != client.SandboxTerminated {
		t.Errorf("the sandbox is %s", s.Status)
	}
}

func (u *up) testSandboxRun(t *testing.T) {
	for name, c := range map[string]struct {
		args   []string
		status int
	}{
		"a failure":         {[]string{"box", "sh", "-c", "exit 7"}, 7},
		"a missing command": {[]string{"box", "--", "nosuch"}, 4},
		"a timeout":         {[]string{"box", "--timeout", "100ms", "--", "sleep", "600"}, 8},
	} {
		t.Run(name, func(t *testing.T) {
			u.startRun(t, c.args...).exit(c.status)
			u.wantDeleted(t)
		})
	}
	for _, signal := range []syscall.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP} {
		t.Run(signal.String(), func(t *testing.T) {
			p := u.startRun(t, "box", "--", "sh", "-c", forever)
			p.hear("on")
			check(t, p.cmd.Process.Signal(signal))
			p.exit(128 + int(signal))
			u.wantDeleted(t)
		})
	}
	t.Run("a command that handles Ctrl-C", func(t *testing.T) {
		p := u.startRun(t, "box", "--", "sh", "-c", "trap 'echo caught; exit 5' INT; "+forever)
		p.hear("on")
		check(t, p.cmd.Process.Signal(syscall.SIGINT))
		p.hear("caught")
		p.exit(5)
		u.wantDeleted(t)
	})
	t.Run("a closed pipe", func(t *testing.T) {
		p := u.startRun(t, "box", "--", "yes")
		p.hear("y")
		check(t, p.pipe.Close())
		p.exit(141)
		u.wantDeleted(t)
	})
	t.Run("copies do not inherit the timeout", u.testShortLivedCopies)
	t.Run("a killed client", func(t *testing.T) {
		t.Parallel()
		p := u.startRun(t, "box", "--", "sh", "-c", forever)
		p.hear("on")
		first := u.sandboxOf(t)
		testkit.Eventually(t, "the command postpones the timeout", func() bool { return u.sandboxOf(t).EndAt > first.EndAt })
		check(t, p.cmd.Process.Kill())
		<-p.ended
		if s := u.sandboxOf(t); s.Timeout != 180 || s.OnTimeout != client.OnTimeoutKill {
			t.Errorf("%+v", s)
		}
		// It expires only if the master has stopped counting the command as activity, which it does every five seconds.
		_, err := u.api.SetSandboxTimeout(t.Context(), client.TimeoutRequest{SandboxID: first.SandboxID, Timeout: 7})
		check(t, err)
		testkit.Eventually(t, "the sandbox expires", func() bool { return u.sandboxOf(t).Status == client.SandboxTerminated })
	})
	t.Run("a snapshot of a sandbox with a deadline that pauses it", func(t *testing.T) {
		t.Parallel()
		source, err := u.api.CreateSandbox(t.Context(), client.SandboxCreateRequest{TemplateID: "box", Timeout: new(int64(3600)), OnTimeout: client.OnTimeoutPause, E2B: &client.E2BOptions{}})
		check(t, err)
		_, snapshot, _ := u.run("", "sandbox", "snapshot", source.SandboxID)
		snapshot = strings.TrimSpace(snapshot)
		p := u.startRun(t, "-i", snapshot, "--", "sh", "-c", "echo on; cat")
		p.hear("on")
		first := u.sandboxOf(t)
		if first.Timeout != 180 || first.OnTimeout != client.OnTimeoutKill {
			t.Errorf("%+v", first)
		}
		testkit.Eventually(t, "the client postpones the deadline", func() bool { return u.sandboxOf(t).EndAt > first.EndAt })
		check(t, p.in.Close())
		p.exit(0)
		u.wantDeleted(t)
		check(t, u.api.DeleteSandbox(t.Context(), source.SandboxID))
		if code, _, errs := u.run("", "snapshot", "delete", snapshot); code != 0 {
			t.Error(errs)
		}
	})
}

func (u *up) testShortLivedCopies(t *testing.T) {
	p := u.startRun(t, "-i", "box", "--", "sh", "-c", "echo on; cat")
	p.hear("on")
	id := u.sandboxOf(t).SandboxID
	snapshot := u.succeed(t, "sandbox", "snapshot", id, "--memory=false")
	for _, command := range []string{"create " + snapshot, "create --count 2 " + snapshot, "clone --memory=false " + id} {
		for flags, want := range map[string]int64{"": -1, "--timeout 3m": 180} {
			ids := strings.Fields(u.succeed(t, strings.Fields("sandbox "+command+" "+flags)...))
			copied, err := u.api.GetSandbox(t.Context(), ids[0])
			check(t, err)
			if copied.Timeout != want {
				t.Errorf("%s %s: the timeout is %d", command, flags, copied.Timeout)
			}
			u.succeed(t, append([]string{"sandbox", "delete"}, ids...)...)
		}
	}
	check(t, p.in.Close())
	p.exit(0)
	u.succeed(t, "snapshot", "delete", snapshot)
}

func TestASignalDuringTheCreateRevokesIt(t *testing.T) {
	// Under nohup, the client would inherit that SIGHUP is ignored. It does not while this process has a handler.
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)
	defer signal.Stop(hangups)
	for _, sig := range []syscall.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP} {
		signalDuringTheCreate(t, sig)
	}
}

func signalDuringTheCreate(t *testing.T, sig syscall.Signal) {
	t.Helper()
	requests := make(chan string, 10)
	master := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodPost {
			return
		}
		body, _ := io.ReadAll(r.Body) // the test checks it
		if requests <- r.URL.Path + " " + string(body); r.URL.Path == "/cube/sandbox" {
			<-r.Context().Done()
		}
		fmt.Fprint(w, "{}")
	}))
	defer master.Close()
	p := (&up{master: master.Listener.Addr().String(), apiKey: "key"}).startRun(t, "box", "true")
	id := strings.Split(<-requests, `"`)[3]
	check(t, p.cmd.Process.Signal(sig))
	p.exit(128 + int(sig))
	if len(requests) != 1 {
		t.Fatalf("%d requests followed the create", len(requests))
	}
	if got := <-requests; !strings.HasPrefix(got, "/cube/sandbox/revoke") || !strings.Contains(got, `"create_request_id":"`+id+`"`) || id == "" {
		t.Errorf("the create %q was followed by %s", id, got)
	}
}
