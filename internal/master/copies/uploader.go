package copies

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/sweep"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/platform/periodic"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// Uploader makes all saved state durable in the background.
type Uploader struct {
	Service *Service
	Mode    string // master.durable_state

	busy sync.Map // the IDs of the hosts that have a worker
	rota sweep.Rota
}

// Run uploads until ctx ends. Each host has its own worker, so a large upload delays only that host.
func (u *Uploader) Run(ctx context.Context) {
	var workers sync.WaitGroup
	defer workers.Wait()
	if u.Mode == "off" {
		return
	}
	slots := newSlots(func() int { return u.Service.Transfers() - 1 }) // One slot stays free for users' requests.
	var states map[host.ID]*unsaved
	periodic.Run(ctx, u.Service.Interval, func(ctx context.Context) {
		hosts, err := u.hosts(ctx)
		u.Service.LogFailedUpload(ctx, err)
		if err != nil {
			return
		}
		full, earlier := u.rota.Next(hosts), states
		states = map[host.ID]*unsaved{}
		for _, f := range hosts {
			state := cmp.Or(earlier[f.ID], &unsaved{})
			states[f.ID] = state
			if full[f.ID] {
				state.wantFull.Store(true)
			}
			if _, busy := u.busy.LoadOrStore(f.ID, true); busy {
				continue
			}
			workers.Go(func() {
				defer u.busy.Delete(f.ID)
				if slots.acquire(ctx) == nil {
					defer slots.release()
					u.Service.LogFailedUpload(ctx, u.uploadFrom(ctx, f, state))
				}
			})
		}
	})
}

// LogFailedUpload logs the failure of an upload in the background, unless the object was only used or deleted meanwhile.
func (svc *Service) LogFailedUpload(ctx context.Context, err error) {
	if class := fault.Of(err).Class; err != nil && ctx.Err() == nil && class != fault.ClassConflict && class != fault.ClassNotFound {
		svc.Log.WarnContext(ctx, "failed to make saved state durable; will retry", slog.String("error", err.Error()))
	}
}

// hosts returns the hosts to upload from. In the mode auto, there are none unless several hosts are registered.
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
	return hosts, nil
}

func (u *Uploader) uploadFrom(ctx context.Context, f host.Record, state *unsaved) error {
	svc, full := u.Service, state.wantFull.Load()
	// This comes first because it also shows whether the host responds.
	resp, err := hostconn.Call(ctx, svc.Hosts, f, hostpb.HostServiceClient.ListSandboxes,
		&hostpb.ListSandboxesRequest{Filter: &hostpb.SandboxFilter{Autosaved: true}})
	if err != nil {
		return ignore.Error(err, fault.HostUnreachable) // The reconciler reports unreachable hosts.
	}
	var stopped, running []sandbox.Object
	err = svc.DB.View(ctx, func(tx *store.Tx) (err error) {
		if stopped, err = state.stopped(ctx, tx, f.ID, full); err != nil {
			return err
		}
		if running, err = state.running(ctx, tx, f.ID, resp.GetSandboxes()); err != nil || !full {
			return err
		}
		rows, err := sandboxdb.CountOnHost(ctx, tx, f.ID)
		u.rota.Done(f.ID, rows)
		state.wantFull.Store(false)
		return err
	})
	if err != nil || len(stopped)+len(running) == 0 {
		return err
	}
	return svc.IfIdle(ctx, []string{"paddock_uploader_" + string(f.ID)}, func(ctx context.Context) error {
		for i, o := range slices.Concat(stopped, running) {
			_, err := svc.Upload(ctx, o, UploadOptions{Autosave: i >= len(stopped)})
			if errors.Is(err, fault.HostUnreachable) || errors.Is(err, errOtherStore) || ctx.Err() != nil {
				return err
			}
			u.Service.LogFailedUpload(ctx, err)
		}
		return nil
	})
}
