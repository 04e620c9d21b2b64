package workspace

import (
	"encoding/json"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/fsm"
)

// ThreadState is the state of a run's thread.
type ThreadState string

// ThreadEvent triggers a transition of Threads.
type ThreadEvent string

// The states and events of Threads.
const (
	ThreadPending ThreadState = "pending"
	ThreadActive  ThreadState = "active"
	ThreadIdle    ThreadState = "idle"
	ThreadEnding  ThreadState = "ending"
	ThreadEnded   ThreadState = "ended"

	OnThreadActivity     ThreadEvent = "spoke"
	OnThreadTurnEnded    ThreadEvent = "turn_ended"
	OnThreadEndRequested ThreadEvent = "end_asked"
	OnThreadClosed       ThreadEvent = "closed"
)

// Threads is the state machine of the conversation between a user and an agent.
var Threads = fsm.Must(fsm.Spec[ThreadState, ThreadEvent, fsm.None]{
	Name:    "thread",
	Initial: ThreadPending,
	States:  []ThreadState{ThreadPending, ThreadActive, ThreadIdle, ThreadEnding, ThreadEnded},
	Final:   []ThreadState{ThreadEnded},
	Rules: []fsm.Rule[ThreadState, ThreadEvent]{
		{On: OnThreadActivity, From: []ThreadState{ThreadPending, ThreadActive, ThreadIdle}, To: ThreadActive},
		{On: OnThreadTurnEnded, From: []ThreadState{ThreadPending, ThreadActive, ThreadIdle}, To: ThreadIdle, Why: "no turn is queued"},
		{On: OnThreadEndRequested, From: []ThreadState{ThreadPending, ThreadActive, ThreadIdle}, To: ThreadEnding},
		{On: OnThreadClosed, From: []ThreadState{ThreadPending, ThreadActive, ThreadIdle, ThreadEnding}, To: ThreadEnded},
	},
})

// Thread limits.
const (
	MaxBatch  = 64        // events per batch
	MaxRecord = 256 << 10 // bytes of one event's record
	MaxTurnID = maxText   // bytes of an event's turn ID
	MaxTurn   = 100_000   // characters of a user's turn

	maxBlocks = 64  // text blocks per user turn
	maxQueued = 100 // turns that the agent has not started
)

// Thread is the state of a run's conversation. Its entries are stored separately.
type Thread struct {
	State     ThreadState
	Since     time.Time // when State last changed
	Length    int64     // the Seq of its last entry
	Commands  int64     // the Ordinal of its last command
	FirstTurn TurnID
	Echoed    TurnID   // last queued turn that the agent started
	Queued    []TurnID // turns that the agent has not started

	StopReason     string `json:",omitempty"` // ACP stop reason of the last finished turn
	RequestsBefore int64  `json:",omitempty"` // the run's model requests when the last turn was submitted
}

// Turn is one message of a user, in blocks of text.
type Turn struct {
	ID      TurnID
	Content []string `json:",omitempty"`
}

// Source identifies the author of an entry.
type Source string

// TurnStatus is the delivery status of a user's turn.
type TurnStatus string

// Entry sources, turn statuses, and the entry kinds that do not come from a Node record's type.
const (
	FromSystem Source = "system"
	FromUser   Source = "user"
	FromNode   Source = "node"

	TurnQueued    TurnStatus = "queued"
	TurnDelivered TurnStatus = "delivered"
	TurnDiscarded TurnStatus = "discarded"

	KindMessage = "message"
	KindOpaque  = "opaque" // an unrecognized record, which may not be JSON
)

// Entry is one line of a thread. It never changes.
type Entry struct {
	Run       RunID
	Seq       int64 // from 1, without gaps
	Source    Source
	Kind      string
	Turn      TurnID
	Content   []string // set for a message
	Record    []byte   // a Node's record, verbatim
	Truncated bool
	Created   time.Time
}

// Status returns the delivery status of a user's entry, and "" for any other entry.
func (t Thread) Status(e *Entry) TurnStatus {
	switch {
	case e.Source != FromUser:
		return ""
	case !slices.Contains(t.Queued, e.Turn):
		return TurnDelivered
	case t.State == ThreadEnded:
		return TurnDiscarded
	}
	return TurnQueued
}

