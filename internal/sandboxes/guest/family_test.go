package guest

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"connectrpc.com/connect"

	"github.com/paddock-dev/paddock/internal/sandboxes/commandlink"
	"github.com/paddock-dev/paddock/internal/sandboxes/envdpb"
	"github.com/paddock-dev/paddock/test/testkit"
)

// runNative runs m as a cubelet does.
func (b *testbed) runNative(m *envdpb.StartRequest) result {
	b.t.Helper()
	r := connect.NewRequest(m)
	r.Header().Set(commandlink.HeaderNative, "1")
	s, err := b.proc.Start(b.t.Context(), r)
	check(b.t, err)
	return drain(b.t, s)
}

func (b *testbed) signal(pid uint32, s envdpb.Signal) {
	b.t.Helper()
	_, err := b.proc.SendSignal(b.t.Context(), connect.NewRequest(&envdpb.SendSignalRequest{Process: byPid(pid), Signal: s}))
	check(b.t, err)
}

func TestWhoLeadsTheSession(t *testing.T) {
	b := newTestbed(t)
	script := func() *envdpb.StartRequest { return shell(`cut -d' ' -f1,4-6 /proc/$$/stat`) }
	terminal := script()
	terminal.Pty = &envdpb.PTY{}
	for name, c := range map[string]struct {
		out   string
		leads bool
	}{
		"E2B's command":  {b.run(script()).stdout, false},
		"E2B's terminal": {b.run(terminal).pty, true},
		"native command": {b.runNative(script()).stdout, true},
		"start command":  {b.run(asStart(script())).stdout, true},
	} {
		var pid, parent, group, session int
		_, err := fmt.Sscan(c.out, &pid, &parent, &group, &session)
		if err != nil || parent != os.Getpid() || group != session || group == syscall.Getpgrp() || (group == pid) != c.leads {
			t.Errorf("%s has the PID, parent, group and session %q; want it to lead: %v", name, c.out, c.leads)
		}
	}
}

func TestSetsidKeepsTheResult(t *testing.T) {
	b := newTestbed(t)
	var all sync.WaitGroup
	for status := range 20 {
		all.Go(func() {
			r := b.run(shell(fmt.Sprintf("exec setsid sh -c 'echo $PPID; exit %d'", status)))
			if r.stdout != fmt.Sprintln(os.Getpid()) || int(r.end.GetExitCode()) != status {
				t.Errorf("exit %d: %+v", status, r)
			}
		})
	}
	all.Wait()
}

// The guest's own fork must start a program in the state in which the standard library's does.
func TestE2BAndNativeCommandsStartAlike(t *testing.T) {
	b := newTestbed(t)
	script := func() *envdpb.StartRequest {
		// The shell blocks all signals while it forks, so grep replaces it and reads its own status.
		m := shell(`ls /proc/self/fd; pwd; cat; readlink /proc/$$/fd/0; exec grep -E '^(Umask|Uid|Gid|Groups|SigBlk|Cap...):' /proc/self/status`)
		m.Stdin = new(bool)
		return m
	}
	if e2b, native := b.run(script()), b.runNative(script()); e2b.stdout != native.stdout || !strings.Contains(e2b.stdout, "\n/dev/null\n") {
		t.Errorf("through E2B's API:\n%+v\nnative:\n%+v", e2b, native)
	}
	if got := ownerAndMode(t, os.DevNull); got != "0 666" {
		t.Errorf("/dev/null has the owner and mode %s", got)
	}
}

