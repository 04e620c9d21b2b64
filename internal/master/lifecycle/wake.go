package lifecycle

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/backlog"
	"github.com/paddock-dev/paddock/internal/master/quota"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/platform/periodic"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/sandboxes/room"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/sandboxes/scheduler"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
	"github.com/paddock-dev/paddock/internal/tenant"
)

// wakePoll is how often a wake-up that waits for room checks whether it is still needed.
const wakePoll = 500 * time.Millisecond

// reportDelay is how long the resume of an evicted sandbox keeps looking for a host. Unlike other resumes, it depends
// on the hosts' last reports. Those can make a host look full for a moment: they lack the latest pauses, and a sandbox
// that has just started counts both in them and in its reservation.
const reportDelay = 5 * time.Second

var errWakeOutdated = errors.New("the sandbox was woken, paused, moved or deleted meanwhile")

// authorize checks a wake-up before it waits or changes anything, and then keeps the sandbox from expiring.
func (r *resumer) authorize(ctx context.Context) error {
	var endangered bool
	err := r.svc.DB.ViewShared(store.WillRead(ctx, r.row.HostID), func(tx *store.Tx) error {
		endangered = r.row.Overdue(tx.Now.Add(sandbox.WantedFor))
		if err := r.checkAccess(ctx, tx, r.row); err != nil || r.check == nil {
			return err
		}
		return r.check(tx, r.row)
	})
	// The new timeout applies at once, as for a running sandbox, even if the caller stops waiting.
	if err == nil && r.timeout != nil && r.row.Idle() {
		_, err = r.svc.extendTimeout(ctx, r.id, *r.timeout)
	}
	if err == nil && endangered {
		err = r.svc.want(ctx, r.id)
	}
	if err != nil {
		return err
	}
	r.Authorized = true
	if !r.call.Patient {
		r.deadline = time.Now().Add(r.row.WakeLimit(r.svc.TransitionTimeout))
	}
	r.stopWanting = periodic.Start(ctx, wakePoll, func(ctx context.Context) {
		_ = r.svc.want(ctx, r.id) // The next poll retries after a failure.
	})
	return nil
}

// want marks an idle sandbox as wanted, so that no master expires it while its wake-up waits. It writes only when that
// mark needs to be renewed.
func (svc *Service) want(ctx context.Context, id sandbox.ID) error {
	var s sandbox.Sandbox
	isDue := func(tx *store.Tx) (_ bool, err error) {
		s, err = sandboxdb.GetSandbox(ctx, tx, id)
		renew := !s.Wanted(tx.Now.Add(sandbox.WantedFor*2/3)) || s.Overdue(tx.Now.Add(3*wakePoll)) && !s.Options.HasDeadline()
		return err == nil && s.Idle() && !s.ExpiresAt.IsZero() && renew, err
	}
	if due, err := store.ReadShared(store.WillRead(ctx, id), svc.DB, isDue); !due {
		return err
	}
	return svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		if due, err := isDue(tx); !due {
			return err
		}
		s.Want(tx.Now)
		if _, err := sandboxdb.SetMarks(ctx, tx, s); err != nil {
			return err
		}
		return sandboxdb.ExtendExpiry(ctx, tx, id, tx.Now) // The wait is a use, so a caller that gives up can try again.
	})
}

// queue waits until it is the wake-up's turn among the creates that wait.
func (r *resumer) queue(ctx context.Context) error {
	r.releaseRoom()
	switch {
	case r.Obstacle == sandbox.NoObstacle:
	case r.Obstacle == sandbox.QuotaIsFull && r.unqueued:
		return r.failure // The sandbox would not fit its tenant's quota even if that were unused.
	case time.Now().After(r.deadline):
		return backlog.Expired(r.failure)
	case r.room != nil:
		r.room.Lose(r.failure, r.delays.Next())
	case r.unqueued && r.delays.Wait(ctx) != nil:
		return r.failure
	}
	room, err := r.svc.awaitRoom(ctx, r.row, r.call, r.deadline, r.room)
	mayTry := err == nil || errors.Is(err, backlog.ErrNotTried)
	if !mayTry && !errors.Is(err, errWakeOutdated) {
		return err
	}
	r.Known = false // During the wait, its copy may have become current, or its host may have gone.
	r.room = room
	r.HasRoom = mayTry
	r.unqueued = err == nil && room == nil
	r.Moves = 0
	r.NoTarget = false
	r.meet(sandbox.NoObstacle, nil)
	return r.read(ctx)
}