// CommandState is the state of a session command.
type CommandState string

// CommandEvent triggers a transition of Commands.
type CommandEvent string

// The states and events of Commands.
const (
	CommandQueued    CommandState = "queued"
	CommandDelivered CommandState = "delivered"

	OnCommandDelivered CommandEvent = "delivered"
)

// Commands is the state machine of a command. A command is offered until its delivery is recorded or its
// session ends.
var Commands = fsm.Must(fsm.Spec[CommandState, CommandEvent, fsm.None]{
	Name:    "thread_command",
	Initial: CommandQueued,
	States:  []CommandState{CommandQueued, CommandDelivered},
	Final:   []CommandState{CommandDelivered},
	Rules: []fsm.Rule[CommandState, CommandEvent]{
		{On: OnCommandDelivered, From: []CommandState{CommandQueued}, To: CommandDelivered},
	},
})

// Command is a turn for a session, or the request to end it.
type Command struct {
	ID        CommandID
	Run       RunID
	Workspace ID
	Ordinal   int64
	State     CommandState
	Turn      *Turn
	End       Reason // set if Turn is nil
	Created   time.Time
}

// SessionEvent is a session record with the sequence number that its Node assigned.
type SessionEvent struct {
	Sequence  uint64
	Turn      TurnID
	Record    []byte
	Truncated bool
}

func (t Thread) open() bool { return t.State != ThreadEnding && t.State != ThreadEnded }

func (a *Aggregate) transitionThread(on ThreadEvent) {
	t := &a.Run.Thread
	prev := t.State
	if transition(a.Change, Threads, a.Run.ID, &t.State, on); t.State != prev {
		t.Since = a.Now
	}
}

func (a *Aggregate) endThread() {
	if a.Run.Thread.State != ThreadEnded {
		a.transitionThread(OnThreadClosed)
	}
}

func (a *Aggregate) appendEntry(e Entry) *Entry {
	a.Run.Thread.Length++
	e.Run, e.Seq, e.Created = a.Run.ID, a.Run.Thread.Length, a.Now
	return add(a.Change, &e)
}

func (a *Aggregate) queueCommand(turn *Turn, end Reason) {
	r := a.Run
	r.Thread.Commands++
	add(a.Change, &Command{
		ID: CommandID(a.NewID()), Run: r.ID, Workspace: a.W.ID, Ordinal: r.Thread.Commands, State: Commands.Initial(), Turn: turn, End: end, Created: a.Now,
	})
	var mark int64
	if r.AcceptsCommands() { // otherwise DispatchWork signals with this ordinal later
		mark = r.Thread.Commands
	}
	a.Signal(ThreadCommandAvailable, string(r.ID), mark)
}

func checkContent(blocks []string) error {
	all := strings.Join(blocks, "")
	if len(blocks) > maxBlocks || slices.Contains(blocks, "") || all == "" || !utf8.ValidString(all) || utf8.RuneCountInString(all) > MaxTurn {
		return fault.New(fault.InvalidCommand, "a message must have 1 to %d non-empty text blocks and at most %d characters", maxBlocks, MaxTurn)
	}
	return nil
}

// Submit queues a user's turn for the session.
func (a *Aggregate) Submit(content []string) (*Entry, error) {
	t := &a.Run.Thread
	switch err := checkContent(content); {
	case err != nil:
		return nil, err
	case !t.open():
		return nil, fault.New(fault.ExecutionClosed, "the thread of run %s is %s", a.Run.ID, t.State)
	case len(t.Queued) >= maxQueued:
		return nil, fault.New(fault.LimitReached, "run %s has %d queued turns", a.Run.ID, len(t.Queued))
	case t.State == ThreadIdle:
		a.transitionThread(OnThreadActivity)
	}
	turn := &Turn{ID: TurnID(a.NewID()), Content: content}
	t.Queued, t.RequestsBefore = append(t.Queued, turn.ID), a.Run.Usage.Requests
	a.queueCommand(turn, "")
	return a.appendEntry(Entry{Source: FromUser, Kind: KindMessage, Turn: turn.ID, Content: content}), nil
}

// EndThread requests the end of the session, unless it is already ending or has ended.
func (a *Aggregate) EndThread(reason Reason) {
	if a.Run.Thread.open() {
		a.transitionThread(OnThreadEndRequested)
		a.queueCommand(nil, reason)
	}
}

