package cubelet_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/test/testkit"
)

// newProbe returns a probe with a short period and the given timeout.
func newProbe(timeout time.Duration) *hostpb.Probe {
	return &hostpb.Probe{TimeoutMs: timeout.Milliseconds(), PeriodMs: 50, TryTimeoutMs: 60_000, SuccessThreshold: 1, FailureThreshold: 10_000}
}

func httpGet(p *hostpb.Probe, path string, headers ...*hostpb.HttpHeader) *hostpb.Probe {
	p.Handler = &hostpb.Probe_HttpGet{HttpGet: &hostpb.HttpGetProbe{Port: 8080, Path: path, Host: "app.example", Headers: headers}}
	return p
}

func tcp(p *hostpb.Probe, port int32) *hostpb.Probe {
	p.Handler = &hostpb.Probe_TcpSocket{TcpSocket: &hostpb.TcpSocketProbe{Port: port}}
	return p
}

func command(p *hostpb.Probe, args ...string) *hostpb.Probe {
	p.Handler = &hostpb.Probe_Exec{Exec: &hostpb.ExecProbe{Command: args}}
	return p
}

func TestCreateWaitsForTheProbe(t *testing.T) {
	t.Parallel()
	f := newFixture(t).open().withImage()
	long := time.Minute
	for name, c := range map[string]struct {
		command []string
		probe   *hostpb.Probe
	}{
		"http after a while": {[]string{"probe", "answer", ":8080", "700"}, httpGet(newProbe(long), "/health")},
		"a redirect":         {[]string{"probe", "answer", ":8080", "0"}, httpGet(newProbe(long), "/moved")},
		"headers":            {[]string{"probe", "answer", ":8080", "0"}, httpGet(newProbe(long), "/asked", &hostpb.HttpHeader{Name: "X-Asked", Value: "yes"})},
		"tcp":                {[]string{"probe", "answer", ":8080", "0"}, tcp(newProbe(long), 8080)},
		"exec":               {[]string{"probe", "fill", "/there", "1"}, command(newProbe(long), "probe", "cat", "/there")},
		"no program":         {nil, tcp(newProbe(long), 49983)},
	} {
		t.Run(name, func(t *testing.T) {
			r := request()
			r.Command, r.Probe = c.command, c.probe
			s := f.create(r)
			if s.GetState() != hostpb.SandboxState_SANDBOX_STATE_RUNNING || s.GetStepUs()["probe"] == 0 {
				t.Errorf("sandbox: %v", s)
			}
			if name == "http after a while" && s.GetStepUs()["probe"] < 500_000 {
				t.Errorf("the probe passed after %d us, before the program was ready", s.GetStepUs()["probe"])
			}
			if got := f.exec(s.GetSandboxId(), "probe", "echo", "on"); got.out != "on\n" {
				t.Errorf("%+v", got)
			}
			f.delete(s.GetSandboxId())
		})
	}
}

type failingProbe struct {
	command  []string
	probe    *hostpb.Probe
	messages []string
}

// failingProbes returns probes that fail. slack is the time allowed for the sandbox's program to start.
func failingProbes(slack time.Duration) map[string]failingProbe {
	threeAttempts := func() *hostpb.Probe { p := newProbe(time.Minute); p.FailureThreshold = 3; return p }
	shortTimeout := func() *hostpb.Probe { p := threeAttempts(); p.TryTimeoutMs = slack.Milliseconds(); return p }
	delayed := func(p *hostpb.Probe) *hostpb.Probe { p.InitialDelayMs = slack.Milliseconds(); return p }
	return map[string]failingProbe{
		"no listener":                   {[]string{"probe", "sleep", "1000"}, tcp(threeAttempts(), 8081), []string{"probe tcp :8081", "3 failures in a row", "3 attempts", "last result: connection refused", "the start command is running"}},
		"overall timeout":               {[]string{"probe", "answer", ":8080", "1000000"}, httpGet(newProbe(slack), "/health"), []string{"probe http GET :8080/health", "no success within " + slack.String(), `last result: 503 "starting"`, `the start command is running, last output: "warming up"`}},
		"long response":                 {[]string{"probe", "answer", ":8080", "0"}, httpGet(delayed(threeAttempts()), "/asked"), []string{`last result: 403 "no no`}},
		"no response":                   {[]string{"probe", "answer", ":8080", "0"}, httpGet(delayed(shortTimeout()), "/silent"), []string{"last result: timed out"}},
		"start command exited":          {[]string{"probe", "exit", "7"}, tcp(delayed(threeAttempts()), 8080), []string{"the start command ended with exit status 7"}},
		"exec":                          {nil, command(threeAttempts(), "probe", "nonsense"), []string{"probe exec probe nonsense", `exit status 1, last output: "no such probe: \"nonsense\""`, "the template has no start command"}},
		"exec of a missing program":     {nil, command(threeAttempts(), "/no/such"), []string{"last result:", "/no/such"}},
		"exec hangs":                    {nil, command(shortTimeout(), "probe", "sleep", "1000"), []string{"last result: timed out"}},
		"delay longer than the timeout": {nil, func() *hostpb.Probe { p := tcp(newProbe(100*time.Millisecond), 1); p.InitialDelayMs = 200; return p }(), []string{"no success within 300ms"}},
	}
}