// releaseRoom frees what the queue or a move has set aside. r.room still marks the call's place in the queue.
func (r *resumer) releaseRoom() {
	if r.HasRoom {
		r.room.Release()
	}
	if r.reserved {
		r.svc.ReleaseReservation(r.id)
	}
	r.HasRoom = false
	r.reserved = false
}

// awaitRoom waits in the queue until there is room for a wake-up. It stops early if the sandbox no longer needs one, or
// if the master shuts down.
func (svc *Service) awaitRoom(
	ctx context.Context, s sandbox.Sandbox, call sandbox.Call, deadline time.Time, lost *backlog.Room,
) (*backlog.Room, error) {
	serving, stop := serve.UntilShutdown(ctx)
	defer stop()
	needed, cancel := context.WithCancelCause(serving)
	defer cancel(nil)
	defer periodic.Start(needed, wakePoll, func(ctx context.Context) {
		if now, err := svc.DB.Sandbox(ctx, s.ID); err == nil && (!now.WakesOnUse() && !call.Wakes(now) || now.HostID != s.HostID) {
			cancel(errWakeOutdated)
		}
	})()
	request, err := svc.wakeRequest(ctx, s, call)
	if err != nil {
		return nil, err
	}
	room, err := svc.Backlog.Wait(needed, request, deadline, lost)
	if err != nil && serving.Err() != nil && ctx.Err() == nil {
		err = fault.New(fault.ServerStopping, "the master stopped while the sandbox waited for room")
	}
	return room, err
}

// wakeRequest returns what a wake-up waits for. It takes turns in the same queue as the sandbox's create did.
func (svc *Service) wakeRequest(ctx context.Context, s sandbox.Sandbox, call sandbox.Call) (backlog.Request, error) {
	need, err := svc.resumeNeeds(ctx, s, call)
	r := backlog.Request{Owner: s.Tenant, Sandboxes: []backlog.Sandbox{{Request: need}}, Wake: true}
	if s.Tenant != tenant.OperatorOwner {
		r.Queue = svc.DB.TenantNamer(ctx)(s.Tenant)
		r.Quota = quota.ForResume(s.Resources)
		return r, err
	}
	r.Queue = cmp.Or(s.Metadata[spec.LabelCaller], s.Options.Namespace, "default")
	return r, err
}

// resumeNeeds returns what a resume needs of the sandbox's host, or of any if it has none.
func (svc *Service) resumeNeeds(ctx context.Context, s sandbox.Sandbox, call sandbox.Call) (scheduler.Request, error) {
	if s.Detached() {
		need, err := svc.Moves.Request(ctx, s.Object(), moveOptions(call))
		need.Exclude = nil // If a host has received the sandbox since, that host must not be excluded.
		return need, err
	}
	view, _, err := svc.Fleet.View(ctx)
	if err != nil {
		return scheduler.Request{}, err
	}
	need := scheduler.Request{
		Sandbox: s.ID, Template: s.TemplateID, Labels: s.Metadata, Resources: s.Resources, Direct: s.HostID, Wake: true,
	}
	if s.Resources.GPUs > 0 {
		need.Driver = s.Lifecycle.Driver // The host's default may be unable to use cards.
	}
	f, _ := view.Host(s.HostID)
	need.Resources.DiskBytes = room.OfferOf(&f).ToResume(s.Resources.DiskBytes, s.Lifecycle.SavedBytes)
	need.SavedOnHost = s.Lifecycle.SavedBytes
	return need, nil
}

// awaitReports lets the resume of an evicted sandbox look for a host again, until reportDelay has passed.
func (r *resumer) awaitReports(ctx context.Context) error {
	r.releaseRoom()
	if r.reportsDue.IsZero() {
		r.reportsDue = time.Now().Add(reportDelay)
	}
	if time.Now().After(r.reportsDue) || r.delays.Wait(ctx) != nil {
		r.ReportsAwaited = true
		return nil //nolint:nilerr // The next step fails the call with the lack of room.
	}
	r.Known = false
	r.Moves = 0
	r.NoTarget = false
	r.meet(sandbox.NoObstacle, nil)
	return r.read(ctx)
}
