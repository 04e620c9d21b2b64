package lifecycle

import (
	"context"
	"fmt"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/backlog"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
)

// resumer is one call that needs a usable sandbox. Every resume and every wake-up runs as a resumer.
type resumer struct {
	svc     *Service
	id      sandbox.ID
	call    sandbox.Call
	timeout *int64                                 // If it is not nil, it replaces the sandbox's timeout.
	check   func(*store.Tx, sandbox.Sandbox) error // If it is not nil, it can refuse the call before a wake-up.
	work    func(sandbox.Sandbox) error            // It is called in StepUse, while the sandbox is on a host.

	sandbox.Progress
	row      sandbox.Sandbox
	failure  error // the error of the current Obstacle
	warnings []string
	release  func() // It allows idle pauses again.
	reserved bool   // A move has left a reservation on the new host.

	waitingSince time.Time // zero unless the previous step was a wait
	reportsDue   time.Time // when awaitReports gives up
	polls        *backoff.Backoff
	endLead      func()

	// Only wake-ups use these.
	deadline    time.Time
	delays      *backoff.Backoff
	room        *backlog.Room
	unqueued    bool // The queue cannot help this call, so it only backs off.
	stopWanting func()
}

// run takes the steps that sandbox.NextStep chooses, until one ends the call.
func (r *resumer) run(ctx context.Context) error {
	r.release = func() {}
	r.delays = backoff.New(50*time.Millisecond, 2*time.Second)
	defer r.end(ctx)
	err := r.read(ctx)
	r.Confirmed = r.row.State != sandbox.Running
	for err == nil {
		step := sandbox.NextStep(r.row, r.call, r.Progress)
		if step != sandbox.StepWait && step != sandbox.StepRetry {
			r.waitingSince = time.Time{}
		}
		switch step {
		case sandbox.StepDone:
			return nil
		case sandbox.StepRefuse:
			return r.refusal()
		case sandbox.StepFail:
			err = r.failure
		case sandbox.StepWait:
			err = r.wait(ctx)
		case sandbox.StepAuthorize:
			err = r.authorize(ctx)
		case sandbox.StepLead:
			err = r.lead(ctx)
		case sandbox.StepLocate:
			err = r.locate(ctx)
		case sandbox.StepQueue:
			err = r.queue(ctx)
		case sandbox.StepRepair:
			err = r.repair(ctx)
		case sandbox.StepDiscard:
			err = r.discard(ctx)
		case sandbox.StepMove:
			err = r.move(ctx)
		case sandbox.StepAwaitReports:
			err = r.awaitReports(ctx)
		case sandbox.StepStart:
			err = r.start(ctx)
		case sandbox.StepRetry:
			err = r.failure
			if r.sleep(ctx) == nil {
				err = r.finish(ctx)
			}
		case sandbox.StepConfirm:
			r.Confirmed = true
			var stopped bool
			if stopped, err = r.svc.noticeStop(ctx, r.row); stopped {
				err = r.read(ctx)
			}
		case sandbox.StepKeepAwake:
			err = r.keepAwake(ctx)
		case sandbox.StepUse:
			err = r.use(ctx)
		}
	}
	if r.Authorized {
		return fmt.Errorf("wake sandbox %s: %w", r.id, err)
	}
	return err
}

func (r *resumer) end(ctx context.Context) {
	r.yield()
	if !r.Authorized {
		return
	}
	r.stopWanting()
	if r.row.Lifecycle.Timeout > 0 {
		r.svc.recordActivity(context.WithoutCancel(ctx), r.id)
	}
}

func (r *resumer) read(ctx context.Context) error {
	s, err := r.svc.DB.Sandbox(ctx, r.id)
	if err == nil {
		r.see(s)
	}
	return err
}

// see replaces the row, and forgets what was true only of the earlier one.
func (r *resumer) see(s sandbox.Sandbox) {
	if !sameSituation(s, r.row) {
		r.Location = sandbox.Location{}
	}
	r.row = s
}

// sameSituation reports whether a step that was chosen for one row of a sandbox is also right for another.
func sameSituation(a, b sandbox.Sandbox) bool {
	return a.Lifecycle.Generation == b.Lifecycle.Generation && a.HostID == b.HostID && a.Phase() == b.Phase() &&
		a.WakesOnUse() == b.WakesOnUse() && a.Lifecycle.AutoResume == b.Lifecycle.AutoResume
}

func (r *resumer) meet(o sandbox.Obstacle, failure error) {
	r.Obstacle = o
	r.failure = failure
}

func (r *resumer) refusal() error {
	switch {
	case r.row.State != sandbox.Paused:
	case r.Obstacle == sandbox.RestoreFailed:
		return r.failure
	case r.call.Purpose == sandbox.ForTraffic && !r.row.WakesOnUse():
		return fault.New(fault.SandboxNotReady, "sandbox %s is paused and does not resume on traffic, because auto_resume is off", r.id)
	}
	return StateError(r.row)
}

// wait leaves the sandbox to another call or to a drain, and then reads it again.
func (r *resumer) wait(ctx context.Context) error {
	r.yield()
	r.meet(sandbox.NoObstacle, nil)
	if err := r.sleep(ctx); err != nil {
		return stillBusy(r.row, err)
	}
	return r.read(ctx)
}

// sleep waits a little longer each time. It returns an error once successive sleeps have lasted for TransitionTimeout.
func (r *resumer) sleep(ctx context.Context) error {
	if r.waitingSince.IsZero() {
		r.waitingSince = time.Now()
		r.polls = backoff.New(masterdb.MinPollInterval, maxTransitionPoll)
	}
	if time.Since(r.waitingSince) > r.svc.TransitionTimeout {
		return context.DeadlineExceeded
	}
	return r.polls.Wait(ctx)
}

// leadKey identifies the calls that share one leader. Only calls with the same patience do. A resume that does not wait
// for room must not wait behind a wake-up that does, and a wake-up must not wait behind a patient resume, which may
// take much longer.
type leadKey struct {
	id            sandbox.ID
	wake, patient bool
}

// lead makes this call the one that resumes the sandbox, or waits until the call that leads has finished. Concurrent
// calls thus take only one place in the queue, and none of them cancels another's move by trying the old host.
func (r *resumer) lead(ctx context.Context) error {
	key, done := leadKey{r.id, r.call.Wakes(r.row), r.call.Patient}, make(chan struct{})
	other, busy := r.svc.resuming.LoadOrStore(key, done)
	if !busy {
		r.Leads = true
		r.endLead = func() {
			r.svc.resuming.Delete(key)
			close(done)
		}
		return r.read(ctx) // Another call may have just finished.
	}
	var expired <-chan time.Time
	if r.call.Patient { // The leader has a deadline of its own, which may be later than this call's.
		expired = time.After(time.Until(r.deadline))
	}
	select {
	case <-expired:
		return backlog.Expired(fault.New(fault.NoCapacity, "another call is still waiting to resume it"))
	case <-other.(chan struct{}):
		return r.read(ctx)
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// yield gives up the room that was set aside for the call, and lets another call lead.
func (r *resumer) yield() {
	r.releaseRoom()
	if r.Leads {
		r.endLead()
	}
	r.Leads = false
}