// MarkDelivered records that the run's session received c.
func (a *Aggregate) MarkDelivered(c *Command, to ExecutionID) error {
	if to == "" || to != a.Run.Session {
		return fault.New(fault.DispatchConflict, "execution %.64q is not the session of run %s", to, c.Run)
	}
	if c.State == CommandQueued {
		transition(a.Change, Commands, c.ID, &c.State, OnCommandDelivered)
	}
	return nil
}

// CheckBatch validates only a batch's sizes and sequence numbers. It never rejects a record's content,
// because the Node would resend that record forever and block all later ones.
func CheckBatch(events []SessionEvent) error {
	if len(events) == 0 || len(events) > MaxBatch {
		return fault.New(fault.InvalidEvent, "batch of %d events", len(events))
	}
	for i, v := range events {
		if v.Sequence == 0 || len(v.Record) > MaxRecord || len(v.Turn) > MaxTurnID {
			return fault.New(fault.InvalidEvent, "invalid event with sequence %d, a record of %d bytes and a turn ID of %d bytes", v.Sequence, len(v.Record), len(v.Turn))
		}
		if i > 0 && v.Sequence != events[i-1].Sequence+1 {
			return fault.New(fault.ReceiptConflict, "event %d follows %d in the batch", v.Sequence, events[i-1].Sequence)
		}
	}
	return nil
}

// TakeOverRecord records one event of session e and appends it to the thread. A replayed event must match
// its receipt, stored, and changes nothing.
func (a *Aggregate) TakeOverRecord(e *Execution, v SessionEvent, stored *Receipt) error {
	receipt := Receipt{Execution: e.ID, Sequence: v.Sequence, Bytes: v.Record, Turn: v.Turn, Truncated: v.Truncated}
	switch err := e.checkSession(); {
	case err != nil:
		return err
	case v.Sequence <= e.Sequence:
		return receipt.checkReplay(stored)
	case e.State != ExecutionPending:
		return fault.New(fault.ResultConflict, "execution %q is %s", e.ID, e.State)
	}
	if err := e.receive(a.Change, receipt); err != nil {
		return err
	}
	a.applyRecord(v)
	return nil
}

func (a *Aggregate) applyRecord(v SessionEvent) {
	t := &a.Run.Thread
	kind, echo := classify(v.Record)
	// turnEnded also dequeues the turn. Otherwise a truncated echo would leave it queued forever.
	if at := slices.Index(t.Queued, v.Turn); at >= 0 && (echo || kind == "turnEnded") {
		t.Queued, t.Echoed = slices.Delete(t.Queued, at, at+1), v.Turn
	}
	if echo && v.Turn != "" && (v.Turn == t.FirstTurn || v.Turn == t.Echoed) {
		return // the thread already contains the original message
	}
	a.appendEntry(Entry{Source: FromNode, Kind: kind, Turn: v.Turn, Record: v.Record, Truncated: v.Truncated})
	if a.Run.State == RunStarting {
		a.transitionRun(OnRunFirstRecord)
	}
	if kind == "turnEnded" {
		t.recordStopReason(v.Record)
	}
	switch {
	case !t.open():
	case kind == "turnEnded" && len(t.Queued) == 0:
		a.transitionThread(OnThreadTurnEnded)
		if !a.Run.KeepsOpen() {
			a.EndThread(UserEnded)
		}
	case kind == "update" || t.State == ThreadPending: // bookkeeping does not wake an idle thread
		a.transitionThread(OnThreadActivity)
	}
}

var recordTypes = []string{"meta", "update", "turnEnded", "agentSwitched", "handoffDelivered", "gap"}

// classify returns a record's type, and whether it echoes a user's message.
func classify(record []byte) (kind string, echo bool) {
	var r struct {
		Type   string `json:"type"`
		Update struct {
			SessionUpdate string `json:"sessionUpdate"`
		} `json:"update"`
	}
	if json.Unmarshal(record, &r) != nil || !slices.Contains(recordTypes, r.Type) {
		return KindOpaque, false
	}
	return r.Type, r.Type == "update" && r.Update.SessionUpdate == "user_message_chunk"
}
