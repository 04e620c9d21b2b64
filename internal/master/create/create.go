package create

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"time"

	"go.opentelemetry.io/otel/attribute"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/backlog"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/lifecycle"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/master/outbox"
	"github.com/paddock-dev/paddock/internal/master/placement"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/master/volumes"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/platform/telemetry"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

func (svc *Service) serveCreate(w http.ResponseWriter, r *http.Request) {
	start := time.Now()
	var req client.SandboxCreateRequest
	err := readCounted(httpapi.Strict, r, &req)
	var s sandbox.Sandbox
	var created *hostpb.Sandbox
	var f host.Record
	job := &waitable{requestID: req.RequestID}
	job.plan = func(ctx context.Context) ([]*plan, error) {
		svc.freeVolumes(ctx, req, s.ID)
		p, err := svc.dryPlan(ctx, req)
		return []*plan{p}, err
	}
	job.create = func(ctx context.Context, room *backlog.Room) (err error) {
		svc.freeVolumes(ctx, req, s.ID)
		s, f, created, err = svc.create(ctx, job.queue, req, 0, room)
		return err
	}
	if err == nil {
		err = job.read(r, &req)
	}
	if err == nil && job.wait == 0 && req.E2B != nil && svc.E2BWaits {
		job.wait = svc.E2BWait
	}
	var other *reused
	if err == nil {
		other, err = svc.createOrReuse(r, job, req)
	}
	if other != nil {
		svc.respondReused(w, r, req.RequestID, other, err)
		return
	}
	svc.observeCreate(start.Add(job.waited), err)
	if err != nil {
		respondCreateError(w, r, err)
		return
	}
	svc.respondCreated(w, r, start, &req, &s, f.IP, created)
}

func (svc *Service) respondCreated(
	w http.ResponseWriter, r *http.Request, start time.Time, req *client.SandboxCreateRequest,
	s *sandbox.Sandbox, hostIP string, created *hostpb.Sandbox,
) {
	ext := map[string]string{"cube-e2e": fmt.Sprintf("%.1f", time.Since(start).Seconds()*1000)}
	for step, us := range created.GetStepUs() {
		ext["step-"+step] = fmt.Sprintf("%.1f", float64(us)/1000)
	}
	view := lifecycle.ViewWithTokens(*s, svc.DB.TenantNamer(r.Context())(s.Tenant))
	resp := client.SandboxResponse{
		Envelope: httpapi.OK(r, req.RequestID), SandboxID: string(s.ID),
		SandboxIP: s.IP, HostID: string(s.HostID), HostIP: hostIP, ExtInfo: ext, Sandbox: &view,
	}
	serve.WriteJSON(w, http.StatusOK, resp)
}

// freeVolumes finishes the removal of a request's failed attempt, if there is one, because it holds the volumes.
func (svc *Service) freeVolumes(ctx context.Context, req client.SandboxCreateRequest, failed sandbox.ID) {
	if failed != "" && hasVolumes(req) {
		_ = svc.Lifecycle.ConfirmRemoval(ctx, failed) // If this fails, the next attempt reports that a volume is in use.
	}
}

func (svc *Service) observeCreate(start time.Time, err error) {
	outcome := "success"
	if err != nil {
		outcome = fault.Of(err).Name
	}
	svc.duration.WithLabelValues(outcome).Observe(time.Since(start).Seconds())
}

// respondCreateError sends a create's error. If no host was found, it includes which plugins
// dropped how many hosts.
func respondCreateError(w http.ResponseWriter, r *http.Request, err error) {
	if u, ok := errors.AsType[*unplaced](err); ok {
		serve.WriteErrorWith(w, r, err, u.view())
		return
	}
	serve.WriteError(w, r, err)
}

