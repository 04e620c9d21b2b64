package sandbox_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

// walk returns the steps of a call until it ends or must wait. Each start meets the obstacle.
func walk(s sandbox.Sandbox, c sandbox.Call, durable bool, obstacle sandbox.Obstacle) (steps []sandbox.Step) {
	var p sandbox.Progress
	for len(steps) < 50 {
		step := sandbox.NextStep(s, c, p)
		switch steps = append(steps, step); step {
		case sandbox.StepAuthorize:
			p.Authorized = true
		case sandbox.StepLead:
			p.Leads = true
		case sandbox.StepLocate:
			p.Location = sandbox.Location{Known: true, Stranded: s.Detached(), Durable: durable}
		case sandbox.StepQueue:
			if p.HasRoom = true; p.Obstacle != sandbox.NoObstacle {
				return steps
			}
		case sandbox.StepRepair:
			p.Verified = true
		case sandbox.StepAwaitReports:
			p.ReportsAwaited = true
		case sandbox.StepDiscard:
			p.Discarded, p.Stranded, p.Obstacle = true, true, sandbox.NoObstacle
		case sandbox.StepMove:
			p.Moves, p.Stranded, p.Obstacle = p.Moves+1, false, sandbox.NoObstacle
		case sandbox.StepStart:
			if p.Obstacle = obstacle; obstacle == sandbox.NoObstacle {
				s.State, p.Confirmed = sandbox.Running, true
			}
		case sandbox.StepConfirm:
			p.Confirmed = true
		default:
			return steps
		}
	}
	return steps
}

func TestEveryCallInEveryPhase(t *testing.T) {
	for _, s := range everyRow() {
		for purpose := range sandbox.ForDrain + 1 {
			for i, obstacle := range slices.Repeat([]sandbox.Obstacle{sandbox.NoObstacle, sandbox.HostIsFull, sandbox.QuotaIsFull, sandbox.RestoreFailed}, 2) {
				c, durable := sandbox.Call{Purpose: purpose}, i >= 4
				steps := walk(s, c, durable, obstacle)
				has := func(step sandbox.Step) bool { return slices.Contains(steps, step) }
				acts, requested := has(sandbox.StepStart) || has(sandbox.StepMove), s.Lifecycle.Pending.PausedBy == sandbox.CauseRequest && !s.Idle()
				for broken, found := range map[string]bool{
					"does not end":                         len(steps) == 50,
					"acts on a sandbox that is not paused": acts && s.State != sandbox.Paused,
					"interrupts a drain":                   acts && s.Moving() && purpose != sandbox.ForDrain,
					"wakes what it need not":               acts && purpose == sandbox.ForState,
					"ends a requested pause":               acts && requested && (purpose == sandbox.ForUse || purpose == sandbox.ForChange),
					"waits before it is authorized":        has(sandbox.StepQueue) && steps[0] != sandbox.StepAuthorize,
					"discards the only copy":               has(sandbox.StepDiscard) && !durable,
					"refuses to wake an idle sandbox":      s.Idle() && purpose != sandbox.ForDrain && has(sandbox.StepRefuse),
				} {
					if found {
						t.Fatalf("%+v in phase %s %s: %v", c, s.Phase(), broken, steps)
					}
				}
			}
		}
	}
}

func TestStepsOfAWakeUp(t *testing.T) {
	idle, damaged := sandbox.Transition{Idle: true}, sandbox.Transition{Cause: sandbox.CauseIdle, PausedBy: sandbox.CauseIdle, Loss: sandbox.LossDamage}
	for _, tc := range []struct {
		marks    sandbox.Transition
		durable  bool
		obstacle sandbox.Obstacle
		want     string
	}{
		{idle, false, sandbox.NoObstacle, "queue start done"},
		{idle, false, sandbox.HostIsFull, "queue start queue"},
		{idle, true, sandbox.HostIsFull, "start move start move start move start queue"},
		{idle, true, sandbox.QuotaIsFull, "start queue"},
		{damaged, false, sandbox.RestoreFailed, "repair refuse"},
		{damaged, true, sandbox.RestoreFailed, "repair start discard move start fail"},
	} {
		s := sandbox.Sandbox{State: sandbox.Paused, HostID: "a", Lifecycle: sandbox.Lifecycle{Pending: tc.marks}}
		if got := fmt.Sprint(walk(s, sandbox.Call{Purpose: sandbox.ForUse}, tc.durable, tc.obstacle)); got != "[authorize lead locate "+tc.want+"]" {
			t.Errorf("%+v: got %s", tc, got)
		}
	}
}

func TestStepsOfACallThatNeedsSavedStateOnAHost(t *testing.T) {
	call := sandbox.Call{Purpose: sandbox.ForState, NeedsHost: true}
	for _, tc := range []struct {
		on   host.ID
		want string
	}{
		{"a", "[use]"},
		{"", "[move move move refuse]"}, // It is evicted again after each move.
	} {
		s := sandbox.Sandbox{State: sandbox.Paused, HostID: tc.on, Lifecycle: sandbox.Lifecycle{Pending: sandbox.Transition{Idle: true}}}
		if got := fmt.Sprint(walk(s, call, true, sandbox.NoObstacle)); got != tc.want {
			t.Errorf("on host %q: got %s, want %s", tc.on, got, tc.want)
		}
	}
}
