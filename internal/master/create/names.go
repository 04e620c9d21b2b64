package create

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/backlog"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/lifecycle"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/platform/apicall"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// A create takes its name in the transaction that stores its row, so only one of several can succeed. This file keeps
// the others from waiting for room, quota or an image that they no longer need.

// These limit the backoff between two checks of a waiting create's name.
const minNamePoll, maxNamePoll = 250 * time.Millisecond, 5 * time.Second

func checkName(r *client.SandboxCreateRequest) error {
	switch {
	case r.Name != "":
		return sandbox.CheckName(r.Name)
	case r.Reuse:
		return fault.New(fault.InvalidInput, "reuse requires a name")
	}
	return nil
}

func hasName(r client.SandboxCreateRequest) bool { return r.Name != "" || r.Reuse }

// reused is the sandbox of another request, which a create returns in place of a new one.
type reused struct {
	row      sandbox.Sandbox
	host     host.Record
	warnings []string
}

// createOrReuse runs a create, unless the request may reuse the sandbox that holds its name. In that case it returns
// that sandbox, even with an error.
func (svc *Service) createOrReuse(r *http.Request, job *waitable, req client.SandboxCreateRequest) (*reused, error) {
	if req.Name == "" {
		return nil, svc.createWhenBuilt(r, job)
	}
	if err := checkCreate(&req); err != nil {
		return nil, err
	}
	for start, wait := time.Now(), job.wait; ; {
		err := svc.createIfFree(r, job, req.Name)
		taken, ok := errors.AsType[sandboxdb.NameTakenError](err)
		if !ok || !req.Reuse {
			return nil, err
		}
		var deadline time.Time
		if wait > 0 {
			deadline = start.Add(wait - apicall.Elapsed(r.Header))
		}
		other, err := svc.reuse(r, req, taken.Holder.ID, deadline)
		if !other.row.Ended() {
			return other, err
		}
		// Its create has failed, or it was deleted, so the name is free again.
		if wait > 0 {
			job.wait = max(wait-time.Since(start), 1)
		}
	}
}

// createIfFree runs the create of a named sandbox. It stops waiting and returns a sandboxdb.NameTakenError as soon as
// another request has the name.
func (svc *Service) createIfFree(r *http.Request, job *waitable, name string) error {
	check := func(ctx context.Context) error { return svc.checkNameFree(ctx, name, job.requestID) }
	if err := check(r.Context()); err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(r.Context())
	var watcher sync.WaitGroup
	defer watcher.Wait()
	defer cancel(nil)
	if job.wait > 0 || len(job.images) > 0 {
		var attempt sync.Mutex // No check runs during an attempt, because the name's holder may then be the create's own row.
		create := job.create
		defer func() { job.create = create }()
		job.create = func(ctx context.Context, room *backlog.Room) error {
			attempt.Lock()
			defer attempt.Unlock()
			return create(ctx, room)
		}
		watcher.Go(func() {
			for polls := backoff.New(minNamePoll, maxNamePoll); polls.Wait(ctx) == nil; {
				attempt.Lock()
				if err := check(ctx); isTaken(err) {
					cancel(err)
				}
				attempt.Unlock()
			}
		})
	}
	err := svc.createWhenBuilt(r.WithContext(ctx), job)
	switch cause := context.Cause(ctx); {
	case err == nil || isTaken(err):
		return err
	case isTaken(cause):
		return cause
	}
	// The sandbox that holds the name may be what has filled the quota or the queue.
	if taken := check(r.Context()); isTaken(taken) {
		return taken
	}
	return err
}

func isTaken(err error) bool { return errors.As(err, new(sandboxdb.NameTakenError)) }

// checkNameFree returns a sandboxdb.NameTakenError if the sandbox of another request has a name. A repeated or revoked
// request passes, so that it gets the same result as one without a name.
func (svc *Service) checkNameFree(ctx context.Context, name, requestID string) error {
	owner := auth.PrincipalOf(ctx).Tenant
	taken, err := store.ReadShared(ctx, svc.DB, func(tx *store.Tx) (*sandboxdb.NameTakenError, error) {
		holder, found, err := sandboxdb.NamedSandbox(ctx, tx, owner, name)
		if !found {
			return nil, err
		}
		if requestID != "" {
			if own, err := sandboxdb.SandboxesOfRequest(ctx, tx, owner, requestID); err != nil || slices.Contains(own, holder.ID) {
				return nil, err
			}
			if revoked, err := tx.Revoked(ctx, masterdb.Holder(ctx, creator), requestID); err != nil || revoked {
				return nil, err
			}
		}
		return &sandboxdb.NameTakenError{Holder: holder}, nil
	})
	if err != nil || taken == nil {
		return err
	}
	return *taken
}

// reuse waits until a sandbox is usable or has ended. A resume may wait for room until deadline, unless that is zero.
func (svc *Service) reuse(
	r *http.Request, req client.SandboxCreateRequest, id sandbox.ID, deadline time.Time,
) (other *reused, err error) {
	ctx, limit := r.Context(), svc.CreateTimeout+sandbox.MaxProbeTime+svc.FetchTimeout
	following, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	other = &reused{}
	if other.row, _, err = svc.follow(following, id); err != nil {
		return other, wrapTimeout(following, limit, err)
	}
	if _, err := svc.Authorize(r, httpapi.Write); err != nil { // The caller's key may have been revoked during a wait.
		return other, err
	}
	if err := svc.checkReusable(ctx, other.row, req); err != nil {
		return other, err
	}
	warnings, failure := svc.Lifecycle.Reuse(ctx, other.row, deadline)
	if other.row, err = svc.DB.Sandbox(ctx, id); err != nil || failure != nil {
		return other, cmp.Or(failure, err)
	}
	if _, err := svc.Authorize(r, httpapi.Write); err != nil {
		return other, err
	}
	other.warnings = warnings
	other.host, err = svc.DB.Host(ctx, other.row.HostID)
	return other, ignore.Error(err, fault.HostUnknown)
}

func (svc *Service) respondReused(w http.ResponseWriter, r *http.Request, requestID string, other *reused, err error) {
	s := other.row
	view := lifecycle.ViewWithTokens(s, svc.DB.TenantNamer(r.Context())(s.Tenant))
	serve.Reply(w, r, client.SandboxResponse{
		Envelope:  httpapi.OK(r, requestID, other.warnings...),
		SandboxID: string(s.ID), SandboxIP: s.IP, HostID: string(s.HostID), HostIP: other.host.IP, Sandbox: &view, Reused: true,
	}, err)
}
