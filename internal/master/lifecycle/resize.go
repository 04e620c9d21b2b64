package lifecycle

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/outbox"
	"github.com/paddock-dev/paddock/internal/master/quota"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/tenant"
)

// A resize first raises the size in the row, which takes the quota, and then calls the host. If the host
// rejects it, the row returns to the host's size. So a resize is in progress while the two differ, and
// the outbox, the reconciler or the next resize can finish it.

func (svc *Service) serveResize(r *http.Request, req client.SandboxResizeRequest) (resp client.SandboxResponse, err error) {
	if err := cmp.Or(spec.CheckSandboxID(req.SandboxID), spec.CheckRequestID(req.RequestID)); err != nil {
		return resp, err
	}
	want, err := spec.ParseSize(req.CPU, req.Mem)
	if err != nil {
		return resp, err
	}
	if want == (spec.Size{}) {
		return resp, fault.New(fault.InvalidInput, "nothing to resize: set cpu or mem")
	}
	ctx, cancel := context.WithTimeout(r.Context(), svc.TransitionTimeout)
	defer cancel()
	s, err := svc.resize(ctx, sandbox.ID(req.SandboxID), want)
	return svc.sandboxResponse(r, req.RequestID, s, err)
}

func (svc *Service) resize(ctx context.Context, id sandbox.ID, want spec.Size) (s sandbox.Sandbox, err error) {
	_, release, err := svc.KeepAwake(ctx, id, sandbox.ForChange, func(tx *store.Tx, s sandbox.Sandbox) error {
		return checkBeforeWake(ctx, tx, s, want.Over(s.Resources))
	})
	if err != nil {
		return s, err
	}
	defer release()
	for raced := true; raced; {
		if s, err = svc.awaitResizable(ctx, id); err != nil {
			return s, err
		}
		if s, raced, err = svc.beginResize(ctx, s, want); err != nil {
			return s, err
		}
	}
	if err := svc.Failpoint("master.update.after_commit"); err != nil {
		return s, err
	}
	rejection, err := svc.finishResize(ctx, s)
	switch {
	case err != nil:
		return s, fmt.Errorf("the resize of sandbox %s is not confirmed, and will be retried: %w", id, err)
	case errors.Is(rejection, fault.InsufficientCapacity):
		return s, &fault.Error{
			Code: fault.NoCapacity, Message: "sandbox " + string(id) + " keeps its size",
			Cause: rejection, Remedy: "request less, or delete or pause other sandboxes on that host",
		}
	}
	return s, rejection
}

// awaitResizable returns a running sandbox once no transition or other resize of it is in progress.
func (svc *Service) awaitResizable(ctx context.Context, id sandbox.ID) (sandbox.Sandbox, error) {
	for {
		s, err := svc.awaitStable(ctx, id)
		if err != nil {
			return s, err
		}
		if s.State != sandbox.Running {
			return s, StateError(s)
		}
		if err := CheckNotBuilding(ctx, s); err != nil {
			return s, err
		}
		if actual, err := svc.querySize(ctx, s); err != nil || actual == s.Resources {
			return s, err
		}
		if _, err := svc.finishResize(ctx, s); err != nil {
			return s, err
		}
	}
}

// beginResize stores the new size. raced reports that the row no longer has the state and size of checked.
func (svc *Service) beginResize(ctx context.Context, checked sandbox.Sandbox, want spec.Size) (s sandbox.Sandbox, raced bool, err error) {
	size := want.Over(checked.Resources)
	err = svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		account, err := quota.Open(ctx, tx, checked.Tenant)
		if err != nil {
			return err
		}
		if s, err = sandboxdb.GetSandbox(ctx, tx, checked.ID); err != nil {
			return err
		}
		if raced = s.State != checked.State || s.Resources != checked.Resources; raced || size == s.Resources {
			return nil
		}
		more := size.Sub(s.Resources)
		if err := cmp.Or(checkSize(ctx, tx, s, size),
			account.Take(quota.Demand{MilliCPU: more.MilliCPU, MemBytes: more.MemBytes})); err != nil {
			return err
		}
		if s, err = saveSize(ctx, tx, s, size, sandbox.ReasonRequest); err != nil {
			return err
		}
		return outbox.Enqueue(ctx, tx, outbox.TopicResize, s.ID, outboxDelay)
	})
	return s, raced, err
}

// checkBeforeWake refuses a resize of a paused sandbox early if it would fail after the wake-up. If the wake-up itself
// must wait for quota, it is too early to tell, and the resize is let through.
func checkBeforeWake(ctx context.Context, tx *store.Tx, s sandbox.Sandbox, size host.Resources) error {
	if err := checkSize(ctx, tx, s, size); err != nil || s.State != sandbox.Paused || s.Tenant == tenant.OperatorOwner {
		return err
	}
	_, err := quota.Check(ctx, tx, s.Tenant, quota.Demand{}, quota.ForResume(size))
	if full, ok := errors.AsType[quota.ExceededError](err); ok && !full.Fits(quota.ForResume(s.Resources)) {
		return nil
	}
	return err
}

