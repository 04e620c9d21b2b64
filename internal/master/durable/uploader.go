package durable

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/platform/periodic"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/durabledb"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// backgroundUploads leaves some of maxTransfers to requests.
const backgroundUploads = maxTransfers - 1

// Uploader makes all saved state durable in the background.
type Uploader struct {
	Service *Service
	Mode    string // master.durable_state

	busy sync.Map // set of the host.ID that have a worker
}

// Run uploads until ctx ends. Each host has its own worker, so a large upload delays only that host.
func (u *Uploader) Run(ctx context.Context) {
	var workers sync.WaitGroup
	defer workers.Wait()
	workers.Go(func() { u.runRepairs(ctx) })
	if u.Mode == "off" {
		return
	}
	slots := make(chan struct{}, backgroundUploads)
	periodic.Run(ctx, u.Service.Interval, func(ctx context.Context) {
		hosts, err := u.hosts(ctx)
		u.report(ctx, err)
		for _, f := range hosts {
			if _, busy := u.busy.LoadOrStore(f.ID, true); !busy {
				workers.Go(func() {
					defer u.busy.Delete(f.ID)
					slots <- struct{}{} // their holders return when ctx ends
					defer func() { <-slots }()
					u.report(ctx, u.uploadFrom(ctx, f))
				})
			}
		}
	})
}

func (u *Uploader) report(ctx context.Context, err error) {
	if class := fault.Of(err).Class; err != nil && ctx.Err() == nil && class != fault.ClassConflict && class != fault.ClassNotFound {
		u.Service.Log.WarnContext(ctx, "failed to make saved state durable; will retry", slog.String("error", err.Error()))
	}
}

// hosts returns the hosts to upload from, which are none while the mode means off.
func (u *Uploader) hosts(ctx context.Context) ([]host.Record, error) {
	svc := u.Service
	var registered int
	hosts, err := store.Read(ctx, svc.DB, func(tx *store.Tx) ([]host.Record, error) {
		all, err := sandboxdb.ListHosts(ctx, tx)
		registered = len(all)
		return slices.DeleteFunc(all, func(f host.Record) bool {
			return f.Restore == nil || host.HealthOf(f, tx.Now, svc.HostStaleAfter) == host.Unknown
		}), err
	})
	if err != nil || u.Mode == "on" || len(hosts) == 0 {
		return hosts, err
	}
	if registered < 2 {
		return nil, nil
	}
	if upgraded, err := svc.DB.UpgradedFrom(ctx, store.Format2); err != nil || upgraded {
		return nil, err
	}
	return hosts, nil
}

// turn limits the uploads of each kind from one host before the others get theirs.
const turn = 16

func (u *Uploader) uploadFrom(ctx context.Context, f host.Record) error {
	svc := u.Service
	// This comes first because it also shows whether the host responds.
	resp, err := hostconn.Call(ctx, svc.Hosts, f, hostpb.HostServiceClient.ListSandboxes, &hostpb.ListSandboxesRequest{})
	if err != nil {
		return ignore.Error(err, fault.HostUnreachable) // the reconciler reports that
	}
	var stopped, running []sandbox.Object
	err = svc.DB.View(ctx, func(tx *store.Tx) (err error) {
		if stopped, err = durabledb.Due(ctx, tx, f.ID, turn); err == nil {
			running, err = newAutosaves(ctx, tx, f.ID, resp.GetSandboxes())
		}
		return err
	})
	if err != nil || len(stopped)+len(running) == 0 {
		return err
	}
	return svc.ifIdle(ctx, []string{"paddock_uploader_" + string(f.ID)}, func(ctx context.Context) error {
		for i, o := range slices.Concat(stopped, running) {
			_, err := svc.persist(ctx, o, upload{autosave: i >= len(stopped)})
			if errors.Is(err, fault.HostUnreachable) || errors.Is(err, errOtherStore) || ctx.Err() != nil {
				return err
			}
			u.report(ctx, err)
		}
		return nil
	})
}

// newAutosaves returns the running sandboxes of a host whose autosave is newer than their copy, with the
// oldest copy first.
func newAutosaves(ctx context.Context, tx *store.Tx, on host.ID, reported []*hostpb.Sandbox) (due []sandbox.Object, _ error) {
	savedAt := map[string]time.Time{}
	for _, s := range reported {
		if s.GetAutosavedAt() != nil && s.GetState() == hostpb.SandboxState_SANDBOX_STATE_RUNNING {
			savedAt[s.GetSandboxId()] = s.GetAutosavedAt().AsTime().Truncate(time.Microsecond)
		}
	}
	if len(savedAt) == 0 {
		return nil, nil
	}
	rows, err := sandboxdb.ListSandboxes(ctx, tx, sandboxdb.Filter{HostID: on, States: []sandbox.State{sandbox.Running}, Limit: masterdb.ListLimit})
	if err != nil {
		return nil, err
	}
	copies, err := Copies(ctx, tx, rows)
	for _, s := range rows {
		// A build's sandbox may hold its secrets, and is of no use without the build.
		if c := copies[string(s.ID)]; savedAt[string(s.ID)].After(c.AsOf) && !c.RetryAt.After(tx.Now) && s.Metadata[spec.LabelBuildRunning] == "" {
			due = append(due, s.Object())
		}
	}
	slices.SortFunc(due, func(a, b sandbox.Object) int { return copies[a.ID].AsOf.Compare(copies[b.ID].AsOf) })
	return due[:min(len(due), turn)], err
}
