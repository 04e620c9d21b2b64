package access

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/tenantdb"
)

const (
	reapInterval = 5 * time.Second
	reapWorkers  = 16
	maxWatched   = 1024 // commands of one key; the oldest are forgotten
)

// Reaper kills the commands that have lost their client, once that client's key is no longer valid. It knows
// only those whose connection ended on this process.
type Reaper struct {
	db    *masterdb.DB
	hosts *hostconn.Pool

	mu    sync.Mutex
	byKey map[string][]unattended // oldest first
}

// unattended is a command whose connection has ended. Its ticket is void once another client takes it over.
type unattended struct {
	sandbox    sandbox.ID
	id, ticket string
	since      time.Time
}

// watch notes a command of the caller.
func (r *Reaper) watch(ctx context.Context, id sandbox.ID, at *hostpb.ExecAttached) {
	key, c := auth.PrincipalOf(ctx).KeyID, unattended{id, at.GetCommandId(), at.GetTicket(), time.Now()}
	if key == "" || len(c.id) > maxCommandID || len(c.ticket) > maxCommandID {
		return
	}
	r.forget(key, func(old unattended) bool { return old.sandbox == id && old.id == c.id })
	r.mu.Lock()
	defer r.mu.Unlock()
	list := append(r.byKey[key], c)
	r.byKey[key] = list[max(0, len(list)-maxWatched):]
}

// forget removes those of a key's commands that match, and returns the others.
func (r *Reaper) forget(key string, match func(unattended) bool) []unattended {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.byKey[key] = slices.DeleteFunc(r.byKey[key], match)
	if len(r.byKey[key]) == 0 {
		delete(r.byKey, key)
	}
	return slices.Clone(r.byKey[key])
}

// Run checks the keys until ctx ends.
func (r *Reaper) Run(ctx context.Context) {
	for backoff.Sleep(ctx, reapInterval) == nil {
		r.mu.Lock()
		keys := slices.Collect(maps.Keys(r.byKey))
		r.mu.Unlock()
		var workers errgroup.Group
		workers.SetLimit(reapWorkers)
		for _, key := range keys {
			commands := r.forget(key, func(c unattended) bool { return time.Since(c.since) > maxExecTimeout })
			if !r.isInvalid(ctx, key) {
				continue
			}
			for _, c := range commands {
				workers.Go(func() error {
					if r.reap(ctx, c) {
						r.forget(key, func(other unattended) bool { return other == c })
					}
					return nil
				})
			}
		}
		_ = workers.Wait() // No worker returns an error.
	}
}

// isInvalid is false while the database cannot tell.
func (r *Reaper) isInvalid(ctx context.Context, keyID string) bool {
	err := r.db.View(ctx, func(tx *store.Tx) error {
		k, err := tenantdb.GetKey(ctx, tx, keyID)
		if err != nil {
			return err
		}
		return errors.Join(k.Check(tx.Now), tenantdb.CheckEnabled(ctx, tx, r.db.Operator.IDOfOwner(k.Tenant), k.User))
	})
	return errors.Is(err, fault.Unauthenticated) || errors.Is(err, fault.KeyNotFound)
}

// reap kills a command, and reports whether nothing remains to be done. It wakes no sandbox.
func (r *Reaper) reap(ctx context.Context, c unattended) (done bool) {
	ctx, cancel := context.WithTimeout(ctx, signalTimeout)
	defer cancel()
	s, err := r.db.Sandbox(ctx, c.sandbox)
	if err != nil || s.State != sandbox.Running {
		return errors.Is(err, fault.SandboxNotFound) || s.State == sandbox.Terminated
	}
	host, err := r.hosts.ClientByID(ctx, s.HostID)
	if err != nil {
		return false
	}
	stream, err := host.Attach(ctx)
	if err != nil {
		return false
	}
	attach := &hostpb.ExecAttach{SandboxId: string(s.ID), CommandId: c.id, Ticket: c.ticket}
	_ = stream.Send(&hostpb.ExecRequest{Message: &hostpb.ExecRequest_Attach{Attach: attach}}) // Recv returns the cause of a failure
	first, err := stream.Recv()
	if err != nil {
		code := fault.Of(execFault(ctx, err, s.HostID))
		return code == fault.CommandLost || code == fault.StateConflict
	}
	if pid := first.GetAttached().GetPid(); pid != 0 {
		kill(ctx, host, string(s.ID), pid)
	}
	return true
}