// create admits a request, stores its row, chooses a host, calls it and marks the row as running.
// An outbox message undoes any failure after the host was called, even if the caller has
// disconnected. writable, unless it is 0, replaces the size of the template's writable layer. room may be nil.
func (svc *Service) create(
	parent context.Context, queue string, req client.SandboxCreateRequest, writable int64, room *backlog.Room,
) (sandbox.Sandbox, host.Record, *hostpb.Sandbox, error) {
	ctx, cancel := context.WithTimeout(parent, svc.CreateTimeout)
	defer cancel()
	if err := checkCreate(&req); err != nil {
		return sandbox.Sandbox{}, host.Record{}, nil, err
	}
	_, end := telemetry.Step(ctx, "create.admit")
	leave, err := svc.Placer.Admit(ctx, queue, queueType(req), 1)
	end(err)
	if err != nil {
		return sandbox.Sandbox{}, host.Record{}, nil, wrapTimeout(ctx, svc.CreateTimeout, err)
	}
	defer leave()
	_, end = telemetry.Step(ctx, "create.record")
	p, err := svc.begin(ctx, req, writable)
	end(err)
	if err == nil {
		defer func() { telemetry.Annotate(parent, p.attributes()...) }()
	}
	if err == nil && p.repeated {
		leave() // Waiting for an earlier attempt needs no admission.
		// The earlier attempt may include a fetch and a probe. The sweep ends an abandoned attempt, so
		// this is only an upper bound.
		limit := svc.CreateTimeout + sandbox.MaxProbeTime + svc.FetchTimeout
		longer, done := context.WithTimeout(parent, limit)
		defer done()
		for err == nil && p.repeated {
			row, f, followErr := svc.follow(longer, p.row.ID)
			if followErr == nil || !failedCreate(row) {
				return row, f, nil, wrapTimeout(longer, limit, followErr)
			}
			// The earlier attempt failed, so this request starts over.
			svc.freeVolumes(longer, req, row.ID)
			if leave, err = svc.Placer.Admit(longer, queue, queueType(req), 1); err != nil {
				break
			}
			defer leave()
			if p, err = svc.begin(longer, req, writable); p.repeated {
				leave()
			}
		}
		if err != nil {
			return p.row, host.Record{}, nil, wrapTimeout(longer, limit, err)
		}
	}
	limit := svc.CreateTimeout + p.spec.Probe.Limit() + svc.fetchTime(p)
	if err != nil {
		return p.row, host.Record{}, nil, wrapTimeout(ctx, limit, err)
	}
	ctx, cancel = context.WithTimeout(parent, limit)
	defer cancel()
	defer svc.startHeartbeat(p.row.ID)()
	if err := svc.Failpoint("master.create.after_row"); err != nil {
		return p.row, host.Record{}, nil, err
	}
	p.queue = queue
	p.leaveQueue = leave
	p.waits = room != nil
	room.Stored()
	room.Apply(0, &p.request)
	f, created, err := svc.place(ctx, p)
	if err == nil {
		if err := svc.Failpoint("master.create.after_host"); err != nil {
			return p.row, f, nil, err
		}
		_, end = telemetry.Step(ctx, "create.confirm", p.attributes()...)
		err = svc.markRunning(ctx, p)
		end(err)
	}
	if err != nil {
		svc.abandon(ctx, p, err)
		return p.row, f, nil, wrapTimeout(ctx, limit, err)
	}
	svc.Fleet.Confirm(p.row.ID, f.ID, p.row.ChangedAt, created.GetTruth())
	return p.row, f, created.GetSandbox(), nil
}

// attributes identifies the sandbox in a trace.
func (p *plan) attributes() []attribute.KeyValue {
	return []attribute.KeyValue{
		telemetry.SandboxID.String(string(p.row.ID)), telemetry.TemplateID.String(string(p.row.TemplateID)),
		telemetry.HostID.String(string(p.row.HostID)),
	}
}

// wrapTimeout reports err as deadline_exceeded if the create's deadline has passed.
func wrapTimeout(ctx context.Context, limit time.Duration, err error) error {
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return fault.Wrap(fault.DeadlineExceeded, err, "the create did not finish within %s", limit)
	}
	return err
}

// markRunning records that a sandbox runs. It fails if the sandbox was deleted first.
func (svc *Service) markRunning(ctx context.Context, p *plan) error {
	s := &p.row
	var next sandbox.Sandbox
	err := svc.DB.UpdateShared(ctx, func(tx *store.Tx) (err error) {
		if next, err = markStarted(ctx, tx, *s); err != nil {
			return err
		}
		if err := p.volumes().Confirm(ctx, tx, s.ID); err != nil {
			return err
		}
		return svc.Routing.Enqueue(ctx, tx, s.ID)
	})
	if err != nil {
		return deletedError(err, s.ID)
	}
	*s = next
	svc.Outbox.Notify(outbox.TopicRoute)
	return nil
}

