package cubelet

import (
	"log/slog"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/fsm"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
)

// state is the lifecycle state of a Runner.
type state string

const (
	starting    state = "starting"
	warmIdle    state = "waiting" // a warm sandbox that is ready to be claimed
	running     state = "running"
	pausing     state = "pausing"
	paused      state = "paused"
	resuming    state = "resuming"
	rollingBack state = "rolling_back"
	exited      state = "exited"
	stopping    state = "stopping"
)

type event string

const (
	onStarted     event = "started"
	onPooled      event = "pooled"
	onFoundPaused event = "found_paused"
	onPause       event = "pause"
	onSaved       event = "saved"
	onResume      event = "resume"
	onRollback    event = "rollback"
	onReverted    event = "reverted"
	onStartFailed event = "start_failed"
	onExit        event = "exit"
	onDelete      event = "delete"
)

// lifecycle has every change of a sandbox's state on its host. The runner of a new generation continues
// from the state of the one before.
var lifecycle = fsm.Must(fsm.Spec[state, event, fsm.None]{
	Name: "host_sandbox", Initial: starting, Final: []state{stopping},
	States: []state{starting, warmIdle, running, pausing, paused, resuming, rollingBack, exited, stopping},
	Rules: []fsm.Rule[state, event]{
		{On: onStarted, From: []state{starting, resuming, rollingBack}, To: running},
		{On: onPooled, From: []state{starting}, To: warmIdle, Why: "until a create takes over its runtime"},
		{On: onFoundPaused, From: []state{starting}, To: paused, Why: "recovery or a move"},
		{On: onPause, From: []state{running}, To: pausing},
		{On: onSaved, From: []state{pausing}, To: paused},
		{On: onResume, From: []state{paused}, To: resuming},
		{On: onRollback, From: []state{running, paused}, To: rollingBack},
		{On: onReverted, From: []state{pausing, rollingBack}, To: running, Why: "failed before its commit"},
		{On: onStartFailed, From: []state{resuming, rollingBack}, To: paused},
		{On: onExit, From: []state{starting, running}, To: exited},
		{On: onDelete, From: []state{starting, warmIdle, running, pausing, paused, resuming, rollingBack, exited}, To: stopping},
	},
})

// stepLocked is the only writer of s.state. A delete wins, so a stopping sandbox ignores all events.
func (s *Runner) stepLocked(on event) {
	next, err := lifecycle.Step(s.state, on, fsm.None{})
	if err == nil {
		s.state = next
		s.idleEventLocked(on)
	} else if !s.removingLocked() {
		s.env.log.Error("ignored an impossible change of a sandbox's state",
			slog.String("sandbox_id", s.id), slog.String("error", err.Error()))
	}
}

func (s *Runner) removingLocked() bool { return s.state == stopping }

// update runs change, which may write the guarded fields of s.
func (s *Runner) update(change func()) {
	s.ledger.Lock()
	defer s.ledger.Unlock()
	change()
}

// entryUnlessRemoving returns the journal entry of s, which must not be written if ok is false.
func (s *Runner) entryUnlessRemoving() (e journal.Entry, ok bool) {
	e, current, _ := s.observe()
	return e, current != stopping
}

// observe returns the entry and state of s, and whether s is being removed or has a newer generation.
func (s *Runner) observe() (e journal.Entry, current state, replaced bool) {
	s.ledger.Lock()
	defer s.ledger.Unlock()
	return s.entry(), s.state, s.removingLocked() || s.next != nil
}

// updateStatus journals a change to the status of s and then applies it in memory. It returns
// errDeleted if s is being removed.
func (s *Runner) updateStatus(change func(*journal.Status)) error {
	e, ok := s.entryUnlessRemoving()
	if !ok {
		return errDeleted
	}
	change(&e.Status)
	if err := s.env.journal.Put(e); err != nil {
		return fault.Wrap(fault.DataDirUnusable, err, "journal of sandbox %s", s.id)
	}
	s.ledger.Lock()
	defer s.ledger.Unlock()
	s.status = e.Status
	return nil
}

func (s *Runner) register(found event) {
	s.ledger.Lock()
	defer s.ledger.Unlock()
	s.idle.notBefore = time.Now().Add(restartGrace)
	s.stepLocked(found)
	s.ledger.sandboxes[s.id] = s
	s.env.metrics.sandboxes.Set(float64(len(s.ledger.sandboxes)))
}

// pausedAndReleased reports whether s is paused and has only its saved state.
func (s *Runner) pausedAndReleased() bool {
	s.ledger.Lock()
	defer s.ledger.Unlock()
	return s.state == paused && !s.reserved
}
