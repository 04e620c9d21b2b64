// Package session runs one session of the Agent Client Protocol (ACP, version 1) over the
// standard streams of an agent, and turns what the agent says into thread records.
//
// The agent is untrusted: its messages, its history and the memory it can occupy are bounded.
package session

import (
	"cmp"
	"context"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/paddock-dev/paddock/internal/workspaces/nodelink"
)

// Reasons of a result, besides those passed to [Session.End].
const (
	ReasonAgentFailed = "agent_failed"
	ReasonInterrupted = "interrupted"
)

// Process is a running agent.
type Process interface {
	// Wait returns when the agent has exited, with an error that describes a nonzero status.
	Wait() error
	// Kill kills the agent and its children. It is also called after Wait has returned.
	Kill()
}

// Record is one entry of a session's history.
type Record struct {
	TurnID string
	// Line is the whole record and a newline, for the history file.
	Line []byte
	// Thread is the record for the thread, of at most [nodelink.MaxRecord] bytes.
	Thread    string
	Truncated bool // Thread has only the fields at, seq and type
}

// Config describes a session.
type Config struct {
	SessionID string
	AgentRef  string
	Dir       string // the agent's working directory

	// Start starts the agent on these files, which the session closes.
	Start func(stdin, stdout, stderr *os.File) (Process, error)
	// Record stores a record. While it blocks, the agent's output is not read.
	// An error ends the session.
	Record func(Record) error
	// TurnEnded, if set, is called after the last record of a turn. more is true if another is queued.
	TurnEnded func(more bool)

	// SilenceTimeout fails a turn in which the agent sends nothing and awaits no model for this long.
	// Zero means no limit.
	SilenceTimeout time.Duration

	Limits Limits
}

// Limits bounds an agent. A zero field has its default.
type Limits struct {
	Start   time.Duration // for each of initialize and session/new
	Cancel  time.Duration // to end a turn after session/cancel
	Exit    time.Duration // to exit after stdin is closed
	Quiet   time.Duration // without more text, after which an unfinished line is recorded
	Message int           // bytes of one message
	History int           // bytes of all records
	Records int
}

func (l Limits) withDefaults() Limits {
	return Limits{
		Start:   cmp.Or(l.Start, 3*time.Minute),
		Cancel:  cmp.Or(l.Cancel, 10*time.Second),
		Exit:    cmp.Or(l.Exit, time.Second),
		Quiet:   cmp.Or(l.Quiet, 100*time.Millisecond),
		Message: cmp.Or(l.Message, 16<<20),
		History: cmp.Or(l.History, 128<<20),
		Records: cmp.Or(l.Records, 250_000),
	}
}

// Session is one conversation with an agent. Its methods are safe for concurrent use.
type Session struct {
	config      Config
	wake        chan struct{}
	activity    activity
	escapeSlash atomic.Bool
	earlier     string // see Recall
	mcp         []nodelink.MCPServer

	reporting sync.Mutex // guards history until Run takes it over
	history   *history

	mu     sync.Mutex
	queue  []nodelink.Turn
	ending string // why, once the session takes no more commands
}

// New returns a session that has not started.
func New(config Config) *Session {
	config.Limits = config.Limits.withDefaults()
	return &Session{config: config, wake: make(chan struct{}, 1), history: newHistory(config)}
}

// EscapeSlash puts a word before each prompt that begins with a slash, which the agent would take for
// one of its commands. The history has the prompt as the user wrote it.
func (s *Session) EscapeSlash() { s.escapeSlash.Store(true) }

// Recall adds a rendered [Transcript] to the first prompt, but not to its record. It follows the user's
// message, which so remains the first block. Recall must not be called once Run has been.
func (s *Session) Recall(transcript string) { s.earlier = transcript }

// Submit queues a turn. Turns run one at a time, in order. It reports false if the session is ending.
func (s *Session) Submit(turn nodelink.Turn) bool {
	return s.command(func() { s.queue = append(s.queue, turn) })
}

// End discards the queued turns, cancels the running one and ends the session with reason.
// It reports false if the session is already ending.
func (s *Session) End(reason string) bool {
	return s.command(func() { s.queue, s.ending = nil, cmp.Or(reason, ReasonInterrupted) })
}

func (s *Session) command(apply func()) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ending != "" {
		return false
	}
	apply()
	select {
	case s.wake <- struct{}{}:
	default:
	}
	return true
}

func (s *Session) endReason() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.ending
}

func (s *Session) hasQueued() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.queue) > 0
}

func (s *Session) nextTurn() (turn nodelink.Turn, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.queue) == 0 {
		return turn, false
	}
	turn, s.queue = s.queue[0], s.queue[1:]
	return turn, true
}

// Run starts the agent and returns when the session has ended and the agent has been killed.
// Canceling ctx ends the session as interrupted. Call Run once.
func (s *Session) Run(ctx context.Context) nodelink.Result {
	if reason := s.endReason(); reason != "" {
		return nodelink.Result{Reason: reason}
	}
	agent, err := startAgent(s.config)
	if err != nil {
		s.End(ReasonAgentFailed)
		return startFailure("start the agent: %v", err).result()
	}
	c := &conversation{Session: s, agent: agent}
	failed := c.run(ctx)
	s.End(ReasonAgentFailed)
	if failed == nil || failed.showOutput {
		agent.awaitExit(s.config.Limits.Exit)
	}
	status := agent.stop()
	if failed == nil {
		return nodelink.Result{Reason: s.endReason()}
	}
	if failed.showOutput {
		failed.addOutput(status, agent.stderr.String())
	}
	return failed.result()
}
