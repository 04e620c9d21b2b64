package cubelet_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"sync/atomic"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/test/testkit"
)

// process is a command started by Exec, with its stream.
type process struct {
	t      *testing.T
	stream hostpb.HostService_ExecClient
	pid    uint32
	cancel context.CancelFunc
}

func (f *fixture) start(t *testing.T, id string, command ...string) *process {
	t.Helper()
	return f.startExec(t, &hostpb.ExecStart{SandboxId: id, Command: command, Stdin: true})
}

func (f *fixture) startExec(t *testing.T, start *hostpb.ExecStart) *process {
	t.Helper()
	ctx, cancel := context.WithCancel(f.ctx())
	stream, err := f.host.Exec(ctx)
	check(t, err)
	check(t, stream.Send(&hostpb.ExecRequest{Message: &hostpb.ExecRequest_Start{Start: start}}))
	m, err := stream.Recv()
	check(t, err)
	if m.GetStarted().GetPid() == 0 {
		t.Fatalf("the first message is %v", m)
	}
	return &process{t, stream, m.GetStarted().GetPid(), cancel}
}

func (p *process) input(b []byte) {
	p.t.Helper()
	check(p.t, p.stream.Send(&hostpb.ExecRequest{Message: &hostpb.ExecRequest_Stdin{Stdin: b}}))
}

// fillStdin writes to stdin until backpressure blocks it.
func (p *process) fillStdin() {
	var sent atomic.Int64
	block := &hostpb.ExecRequest{Message: &hostpb.ExecRequest_Stdin{Stdin: bytes.Repeat([]byte("x"), 64<<10)}}
	go func() { // until the call ends
		for p.stream.Send(block) == nil {
			sent.Add(1)
		}
	}()
	for before := int64(-1); sent.Load() != before; <-time.After(300 * time.Millisecond) {
		before = sent.Load()
	}
}

// output returns the next chunk of stdout.
func (p *process) output() string {
	p.t.Helper()
	m, err := p.stream.Recv()
	check(p.t, err)
	return string(m.GetStdout())
}

// wait discards output until the process exits.
func (p *process) wait() *hostpb.ExecExited {
	p.t.Helper()
	for {
		m, err := p.stream.Recv()
		check(p.t, err)
		if e := m.GetExited(); e != nil {
			return e
		}
	}
}

func (f *fixture) signal(id string, pid uint32, number int32) error {
	_, err := f.host.Signal(f.ctx(), &hostpb.SignalRequest{SandboxId: id, Pid: pid, Signal: number})
	return fromGRPC(err)
}