// The error describes the sandbox's program at the moment when the probe gave up, and
// a probe cannot wait for that program. So a case is repeated with twice the slack
// while the description differs; everything else must hold on every attempt.
func TestFailedProbeRollsBackCreate(t *testing.T) {
	t.Parallel()
	const firstSlack, lastSlack = 250 * time.Millisecond, 16 * time.Second
	f := newFixture(t).open().withImage()
	for name := range failingProbes(firstSlack) {
		t.Run(name, func(t *testing.T) {
			for slack := firstSlack; ; slack *= 2 {
				c, r := failingProbes(slack)[name], request()
				r.Command, r.Probe = c.command, c.probe
				_, err := f.host.CreateSandbox(f.ctx(), r)
				if err = fromGRPC(err); !errors.Is(err, fault.ProbeFailed) {
					t.Fatalf("got %v, want %s", err, fault.ProbeFailed.Name)
				}
				if len(err.Error()) > 2000 {
					t.Errorf("the error has %d bytes", len(err.Error()))
				}
				if _, err := f.get(r.GetSandboxId()); !errors.Is(err, fault.SandboxNotFound) {
					t.Errorf("the sandbox still exists: %v", err)
				}
				f.mustBeEmpty()
				missing := slices.DeleteFunc(c.messages, func(want string) bool { return strings.Contains(err.Error(), want) })
				if len(missing) == 0 {
					return
				}
				if t.Logf("with a slack of %s the error %q lacks %q", slack, err, missing); slack >= lastSlack {
					t.FailNow()
				}
			}
		})
	}
}

// If the sandbox dies, the probe fails without waiting for its timeout.
func TestSandboxExitDuringProbe(t *testing.T) {
	t.Parallel()
	f := newFixture(t).open().withImage()
	r := request()
	r.Resources.MemBytes = 64 << 20
	r.Command, r.Probe = []string{"probe", "allocate", "1024"}, tcp(newProbe(4*time.Minute), 8080)
	_, err := f.host.CreateSandbox(f.ctx(), r)
	if err = fromGRPC(err); !errors.Is(err, fault.ProbeFailed) || !strings.Contains(err.Error(), "oom") || !strings.Contains(err.Error(), "probe tcp :8080") {
		t.Errorf("got %v", err)
	}
	f.mustBeEmpty()
}

// The caller cancels, or deletes the sandbox, while the probe is running.
func TestCreateAbortedDuringProbe(t *testing.T) {
	t.Parallel()
	f := newFixture(t).open().withImage()
	for name, end := range map[string]func(id string, cancel context.CancelFunc){
		"canceled": func(_ string, cancel context.CancelFunc) { cancel() },
		"deleted":  func(id string, _ context.CancelFunc) { f.delete(id) },
	} {
		t.Run(name, func(t *testing.T) {
			r := request()
			r.Command, r.Probe = []string{"probe", "fill", "/begun", "1"}, tcp(newProbe(4*time.Minute), 8080)
			ctx, cancel := context.WithCancel(f.ctx())
			defer cancel()
			done := make(chan error, 1)
			go func() {
				_, err := f.host.CreateSandbox(ctx, r)
				done <- err
			}()
			testkit.Eventually(t, "the probe is running", func() bool {
				s, err := f.get(r.GetSandboxId())
				return err == nil && s.GetStepUs()["init"] > 0
			})
			end(r.GetSandboxId(), cancel)
			if err := fromGRPC(<-done); err == nil || errors.Is(err, fault.ProbeFailed) {
				t.Errorf("got %v", err)
			}
			testkit.Eventually(t, "the sandbox is removed", func() bool {
				_, err := f.get(r.GetSandboxId())
				return errors.Is(err, fault.SandboxNotFound)
			})
			f.mustBeEmpty()
		})
	}
}

func TestInvalidProbeIsRejected(t *testing.T) {
	t.Parallel()
	f := newFixture(t).open().withImage()
	for _, p := range []*hostpb.Probe{newProbe(time.Second), tcp(newProbe(time.Second), 70_000), tcp(newProbe(time.Hour), 80), httpGet(newProbe(time.Second), "elsewhere"), command(newProbe(time.Second), "")} {
		r := request()
		r.Probe = p
		if _, err := f.host.CreateSandbox(f.ctx(), r); !errors.Is(fromGRPC(err), fault.InvalidInput) {
			t.Errorf("%v: %v", p, err)
		}
	}
	r := request()
	r.Command, r.Probe = []string{"probe", "answer", ":8080", "0"}, tcp(newProbe(time.Minute), 8080)
	s := f.create(r)
	r.Probe = tcp(newProbe(time.Minute), 8081)
	if _, err := f.host.CreateSandbox(f.ctx(), r); !errors.Is(fromGRPC(err), fault.AlreadyExists) {
		t.Errorf("another probe under the same id: %v", err)
	}
	f.delete(s.GetSandboxId())
}

// A cubelet crash during a probe leaves nothing of the sandbox.
func TestCrashDuringProbe(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	kill, died := f.openChild("")
	f.withImage()
	r := request()
	r.Command, r.Probe = []string{"probe", "sleep", "1000"}, tcp(newProbe(4*time.Minute), 8080)
	created := make(chan error, 1)
	go func() {
		_, err := f.host.CreateSandbox(f.ctx(), r)
		created <- err
	}()
	testkit.Eventually(t, "the probe is running", func() bool {
		s, err := f.get(r.GetSandboxId())
		return err == nil && s.GetStepUs()["init"] > 0
	})
	kill()
	<-died
	if err := <-created; err == nil {
		t.Error("the create succeeded")
	}
	f.open()
	if _, err := f.get(r.GetSandboxId()); !errors.Is(err, fault.SandboxNotFound) {
		t.Errorf("after the kill: %v", err)
	}
	f.mustBeEmpty()
}
