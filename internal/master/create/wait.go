package create

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/backlog"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/platform/apicall"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/platform/telemetry"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
	"github.com/paddock-dev/paddock/internal/tenant"
)

// waitable is a single create or a batch that may wait for room.
type waitable struct {
	queue, requestID string
	readOnly         []string // the volumes whose latest state it mounts read-only
	wait, waited     time.Duration
	bestEffort       bool
	needsCounted     bool // Its needs have been counted against the master's memory.
	images           []spec.Image
	plan             func(context.Context) ([]*plan, error) // It stores nothing.
	create           func(context.Context, *backlog.Room) error
}

// read takes the wait out of a request, so that it is neither stored nor compared with a repeated request's.
func (w *waitable) read(r *http.Request, req *client.SandboxCreateRequest) (err error) {
	if req.Wait < 0 || req.Wait > client.MaxWait {
		return fault.New(fault.InvalidInput, "wait %d: must be 0 to %d seconds", req.Wait, client.MaxWait)
	}
	w.wait = time.Duration(req.Wait) * time.Second
	req.Wait = 0
	w.readVolumes(*req)
	w.queue, err = queueOf(r, req)
	return cmp.Or(err, w.takeImage(req))
}

// createWhenRoom runs a create as soon as it fits. Another master, or a create that does not wait, may take the
// room first; it then waits again.
func (svc *Service) createWhenRoom(r *http.Request, w *waitable) error {
	ctx := r.Context()
	attempt := func(room *backlog.Room) error {
		return svc.withVersions(ctx, w.readOnly, func() error {
			return svc.explainRevoked(ctx, w.requestID, svc.awaitingHosts(ctx, func() error { return w.create(ctx, room) }))
		})
	}
	if w.wait == 0 {
		return attempt(nil)
	}
	deadline := time.Now().Add(w.wait - apicall.Elapsed(r.Header))
	if repeated, err := svc.isRepeated(ctx, w.requestID); err != nil {
		return err
	} else if repeated { // A repeated request does not wait, because its own sandbox may be what fills the host.
		if err := attempt(nil); !lacksRoom(err) {
			return err
		}
	}
	// This upload comes first, so that no room is set aside while it runs.
	if err := svc.storeVersions(ctx, w.readOnly); err != nil {
		return err
	}
	var room *backlog.Room
	for delays := backoff.New(50*time.Millisecond, 5*time.Second); ; {
		var err error
		if room, err = svc.awaitRoom(ctx, w, deadline, room); err != nil {
			return err
		}
		caller, err := svc.Authorize(r, httpapi.Write) // The caller's quota and grants may have changed during the wait.
		if err == nil {
			ctx = auth.WithPrincipal(r.Context(), caller)
			err = attempt(room)
		}
		room.Release()
		switch {
		case !lacksRoom(err):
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

func lacksRoom(err error) bool {
	return errors.Is(err, fault.NoCapacity) || errors.Is(err, fault.QuotaExceeded) ||
		errors.Is(err, fault.QueueFull) || hostconn.IsNoCapacity(err)
}

// isRepeated reports whether a request ID has sandboxes, or was revoked.
func (svc *Service) isRepeated(ctx context.Context, requestID string) (bool, error) {
	if requestID == "" {
		return false, nil
	}
	return store.ReadShared(ctx, svc.DB, func(tx *store.Tx) (bool, error) {
		if ids, err := sandboxdb.SandboxesOfRequest(ctx, tx, auth.PrincipalOf(ctx).Tenant, requestID); err != nil || len(ids) > 0 {
			return true, err
		}
		return tx.Revoked(ctx, masterdb.Holder(ctx, creator), requestID)
	})
}

// needs returns what a valid create waits for. It is a function of its own so that its large variables stay off the
// stack of the waiting goroutine.
func (w *waitable) needs(ctx context.Context) (request backlog.Request, valid bool) {
	plans, err := w.plan(ctx)
	if err != nil {
		return request, false
	}
	caller := auth.PrincipalOf(ctx)
	request = backlog.Request{Owner: caller.Tenant, Queue: w.queue}
	for _, p := range plans {
		if !p.template.State.Usable() {
			return request, false
		}
		s := backlog.Sandbox{Request: p.request}
		if wide, ok := p.elsewhere(p.request, fault.NoCapacity); ok {
			s.Elsewhere = &wide
		}
		request.Sandboxes = append(request.Sandboxes, s)
		if caller.Quota != (tenant.Quota{}) {
			request.Quota = request.Quota.Add(p.demand(), 1)
		}
	}
	return request, true
}

// awaitRoom waits in the backlog until there is room for a create. An invalid create gets no room and no error, and
// then reports its own error.
func (svc *Service) awaitRoom(ctx context.Context, w *waitable, deadline time.Time, lost *backlog.Room) (*backlog.Room, error) {
	request, valid := w.needs(ctx)
	if !valid {
		return nil, nil
	}
	if err := w.countNeeds(ctx, request); err != nil {
		return nil, err
	}
	serving, cancel := serve.UntilShutdown(ctx)
	defer cancel()
	_, end := telemetry.Step(ctx, "create.wait")
	start := time.Now()
	room, err := svc.Backlog.Wait(serving, request, deadline, lost)
	w.waited += time.Since(start)
	if errors.Is(err, backlog.ErrNotTried) {
		err = nil
	}
	if err != nil && serving.Err() != nil && ctx.Err() == nil {
		err = fault.New(fault.ServerStopping, "the master stopped while the create waited for room")
	}
	end(err)
	return room, err
}

// checkBatchWait rejects a wait that a batch cannot honor.
func checkBatchWait(req *client.SandboxBatchRequest) error {
	for i, one := range req.Requests {
		if one.Wait != 0 {
			return fault.New(fault.InvalidInput, "requests[%d].wait: set it on the batch, not on its members", i)
		}
	}
	if req.Wait != 0 && req.Mode == client.BatchBestEffort {
		return fault.New(fault.InvalidInput, "wait needs mode %s, because a batch waits until all of its sandboxes fit", client.BatchAll)
	}
	return nil
}

// dryBatch merges the requests of a batch with their templates, without storing anything.
func (svc *Service) dryBatch(ctx context.Context, req client.SandboxBatchRequest) (plans []*plan, _ error) {
	req.RequestID = "" // Without this, the result of a failed attempt could be returned in place of the plans.
	b, err := svc.newBatch(ctx, &req)
	if err != nil {
		return nil, err
	}
	for _, p := range b.members {
		plans = append(plans, p.plan)
	}
	_, err = svc.mergeBatch(ctx, b)
	return plans, err
}