// markStarted moves a row to running. Its timeout counts from now, so that a slow start does not use it up.
func markStarted(ctx context.Context, tx *store.Tx, s sandbox.Sandbox) (sandbox.Sandbox, error) {
	s.ExpiresAt = spec.ExpiresAt(tx.Now, s.Lifecycle.Timeout)
	return sandboxdb.MoveSandbox(ctx, tx, s, sandbox.OnStarted)
}

func deletedError(err error, id sandbox.ID) error {
	if errors.Is(err, fault.VersionConflict) {
		return fault.New(fault.SandboxNotReady, "sandbox %s was deleted while it was being created", id)
	}
	return err
}

// abandon terminates a sandbox whose create failed, even if the caller has disconnected. A host
// that was called always gets a removal, because an earlier delete may have reached it before the
// create did.
func (svc *Service) abandon(ctx context.Context, p *plan, cause error) {
	s := p.row
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), hostconn.CallTimeout)
	defer cancel()
	svc.Fleet.Ledger.Release(s.ID)
	err := masterdb.RetryConflicts(ctx, func() error {
		return svc.DB.UpdateShared(ctx, func(tx *store.Tx) error { return svc.abandonTx(ctx, tx, p, cause) })
	})
	if err != nil {
		svc.Log.ErrorContext(ctx, "failed to clean up a failed create; the sweep will retry",
			slog.String("sandbox_id", string(s.ID)), slog.String("error", err.Error()))
		return
	}
	svc.Outbox.Notify(outbox.TopicSandboxDelete)
}

func (svc *Service) abandonTx(ctx context.Context, tx *store.Tx, p *plan, cause error) error {
	s := p.row
	before, err := sandboxdb.GetSandbox(ctx, tx, s.ID)
	if err != nil {
		return err
	}
	if err := p.volumes().Abandon(ctx, tx, s.ID); err != nil {
		return err
	}
	if err := volumes.Withdraw(ctx, tx, s.ID, p.newVolumes); err != nil {
		return err
	}
	if before.State == sandbox.Terminating || before.State == sandbox.Terminated {
		if s.HostID == "" {
			return nil
		}
		return lifecycle.EnqueueRemoval(ctx, tx, lifecycle.Removal{
			SandboxID: s.ID, HostID: s.HostID, Cause: sandbox.CauseRequest, Reason: sandbox.ReasonRequest,
		}, 0)
	}
	// The create will wait and try again. Its request ID is forgotten now, because a repeated request would break up a
	// shared transaction.
	if p.waits && lacksRoom(cause) {
		if err := tx.DeleteResponse(ctx, masterdb.Holder(ctx, creator), p.req.RequestID, []byte(s.ID)); err != nil {
			return err
		}
	}
	if p.rejected != nil {
		if err := placement.RecordChoice(ctx, tx, *p.rejected); err != nil {
			return err
		}
	}
	_, err = svc.Lifecycle.TerminateTx(ctx, tx, s.ID, sandbox.CauseFailed, sandbox.ReasonFailedPrefix+cause.Error(), 0)
	return err
}

// CreateHelper creates a sandbox in which the master works for the principal of ctx, with a writable layer of the given
// size in place of the template's.
func (svc *Service) CreateHelper(ctx context.Context, req client.SandboxCreateRequest, writable int64) (sandbox.Sandbox, error) {
	start := time.Now()
	var s sandbox.Sandbox
	var job waitable
	job.readVolumes(req)
	err := svc.withVersions(ctx, job.readOnly, func() error {
		return svc.awaitingHosts(ctx, func() (err error) {
			s, _, _, err = svc.create(ctx, cmp.Or(auth.PrincipalOf(ctx).TenantName, "default"), req, writable, nil)
			return err
		})
	})
	svc.observeCreate(start, err)
	return s, err
}

// RemoveHelper deletes a sandbox of CreateHelper, and waits until its volumes are free.
func (svc *Service) RemoveHelper(ctx context.Context, id sandbox.ID) error {
	if err := svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error { return svc.Lifecycle.DeleteTx(ctx, tx, id) }); err != nil {
		return err
	}
	return svc.Lifecycle.ConfirmRemoval(ctx, id)
}
