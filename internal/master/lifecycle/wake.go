package lifecycle

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/backlog"
	"github.com/paddock-dev/paddock/internal/master/quota"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/platform/periodic"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/sandboxes/scheduler"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/durabledb"
	"github.com/paddock-dev/paddock/internal/tenant"
)

// wakePoll is how often a wake-up that waits for room checks whether it is still needed.
const wakePoll = 500 * time.Millisecond

var errWakeOutdated = errors.New("the sandbox was woken, paused, moved or deleted meanwhile")

// awaken returns a sandbox's row once it is not idle.
func (svc *Service) awaken(ctx context.Context, id sandbox.ID) (sandbox.Sandbox, error) {
	s, err := svc.DB.Sandbox(ctx, id)
	if err != nil || !s.Idle() {
		return s, err
	}
	defer svc.KeepAlive(ctx, s)()
	for deadline := time.Now().Add(svc.TransitionTimeout); ; {
		bounded, cancel := context.WithTimeout(ctx, svc.TransitionTimeout)
		s, err = svc.awaitWhile(bounded, id, func(s sandbox.Sandbox) bool { return s.Idle() && (!s.Asleep() || s.Moving()) })
		if cancel(); err != nil || !s.Idle() {
			return s, err
		}
		// Concurrent calls share one place in the queue.
		done := make(chan struct{})
		if other, busy := svc.waking.LoadOrStore(id, done); busy {
			select {
			case <-other.(chan struct{}): // the map has no other type
				continue
			case <-ctx.Done():
				return s, context.Cause(ctx)
			}
		}
		err = svc.wakeWhenRoom(ctx, s, deadline)
		if errors.Is(err, fault.ResumeFailed) {
			err = cmp.Or(svc.endIdleIfDamaged(ctx, id), err)
		}
		svc.waking.Delete(id)
		close(done)
		if err != nil && !errors.Is(err, errWakeOutdated) {
			return s, fmt.Errorf("wake idle sandbox %s: %w", id, err)
		}
	}
}

// wakeWhenRoom resumes an idle sandbox when it is its turn among the creates that wait.
func (svc *Service) wakeWhenRoom(ctx context.Context, s sandbox.Sandbox, deadline time.Time) error {
	attempt := func() (full bool, _ error) {
		now, _, err := svc.resumeOrMove(ctx, client.ResumeRequest{SandboxID: string(s.ID), Reason: roleapi.ReasonTraffic})
		// The host may still be releasing it, or the outbox may have met the full host first.
		return errors.Is(err, fault.InsufficientCapacity) || errors.Is(err, fault.SandboxNotReady) && now.Asleep(), err
	}
	stored, err := store.Read(ctx, svc.DB, func(tx *store.Tx) (sandbox.Copy, error) { return durabledb.Get(ctx, tx, s.ID) })
	if err != nil {
		return err
	}
	if stored.Durable() { // another host may take it
		if full, err := attempt(); !full && !errors.Is(err, fault.QuotaExceeded) {
			return err
		}
	}
	var room *backlog.Room
	for delays := backoff.New(50*time.Millisecond, 2*time.Second); ; {
		if room, err = svc.awaitRoom(ctx, s, deadline, room); err != nil {
			return err
		}
		full, err := attempt()
		room.Release()
		switch {
		case !full && (room == nil || !errors.Is(err, fault.QuotaExceeded)):
			return err
		case time.Now().After(deadline):
			return backlog.Expired(err)
		case room != nil:
			room.Lose(err, delays.Next())
		case delays.Wait(ctx) != nil:
			return err
		}
	}
}

// awaitRoom is Backlog.Wait for a wake-up.
func (svc *Service) awaitRoom(ctx context.Context, s sandbox.Sandbox, deadline time.Time, lost *backlog.Room) (*backlog.Room, error) {
	serving, stop := serve.UntilShutdown(ctx)
	defer stop()
	needed, cancel := context.WithCancelCause(serving)
	defer cancel(nil)
	defer periodic.Start(needed, wakePoll, func(ctx context.Context) {
		if now, err := svc.DB.Sandbox(ctx, s.ID); err == nil && (!now.Idle() || now.HostID != s.HostID) {
			cancel(errWakeOutdated)
		}
	})()
	room, err := svc.Backlog.Wait(needed, svc.wakeRequest(ctx, s), deadline, lost)
	if err != nil && serving.Err() != nil && ctx.Err() == nil {
		err = fault.New(fault.ServerStopping, "the master stopped while the sandbox waited for room")
	}
	return room, err
}

// wakeRequest returns what a wake-up waits for, in the same line as the sandbox's create.
func (svc *Service) wakeRequest(ctx context.Context, s sandbox.Sandbox) backlog.Request {
	need := scheduler.Request{Sandbox: s.ID, Template: s.TemplateID, Labels: s.Metadata, Resources: s.Resources, Direct: s.HostID}
	need.Resources.DiskBytes = 0 // it has kept its disk
	r := backlog.Request{Owner: s.Tenant, Sandboxes: []backlog.Sandbox{{Request: need}}, Wake: true}
	if s.Tenant != tenant.OperatorOwner {
		r.Queue, r.Quota = svc.DB.TenantNamer(ctx)(s.Tenant), quota.ForResume(s.Resources)
		return r
	}
	var created client.SandboxCreateRequest
	_ = json.Unmarshal(s.Request, &created) // without a namespace, it takes the default's turns
	r.Queue = cmp.Or(s.Metadata[spec.LabelCaller], created.Namespace, "default")
	return r
}
