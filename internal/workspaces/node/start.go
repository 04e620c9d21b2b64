package node

import (
	"bytes"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/workspaces/node/journal"
	"github.com/paddock-dev/paddock/internal/workspaces/nodelink"
)

const executionSuffix = ".execution"

// start stores an execution's input and starts its work. The caller holds n.mu.
func (n *Node) start(s nodelink.Start) (nodelink.Execution, error) {
	if err := checkStart(s); err != nil {
		return nodelink.Execution{}, err
	}
	input := journal.Encode(kindInput, withoutMCPSettings(s.Input))
	if e := n.executions[s.ExecutionID]; e != nil {
		if !bytes.Equal(journal.Encode(kindInput, withoutMCPSettings(e.input)).Value, input.Value) {
			return nodelink.Execution{}, failure(fault.DispatchConflict, "execution %s was started with a different input", e.id)
		}
		return nodelink.Execution{Completed: e.progress().completed}, nil
	}
	if err := n.advanceBinding(s.Permit); err != nil {
		return nodelink.Execution{}, err
	}
	if n.state.Binding.InputClosed {
		return nodelink.Execution{}, failure(fault.ExecutionClosed, "input is closed in control epoch %d", s.Permit.ControlEpoch)
	}
	path := filepath.Join(n.dirs.journal(), s.ExecutionID+executionSuffix)
	var e *execution
	if err := n.reserve.retry(0, func() (err error) { e, _, err = openExecution(path, s.ExecutionID); return err }); err != nil {
		return nodelink.Execution{}, err
	}
	if err := n.commit(e.file, input); err != nil {
		return nodelink.Execution{}, errors.Join(err, e.file.Close(), os.Remove(path))
	}
	e.input = s.Input
	n.executions[e.id] = e
	n.launch(e)
	return nodelink.Execution{}, nil
}

// launch runs an execution in the background. The caller holds n.mu.
func (n *Node) launch(e *execution) {
	var task string
	var run func() nodelink.Result
	switch in := e.input; {
	case in.Clone != nil:
		task, run = "clone", func() nodelink.Result { return n.clone(n.ctx, e.id, *in.Clone) }
	case len(in.Install) > 0:
		task, run = "install", func() nodelink.Result { return n.installPlugins(n.ctx, e.id, in.Install) }
	case len(in.Remove) > 0:
		task, run = "remove", func() nodelink.Result { return n.removePlugins(in.Remove) }
	case in.Session != nil:
		e.agent = n.newAgentSession(e)
		task, run = "session", e.agent.run
	case in.Deliver != nil:
		session := n.executions[in.Deliver.SessionID]
		task, run = "deliver", func() nodelink.Result { return n.deliver(n.ctx, e, session) }
	}
	n.work.Go(func() {
		started := time.Now()
		if result := run(); n.ctx.Err() == nil {
			n.complete(e, result)
			n.log.Info("execution ended", slog.String("execution", e.id), slog.String("task", task),
				slog.String("reason", result.Reason), slog.String("duration", time.Since(started).Round(time.Millisecond).String()))
		}
	})
}

// complete stores an execution's result. It keeps trying, because nothing else can end the execution.
func (n *Node) complete(e *execution, result nodelink.Result) {
	result.Incarnation = n.incarnation
	for delay := backoff.New(100*time.Millisecond, 10*time.Second); ; {
		err := n.reserve.retry(0, func() error { return e.appendEvent(nodelink.Event{Result: &result}, nil) })
		if err == nil {
			break
		}
		n.log.Error("failed to store a result", slog.String("execution", e.id), slog.String("error", err.Error()))
		n.removeAll(n.dirs.scratch(e.id)) // it may be what fills the disk
		if delay.Wait(n.ctx) != nil {
			return
		}
	}
	n.changed.notify()
	n.removeAll(n.dirs.scratch(e.id))
}

// recoverExecutions loads the journal and settles what the previous process left running. A
// delivery continues. Everything else ends as interrupted: an agent is never given a prompt again.
func (n *Node) recoverExecutions() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	files, err := os.ReadDir(n.dirs.journal())
	if err != nil {
		return err
	}
	var running []*execution
	for _, file := range files {
		id, ok := strings.CutSuffix(file.Name(), executionSuffix)
		if !ok {
			continue
		}
		e, started, err := openExecution(filepath.Join(n.dirs.journal(), file.Name()), id)
		if err != nil {
			return err
		}
		if !started {
			_ = e.file.Close() // it is empty
			continue
		}
		n.executions[id] = e
		if e.p.completed {
			n.removeAll(n.dirs.scratch(id))
		} else {
			running = append(running, e)
		}
	}
	for _, e := range running {
		if len(e.input.Install)+len(e.input.Remove) == 0 {
			n.killUser()
			break
		}
	}
	for _, e := range running {
		if e.input.Deliver != nil {
			n.launch(e)
		} else {
			n.complete(e, nodelink.Result{Reason: "interrupted", Error: failure(fault.NodeRestarted, "the Node restarted during execution %s", e.id)})
		}
	}
	return nil
}

// killUser kills the user's processes, except the services.
func (n *Node) killUser() {
	if err := n.user.killAll(n.services.has); err != nil {
		n.log.Warn("failed to kill the agent's processes", slog.String("error", err.Error()))
	}
}
