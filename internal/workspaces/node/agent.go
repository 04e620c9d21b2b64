package node

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/wake"
	"github.com/paddock-dev/paddock/internal/workspaces/agentpkg"
	"github.com/paddock-dev/paddock/internal/workspaces/node/journal"
	"github.com/paddock-dev/paddock/internal/workspaces/node/session"
	"github.com/paddock-dev/paddock/internal/workspaces/nodelink"
)

// agentSession is a session execution: it prepares the checkout and the agent's environment, and
// leaves the conversation to package session.
type agentSession struct {
	node      *Node
	execution *execution
	input     nodelink.Session
	session   *session.Session
	launch    *agentpkg.Launch // set before the session runs
	exports   []string         // variables from setup and the start commands

	setup     context.Context // an end command cancels the preparation
	stopSetup context.CancelCauseFunc
	ending    bool // an end command was accepted; guarded by the Node's lock

	autosaveDue   wake.Signal
	stopAutosaves context.CancelFunc // set before the session runs
}

// endRequested is the cause of a cancelled preparation.
type endRequested struct{ reason string }

func (e endRequested) Error() string { return "the session was ended: " + e.reason }

func (n *Node) newAgentSession(e *execution) *agentSession {
	a := &agentSession{node: n, execution: e, input: *e.input.Session, autosaveDue: wake.New()}
	a.setup, a.stopSetup = context.WithCancelCause(n.ctx)
	a.session = session.New(session.Config{
		SessionID: e.id, AgentRef: a.input.PluginID, Dir: n.dirs.checkout(), Start: a.startProcess, Record: a.record,
		SilenceTimeout: time.Duration(a.input.SilenceSeconds) * time.Second, TurnEnded: a.turnEnded,
		Limits: session.Limits{Start: time.Duration(a.input.AgentStartSeconds) * time.Second},
	})
	a.session.Submit(a.input.Turn)
	return a
}

// command applies a command once. Its id is in the journal before the session sees it, so a
// repeated command can never reach the agent. The caller holds n.mu.
func (n *Node) command(c nodelink.Command) (nodelink.CommandResult, error) {
	e := n.executions[c.ExecutionID]
	switch {
	case e == nil || e.input.Session == nil:
		return nodelink.CommandResult{}, failure(fault.NotFound, "the Node has no session %.128q", c.ExecutionID)
	case c.CommandID == "" || (c.Turn == nil) != slices.Contains([]string{"user_ended", "idle_timeout", "cancelled"}, c.End):
		return nodelink.CommandResult{}, failure(fault.InvalidInput, "a command needs an id, and either a turn or a known reason to end")
	case e.commands[c.CommandID]:
		return nodelink.CommandResult{Accepted: true}, nil
	case e.agent == nil || e.agent.ending || e.progress().completed || c.Turn != nil && n.state.Binding.InputClosed:
		return nodelink.CommandResult{}, nil
	}
	if err := n.commit(e.file, journal.Encode(kindCommand, c.CommandID)); err != nil {
		return nodelink.CommandResult{}, err
	}
	e.commands[c.CommandID] = true
	// A session that fails at this moment discards the command, as it does any queued turn.
	if c.Turn != nil {
		e.agent.session.Submit(*c.Turn)
	} else {
		e.agent.ending = true
		e.agent.session.End(c.End)
		e.agent.stopSetup(endRequested{c.End})
	}
	return nodelink.CommandResult{Accepted: true}, nil
}