func TestKillEndsTheFamily(t *testing.T) {
	b := newTestbed(t)
	const job = `sh -c 'echo $$; exec sleep 1000'`
	for name, script := range map[string]string{
		"child":                            job + " & wait",
		"orphan":                           "(" + job + " &); sleep 1000",
		"orphan in a group of its own":     `bash -c "set -m; sleep 1000 & echo \$!"; sleep 1000`,
		"orphan from before setsid":        "(" + job + " &); exec setsid sleep 1000",
		"orphan from after setsid":         `exec setsid sh -c '(sleep 1000 & echo $!); sleep 1000'`,
		"child in a session of its own":    "setsid " + job + "; true",
		"orphan in its child's session":    `setsid sh -c '(sleep 1000 & echo $!); sleep 1000'; true`,
		"child of a process that regroups": "exec timeout 1000 " + job,
	} {
		_, other := b.start(t.Context(), shell("exec sleep 1000"))
		s, pid := b.start(t.Context(), shell(script))
		inner := readPid(t, s)
		b.signal(pid, envdpb.Signal_SIGNAL_SIGKILL)
		if r := drain(t, s); r.end.GetStatus() != "signal: killed" {
			t.Errorf("%s: %v", name, r.end)
		}
		testkit.Eventually(t, "the "+name+" ended", func() bool { return !running(inner) })
		b.signal(other, envdpb.Signal_SIGNAL_SIGKILL) // fails if it has ended
	}
}

func TestSignalReachesBothGroupsAfterSetsid(t *testing.T) {
	b := newTestbed(t)
	s, pid := b.start(t.Context(), shell(`sleep 1000 & echo $! >before; exec setsid sh -c 'sleep 1000 & echo $!; wait'`))
	after, before := readPid(t, s), uint32(0)
	text, err := os.ReadFile(filepath.Join(b.home, "before"))
	check(t, err)
	_, err = fmt.Sscan(string(text), &before)
	check(t, err)
	b.signal(pid, envdpb.Signal_SIGNAL_SIGTERM)
	drain(t, s)
	testkit.Eventually(t, "both children ended", func() bool { return !running(before) && !running(after) })
}

func TestKillZeroReachesNoOtherCommand(t *testing.T) {
	b := newTestbed(t)
	s, other := b.start(t.Context(), shell("read line; exit 3"))
	if r := b.runAs("root", shell("kill 0; sleep 1000")); r.end.GetStatus() != "signal: terminated" {
		t.Errorf("its own end: %v", r.end)
	}
	_, err := b.proc.CloseStdin(t.Context(), connect.NewRequest(&envdpb.CloseStdinRequest{Process: byPid(other)}))
	check(t, err)
	if r := drain(t, s); r.end.GetExitCode() != 3 {
		t.Errorf("the other command: %v", r.end)
	}
}

func TestReusedSessionIDIsForgotten(t *testing.T) {
	r := newReaper(true)
	spawn := func(f family) *child {
		c, err := r.spawn(func() (family, error) { return f, nil })
		check(t, err)
		return c
	}
	first, second, third := spawn(family{11, 10}), spawn(family{21, 20}), spawn(family{31, 30})
	spawn(family{12, 10})
	spawn(family{20, 20})
	if first.session != 0 || second.session != 0 || third.session != 30 {
		t.Errorf("sessions %d, %d and %d", first.session, second.session, third.session)
	}
}

func TestE2BVariables(t *testing.T) {
	b := newTestbed(t)
	script := func() *envdpb.StartRequest {
		return shell(`echo "$E2B_SANDBOX_ID,$E2B_TEMPLATE_ID,$(printenv SHELL)"`)
	}
	for _, step := range []struct{ init, want string }{
		{`{"sandboxID": "first", "templateID": "t"}`, "first,t,/bin/bash\n"},
		{`{"envVars": {"SHELL": "/bin/zsh"}}`, "first,t,/bin/zsh\n"},
		{`{"newLife": "clone", "sandboxID": "second", "templateID": "t"}`, "second,t,/bin/bash\n"},
	} {
		if status, text, _ := b.call("POST", "/init", strings.NewReader(step.init), nil); status != 204 {
			t.Fatalf("%s: %d %s", step.init, status, text)
		}
		if got := b.run(script()).stdout; got != step.want {
			t.Errorf("after %s: %q, want %q", step.init, got, step.want)
		}
	}
	if _, text, _ := b.call("GET", "/envs", nil, nil); !strings.Contains(text, `"E2B_SANDBOX_ID":"second"`) {
		t.Errorf("/envs: %s", text)
	}
	if got := b.run(asStart(script())).stdout; got != ",,\n" {
		t.Errorf("the start command, which may continue in a copy, got %q", got)
	}
}
