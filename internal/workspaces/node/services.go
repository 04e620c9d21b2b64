package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/workspaces/node/sudo"
	"github.com/paddock-dev/paddock/internal/workspaces/nodelink"
)

// slowStart is when the thread says why the agent has not started.
const slowStart = time.Minute

// services are the processes that a session's start commands have left. They last until its check has ended.
type services struct {
	mu  sync.Mutex
	all []*sudo.Services
}

func (s *services) add(started *sudo.Services) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.all = append(s.all, started)
}

func (s *services) any(match func(*sudo.Services) bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.ContainsFunc(s.all, match)
}

func (s *services) has(pid int) bool {
	return s.any(func(each *sudo.Services) bool { return each.Has(pid) })
}

func (s *services) running() bool { return s.any((*sudo.Services).Running) }

// whilePaused calls f while no service can change a file.
func (s *services) whilePaused(f func()) {
	s.mu.Lock()
	all := s.all
	s.mu.Unlock()
	for _, each := range all {
		defer each.Pause()()
	}
	f()
}

func (s *services) stop() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, each := range s.all {
		each.Stop(killTimeout)
	}
	s.all = nil
}

// startError is a failure of the start commands, and not of setup.
type startError struct{ error }

func (e startError) Unwrap() error { return e.error }

// start runs the session's start commands, with the agent's network policy.
func (s *setup) start(ctx context.Context) error {
	n, c := s.node, cmp.Or(s.input.Start, &nodelink.StartCommands{TimeoutSeconds: s.TimeoutSeconds})
	var required script
	var err error
	if c.Command != "" || s.input.Setup != nil {
		if required, err = n.findScript(c.Command, nodelink.StartScript); err == nil {
			err = s.warnOfSlips(required, nodelink.StartScript)
		}
	} else if n.hasFile(nodelink.StartScript) {
		err = s.session.Note("A run with --no-setup skips " + nodelink.StartScript + ". To run it, add --start 'bash -e " + nodelink.StartScript + "'.")
	}
	if err != nil {
		return startError{err}
	}
	if required.argv == nil && c.Optional == "" {
		return nil
	}
	if err := s.suspend(ctx); err != nil {
		return err
	}
	n.reserve.grow(reserveSize)
	before := s.exports
	defer func() {
		s.startExports = slices.DeleteFunc(slices.Clone(s.exports), func(v string) bool { return slices.Contains(before, v) })
	}()
	if c.Optional != "" {
		if err = s.runStart(ctx, n.commandScript("start", c.Optional), time.Duration(c.OptionalSeconds)*time.Second, true); err != nil && ctx.Err() == nil {
			err = s.session.Note("The run continues although " + explain(err, fault.StartFailed, "the start command did not run").Message)
		}
	}
	if err == nil && required.argv != nil {
		startup := n.startupFiles()
		if err = s.runStart(ctx, required, time.Duration(c.TimeoutSeconds)*time.Second, false); err == nil {
			err = s.warnOfLostExports("The start command", required, startup)
		}
	}
	if err != nil {
		n.services.stop()
	}
	if err = cmp.Or(err, n.recordSetupOutput(n.ctx)); err != nil {
		return startError{err}
	}
	return nil
}

// runStart runs a script with sudo until it ends, or for at most timeout. Its processes keep running.
func (s *setup) runStart(ctx context.Context, p script, timeout time.Duration, optional bool) error {
	show, output := s.newStep("start: "+p.title), scriptOutput{&tail{keep: maxSetupOutput}}
	cmd, err := s.sudoCommand(p, s.exports)
	if err := errors.Join(err, show("in_progress", "", 0)); err != nil {
		return err
	}
	w, endOutput, err := captureOutput(output)
	if err != nil {
		return err
	}
	cmd.Stdout, cmd.Stderr = w, w
	// The agent can take over a service of its own user, so that must not have the template's sudo.
	started, err := sudo.StartServices(cmd, startUnprivileged)
	if _ = w.Close(); err != nil {
		endOutput()
		return errors.Join(err, show("failed", "", 0))
	}
	s.node.services.add(started)
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if !optional && timeout > slowStart {
		soon, cancel := context.WithTimeout(limited, slowStart)
		defer cancel()
		if showProgress(soon, show, output, started.Revoked()); soon.Err() != nil && limited.Err() == nil {
			_ = s.session.Note("The agent starts when the start command has ended. Run servers in the background, with &.") // the step's record fails too
		}
	}
	showProgress(limited, show, output, started.Revoked())
	status, err := started.Revoke()
	endOutput()
	var what string
	switch {
	case err != nil:
		what = "failed: " + err.Error()
	case status == sudo.StillRunning && ctx.Err() != nil:
		what = "was stopped"
	case status == sudo.StillRunning && optional:
		what, status = fmt.Sprintf("has not ended after %s; it keeps running, without sudo", timeout), 0
	case status == sudo.StillRunning:
		what = fmt.Sprintf("took longer than %s (controller.setup_timeout); run servers in the background, with &", timeout)
	case status != 0:
		what = describeExit(status)
	}
	exports, exportsErr := s.node.readExports()
	if exportsErr == nil {
		s.exports = exports
	} else if what == "" {
		what = "failed: " + exportsErr.Error()
	}
	if what == "" {
		return show("completed", output.String(), 0)
	}
	state := "failed"
	if optional && status == 0 && cmp.Or(err, exportsErr) == nil {
		state = "completed"
	}
	return errors.Join(withOutput(failure(fault.StartFailed, "the start command %s", what), output.String()), show(state, output.String(), max(status, 0)))
}

// captureOutput returns a pipe to output. When end returns, output has all that was written before. The
// rest is discarded, so that a service can keep writing.
func captureOutput(output io.Writer) (w *os.File, end func(), _ error) {
	r, w, err := os.Pipe()
	if err != nil {
		return nil, nil, err
	}
	ended := make(chan struct{})
	go func() {
		defer r.Close()
		_, _ = io.Copy(output, r) // until the deadline, or the last writer's exit
		_ = r.SetReadDeadline(time.Time{})
		if raw, err := r.SyscallConn(); err == nil {
			_ = raw.Control(func(fd uintptr) { // it does not block
				rest := make([]byte, 1<<20) // the most that a pipe holds
				n, _ := unix.Read(int(fd), rest)
				_, _ = output.Write(rest[:max(n, 0)])
			})
		}
		close(ended)
		_, _ = io.Copy(io.Discard, r)
	}()
	return w, func() {
		_ = r.SetReadDeadline(time.Now()) // it may be closed
		<-ended
	}, nil
}