func checkSize(ctx context.Context, tx *store.Tx, s sandbox.Sandbox, size host.Resources) error {
	if !s.Resources.Fits(size) {
		return &fault.Error{
			Code: fault.Unsupported, Remedy: "request at least that, or create a smaller sandbox",
			Message: fmt.Sprintf("sandbox %s cannot shrink: it has %s and %s of memory",
				s.ID, sandbox.FormatCPU(s.Resources.MilliCPU), sandbox.FormatBytes(s.Resources.MemBytes)),
		}
	}
	d, err := templatedb.GetDefinition(ctx, tx, s.TemplateID)
	if err != nil {
		return ignore.Error(err, fault.TemplateNotFound) // A recovered sandbox may have no template.
	}
	t, err := spec.DecodeTemplate(d.Request)
	return cmp.Or(err, spec.CheckMaximum(t.Overrides, size))
}

func saveSize(ctx context.Context, tx *store.Tx, s sandbox.Sandbox, size host.Resources, by string) (sandbox.Sandbox, error) {
	s, err := sandboxdb.SetSize(ctx, tx, s, size)
	if err != nil {
		return s, err
	}
	return s, audit.Record(audit.For(ctx, s.Tenant), tx, audit.ActionSandboxResize, string(s.ID),
		"cpu", fmt.Sprintf("%dm", size.MilliCPU), "memory", sandbox.FormatBytes(size.MemBytes), "by", by)
}

// finishResize sends the size of s to its host, and stores the size that the sandbox then has. rejection
// is the host's reason to keep a smaller one. After an error the resize needs a retry.
func (svc *Service) finishResize(ctx context.Context, s sandbox.Sandbox) (rejection, err error) {
	c, err := svc.Hosts.ClientByID(ctx, s.HostID)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, svc.TransitionTimeout) // The host first waits for any snapshot in progress.
	defer cancel()
	resp, err := c.ResizeSandbox(ctx, &hostpb.ResizeSandboxRequest{
		SandboxId: string(s.ID), MilliCpu: s.Resources.MilliCPU, MemBytes: s.Resources.MemBytes,
	})
	actual := sizeOnHost(s, resp.GetSandbox())
	switch rejection = hostconn.Error(ctx, err, s.HostID); {
	case rejection == nil:
		svc.Fleet.ObserveUsage(s.HostID, resp.GetTruth())
	case !isDefinitive(rejection):
		return nil, rejection
	default:
		if actual, err = svc.querySize(ctx, s); err != nil {
			return nil, err
		}
		if actual == s.Resources && errors.Is(rejection, fault.RuntimeFailed) {
			return nil, rejection // The host has accepted the size, but has not applied it.
		}
	}
	return rejection, svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		now, err := sandboxdb.GetSandbox(ctx, tx, s.ID)
		// A row that has changed meanwhile may only grow, because it may belong to a later resize.
		if err == nil && now.HostID == s.HostID && now.Resources != actual && (now.Resources == s.Resources || now.Resources.Fits(actual)) {
			_, err = saveSize(ctx, tx, now, actual, "host")
		}
		return err
	})
}

func (svc *Service) querySize(ctx context.Context, s sandbox.Sandbox) (host.Resources, error) {
	resp, err := hostconn.CallByID(ctx, svc.Hosts, s.HostID,
		hostpb.HostServiceClient.GetSandbox, &hostpb.GetSandboxRequest{SandboxId: string(s.ID)})
	return sizeOnHost(s, resp.GetSandbox()), err
}

// sizeOnHost returns the resources of s with the CPU and memory that its host reports.
func sizeOnHost(s sandbox.Sandbox, reported *hostpb.Sandbox) host.Resources {
	return spec.ReportedSize(reported.GetResources()).Over(s.Resources)
}

func (svc *Service) handleResize(ctx context.Context, msg store.Message) error {
	s, err := svc.DB.Sandbox(ctx, sandbox.ID(msg.Key))
	if err == nil && s.HostID != "" && s.State != sandbox.Terminating && s.State != sandbox.Terminated {
		_, err = svc.finishResize(ctx, s)
	}
	return ignore.Error(err, fault.SandboxNotFound)
}

// resendSize has the outbox compare a sandbox's size with its host again. They differ if the row or a durable copy is
// older than a resize.
func (svc *Service) resendSize(ctx context.Context, s sandbox.Sandbox) error {
	defer svc.Outbox.Notify(outbox.TopicResize)
	return svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error { return outbox.EnqueueOnce(ctx, tx, outbox.TopicResize, s.ID) })
}