func TestInteractiveExec(t *testing.T) {
	t.Parallel()
	f := newFixture(t).open().withImage()
	id := f.create(request()).GetSandboxId()
	t.Run("input is read while it runs", func(t *testing.T) {
		p := f.start(t, id, "probe", "copy")
		for _, word := range []string{"one", "two"} {
			p.input([]byte(word))
			if got := p.output(); got != word {
				t.Errorf("%q came back as %q", word, got)
			}
		}
		check(t, p.stream.Send(&hostpb.ExecRequest{Message: &hostpb.ExecRequest_CloseStdin{CloseStdin: true}}))
		if e := p.wait(); e.GetExitCode() != 0 || e.GetSignal() != "" || e.GetSignalNumber() != 0 {
			t.Errorf("ended %v", e)
		}
	})
	t.Run("unread input does not block a signal", func(t *testing.T) {
		p := f.start(t, id, "probe", "sleep", "600")
		p.fillStdin()
		check(t, f.signal(id, p.pid, 2))
		if e := p.wait(); e.GetSignal() != "interrupt" || e.GetSignalNumber() != 2 {
			t.Errorf("ended %v", e)
		}
	})
	t.Run("a disconnect closes stdin", func(t *testing.T) {
		p := f.start(t, id, "probe", "copy")
		p.input([]byte("half"))
		if got := p.output(); got != "half" {
			t.Errorf("output %q", got)
		}
		p.cancel()
		const cont = 18 // SIGCONT has no effect on a running process
		testkit.Eventually(t, "the process exits after stdin closes", func() bool { return errors.Is(f.signal(id, p.pid, cont), fault.NotFound) })
	})
	t.Run("terminal resize and hangup", func(t *testing.T) {
		p := f.startExec(t, &hostpb.ExecStart{SandboxId: id, Command: []string{"probe", "terminal"}, Stdin: true, Terminal: &hostpb.TerminalSize{Columns: 91, Rows: 31}})
		if got := p.output(); got != "91 31\r\n" {
			t.Errorf("output %q", got)
		}
		_, err := f.host.ResizeTerminal(f.ctx(), &hostpb.ResizeTerminalRequest{SandboxId: id, Pid: p.pid, Terminal: &hostpb.TerminalSize{Columns: 92, Rows: 32}})
		check(t, err)
		if got := p.output(); got != "92 32\r\n" {
			t.Errorf("output %q", got)
		}
		for name, r := range map[string]*hostpb.ResizeTerminalRequest{
			"no size":  {SandboxId: id, Pid: p.pid},
			"too wide": {SandboxId: id, Pid: p.pid, Terminal: &hostpb.TerminalSize{Columns: 10_001, Rows: 1}},
			"no rows":  {SandboxId: id, Pid: p.pid, Terminal: &hostpb.TerminalSize{Columns: 1}},
		} {
			if _, err := f.host.ResizeTerminal(f.ctx(), r); !errors.Is(fromGRPC(err), fault.InvalidInput) {
				t.Errorf("%s: %v", name, err)
			}
		}
		p.cancel()
		testkit.Eventually(t, "the process exits after the hangup", func() bool { return errors.Is(f.signal(id, p.pid, 18), fault.NotFound) })
	})
	t.Run("a detached process keeps running", func(t *testing.T) {
		p := f.startExec(t, &hostpb.ExecStart{SandboxId: id, Command: []string{"probe", "sleep", "600"}, Detach: true})
		if _, err := p.stream.Recv(); !errors.Is(err, io.EOF) {
			t.Errorf("the stream did not end: %v", err)
		}
		p.cancel()
		check(t, f.signal(id, p.pid, 9))
		ctx, cancel := context.WithCancel(f.ctx())
		defer cancel()
		stream, err := f.host.Exec(ctx)
		check(t, err)
		check(t, stream.Send(&hostpb.ExecRequest{Message: &hostpb.ExecRequest_Start{Start: &hostpb.ExecStart{SandboxId: id, Command: []string{"probe"}, Detach: true, Stdin: true}}}))
		if _, err := stream.Recv(); !errors.Is(fromGRPC(err), fault.InvalidInput) {
			t.Errorf("with input: %v", err)
		}
	})
	t.Run("invalid signals", func(t *testing.T) {
		p := f.start(t, id, "probe", "sleep", "600")
		for name, c := range map[string]struct {
			id     string
			pid    uint32
			number int32
			want   *fault.Code
		}{
			"no such process":     {id, 1 << 20, 15, fault.NotFound},
			"no process":          {id, 0, 15, fault.InvalidInput},
			"no signal":           {id, p.pid, 0, fault.InvalidInput},
			"signal out of range": {id, p.pid, 65, fault.InvalidInput},
			"no sandbox":          {"i0123456789abcdef01234567", p.pid, 15, fault.SandboxNotFound},
		} {
			if err := f.signal(c.id, c.pid, c.number); !errors.Is(err, c.want) {
				t.Errorf("%s: %v, want %s", name, err, c.want.Name)
			}
		}
		check(t, f.signal(id, p.pid, 9))
		if e := p.wait(); e.GetSignal() != "killed" || e.GetSignalNumber() != 9 {
			t.Errorf("ended %v", e)
		}
	})
	f.delete(id)
	f.mustBeEmpty()
}