func (a *agentSession) run() nodelink.Result {
	defer a.stopSetup(nil)
	n := a.node
	unlock, err := n.lockCheckout(a.setup)
	if err != nil {
		return a.failed("checkout_unavailable", fault.AgentStartFailed, "wait for the checkout", err)
	}
	defer unlock()
	if _, err := os.Stat(filepath.Join(n.dirs.checkout(), ".git")); err != nil {
		return a.failed("checkout_unavailable", fault.AgentStartFailed, "open the checkout", err)
	}
	for _, text := range n.checkoutWarnings() {
		_ = a.session.Note(text) // the session fails if it cannot record
	}
	defer n.openOrigin(a.setup, a.execution.id)()
	defer n.freeHome()
	n.services.stop() // those of a session that was never delivered
	if a.input.Check == nil {
		defer n.services.stop()
	}
	setupErr, restoreErr := a.prepareCheckout(func() error {
		if a.input.Prior == nil {
			return nil
		}
		return n.restore(n.ctx, a.execution.id, *a.input.Prior) // even if the session is ended meanwhile
	})
	switch {
	case errors.Is(restoreErr, errBaseUnavailable):
		return a.failed("prior_revision_base_unavailable", fault.RestoreFailed, "restore the prior Revision", restoreErr)
	case restoreErr != nil:
		return a.failed("prior_revision_unavailable", fault.RestoreFailed, "restore the prior Revision", restoreErr)
	case errors.As(setupErr, new(startError)):
		return a.failed("start_failed", fault.StartFailed, "run the start command", setupErr)
	case setupErr != nil:
		return a.failed("setup_failed", fault.SetupFailed, "set up the sandbox", setupErr)
	}
	variables := slices.Concat(a.userVariables(), a.exports)
	dir, release, err := n.plugins.use(a.input.PluginID, a.input.PluginVersion)
	if err != nil {
		return a.failed("agent_plugin_unavailable", fault.AgentStartFailed, "find the agent", err)
	}
	defer release()
	params := agentpkg.Params{Dir: dir, Home: n.dirs.home(), Path: getenv(variables, "PATH")}
	if err := n.writeProfile(append(variables, "PATH="+params.Path+":"+filepath.Join(dir, "bin"))); err != nil {
		return a.failed("agent_start_failed", fault.AgentStartFailed, "prepare the agent", err)
	}
	if a.input.Model {
		model, err := a.openModel(&params)
		if err != nil {
			return a.failed("agent_unavailable", fault.AgentStartFailed, "look up the run's model", err)
		}
		defer model.close()
	}
	if err := a.prepare(params); err != nil {
		return a.failed("agent_start_failed", fault.AgentStartFailed, "prepare the agent", err)
	}
	if err := errors.Join(a.prepareCheck(variables), a.recall(params.Model.ContextSize)); err != nil {
		return a.failed("agent_start_failed", fault.AgentStartFailed, "prepare the agent", err)
	}
	if err := a.prepareMCP(); err != nil {
		return a.failed("agent_start_failed", fault.AgentStartFailed, "prepare the agent's MCP servers", err)
	}
	n.reserve.grow(reserveSize)
	defer a.startAutosaves()()
	defer a.stopAutosaves()
	return a.session.Run(n.ctx)
}

// failed returns the result of a session whose preparation stopped.
func (a *agentSession) failed(detail string, fallback *fault.Code, operation string, err error) nodelink.Result {
	if end := (endRequested{}); errors.As(context.Cause(a.setup), &end) {
		return nodelink.Result{Reason: end.reason}
	}
	return nodelink.Result{Reason: session.ReasonAgentFailed, Detail: detail, Error: explain(err, fallback, operation)}
}

// environment returns the agent's variables. Of a repeated name, the last counts.
func (a *agentSession) environment() []string {
	env := slices.Concat(a.node.user.environ, a.userVariables(), a.exports)
	if slices.ContainsFunc([]string{"HTTP_PROXY", "http_proxy", "ALL_PROXY", "all_proxy"}, func(name string) bool { return getenv(env, name) != "" }) {
		// The model's port must not be reached through the template's proxy.
		direct := strings.TrimPrefix(cmp.Or(getenv(env, "NO_PROXY"), getenv(env, "no_proxy"))+",127.0.0.1", ",")
		env = append(env, "NO_PROXY="+direct, "no_proxy="+direct)
	}
	return append(env, a.launch.Env...)
}

func (a *agentSession) startProcess(stdin, stdout, stderr *os.File) (session.Process, error) {
	u := a.node.user
	cmd, err := u.command(context.Background(), a.node.dirs.checkout(), a.environment(), append([]string{a.launch.Path}, a.launch.Args[1:]...))
	if err != nil {
		return nil, err
	}
	for _, pipe := range []*os.File{stdin, stdout, stderr} {
		_ = pipe.Chown(int(u.uid), int(u.gid)) // only opening /dev/stderr and the like needs it
	}
	cmd.Stdin, cmd.Stdout, cmd.Stderr = stdin, stdout, stderr
	if err := startUnprivileged(cmd); err != nil {
		return nil, err
	}
	// Linux should kill the agent before the Node. gVisor ignores the setting.
	_ = os.WriteFile("/proc/"+strconv.Itoa(cmd.Process.Pid)+"/oom_score_adj", []byte("500"), 0)
	return &agentProcess{Cmd: cmd, agent: a}, nil
}

type agentProcess struct {
	*exec.Cmd
	agent *agentSession
	once  sync.Once
}

// Kill kills all of the agent's processes, so that none changes the checkout during the delivery.
func (p *agentProcess) Kill() {
	p.once.Do(func() {
		_ = p.Process.Signal(syscall.SIGKILL) // it may have exited
		p.agent.stopAutosaves()
		p.agent.node.killUser()
	})
}

func (a *agentSession) record(r session.Record) error {
	event := nodelink.Event{TurnID: r.TurnID, Record: r.Thread, Truncated: r.Truncated}
	err := a.node.reserve.retry(keepForDelivery, func() error { return a.execution.appendEvent(event, bytes.TrimSuffix(r.Line, []byte("\n"))) })
	if isDiskFull(err) {
		return fault.New(fault.SandboxDiskFull, "the sandbox's disk is full")
	}
	a.node.changed.notify()
	return err
}
