package durable

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/placement"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/sandboxes/scheduler"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/durabledb"
	"github.com/paddock-dev/paddock/internal/store/installdb"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

// The reasons for no eviction that are not failures.
var (
	errNotAllowed  = errors.New("nothing may be evicted from the host")
	errStays       = errors.New("the sandbox may not be evicted now")
	errCannotLeave = errors.New("no host could take the sandbox back")
)

// checkAllowed returns errNotAllowed unless the installation and its store let sandboxes leave a host.
func (ev *Evictor) checkAllowed(ctx context.Context, f host.Record) error {
	svc := ev.Service
	if mode, err := ev.Service.PausedDisk.Get(ctx); mode != host.ReserveSaved {
		return cmp.Or(err, errNotAllowed)
	}
	if ev.StoreDir != "" {
		if own := ev.readStoreDisk(); own == "" || f.Disk == "" || own == f.Disk {
			return errNotAllowed
		}
	}
	return svc.DB.View(ctx, func(tx *store.Tx) error { return svc.checkEviction(ctx, tx, f.ID) })
}

func (svc *Service) checkEviction(ctx context.Context, tx *store.Tx, from host.ID) error {
	if inst, err := installdb.Get(ctx, tx); err != nil || inst.FinalizedStep < installdb.StepEviction {
		return cmp.Or(err, errNotAllowed)
	}
	if verdict, err := svc.Deletion.Check(ctx, tx, from); !verdict.Allowed() {
		return cmp.Or(err, errNotAllowed)
	}
	return nil
}

// evict takes one sandbox, with its volumes, from its host. It holds no lock while it uploads and reads the copy, so a
// wake-up does not wait, and makes the commit fail.
func (ev *Evictor) evict(ctx context.Context, in *Inspection, f host.Record, id sandbox.ID) error {
	svc := ev.Service
	sub, err := ev.store(ctx, f, sandbox.Object{Kind: sandbox.KindSandbox, ID: string(id)})
	if err != nil {
		return err
	}
	if l, err := svc.CompareStore(ctx); err != nil || l.Problem != "" {
		return cmp.Or(err, errNotAllowed)
	}
	copies, err := ev.verify(ctx, in, sub)
	if err != nil {
		return err
	}
	// A restored row can be behind its host.
	if reported, err := svc.inspect(ctx, f.ID, id); err != nil || reported.GetState() != hostpb.SandboxState_SANDBOX_STATE_PAUSED || reported.GetGeneration() > int64(sub.generation()) {
		return cmp.Or(err, errStays)
	}
	locked, err := svc.DB.WithLock(ctx, moveLock(sub.ID), 0, func(ctx context.Context) error {
		var spares []sandbox.Spare
		err := svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) (err error) {
			spares, err = svc.commitEviction(ctx, tx, sub, copies)
			return err
		})
		if err != nil {
			return err
		}
		svc.Log.InfoContext(ctx, "evicted a paused sandbox to the object store", slog.String("sandbox_id", sub.ID), slog.String("host_id", string(f.ID)))
		svc.advanceStore(ctx)
		for i := 0; err == nil && i < len(spares); i++ { // the Collector removes what remains
			err = svc.removeSpare(ctx, f, spares[i])
		}
		return err
	})
	if err == nil && !locked {
		return errStays
	}
	return err
}

// store returns a sandbox that may leave its host and has a current copy, which it uploads if necessary.
func (ev *Evictor) store(ctx context.Context, f host.Record, o sandbox.Object) (subject, error) {
	svc := ev.Service
	sub, err := svc.read(ctx, o)
	switch now, _ := svc.Fleet.Now(); {
	case err != nil:
		return sub, err
	case sub.holder != f.ID || !sub.sandbox.Evictable():
		return sub, errStays
	case !sub.stored.Durable() && (!ev.Uploads || now.Before(sub.stored.RetryAt)):
		return sub, errStays
	}
	if err := svc.checkReturn(ctx, f, sub); err != nil {
		return sub, err
	}
	if ev.Uploads {
		if _, err := svc.persist(ctx, sub.Object, upload{}); err != nil {
			return sub, err
		}
	}
	if sub, err = svc.read(ctx, o); err == nil && (sub.holder != f.ID || !sub.stored.Durable()) {
		err = errStays
	}
	return sub, err
}

// checkReturn returns errCannotLeave unless the sandbox's host, or another, could install it again. A resume on its
// host checks much less.
func (svc *Service) checkReturn(ctx context.Context, f host.Record, sub subject) error {
	r, err := svc.constraints(ctx, sub)
	if err != nil {
		return errors.Join(errCannotLeave, err)
	}
	needs, err := store.Read(ctx, svc.DB, func(tx *store.Tx) (host.Needs, error) { return sub.needs(ctx, tx) })
	if err != nil {
		return err
	}
	r = Requiring(r, needs)
	r.Resources, r.Wake = host.Resources{}, true
	now, _ := svc.Fleet.Now()
	f.Status, f.HeartbeatAt = host.Status{Ready: true, Artifacts: f.Artifacts, Usage: host.Usage{CPUType: f.Usage.CPUType}}, now
	if _, err := svc.Placer.Rules.Load().Scheduler.Decide(scheduler.NewView([]host.Record{f}, now), scheduler.NewLedger(), r, now); err == nil {
		return nil
	}
	if err = svc.Fits(ctx, r); placement.IsNoFit(err) {
		return errCannotLeave
	}
	return err
}

// verify reads all that the store must have for a sandbox, and returns the copies of it and its volumes.
func (ev *Evictor) verify(ctx context.Context, in *Inspection, sub subject) ([]sandbox.Copy, error) {
	copies, err := ev.Service.copiesOf(ctx, sub)
	if err != nil {
		return nil, err
	}
	if len(copies) != 1+len(sub.volumes) || slices.ContainsFunc(copies, func(c sandbox.Copy) bool { return !c.Durable() }) {
		return nil, errStays
	}
	if err := ev.images.verify(ctx, ev.Service, sub.stored.ArtifactID); err != nil {
		return nil, err
	}
	for _, c := range copies {
		if err := in.check(ctx, c); err != nil {
			return nil, err
		}
	}
	return copies, nil
}

// verifiedImages remembers when the content of templates' images was last read. That they exist is checked each time.
type verifiedImages struct {
	mu sync.Mutex
	at map[template.ArtifactID]time.Time
}

func (v *verifiedImages) verify(ctx context.Context, svc *Service, id template.ArtifactID) error {
	v.mu.Lock()
	maps.DeleteFunc(v.at, func(_ template.ArtifactID, at time.Time) bool { return time.Since(at) > auditIntervals*svc.Interval })
	_, recent := v.at[id]
	v.mu.Unlock()
	if recent {
		return nil
	}
	if _, err := svc.EnsureImage(ctx, id, roleapi.CheckContent); err != nil {
		return err
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.at == nil {
		v.at = map[template.ArtifactID]time.Time{}
	}
	v.at[id] = time.Now()
	return nil
}

// commitEviction leaves a sandbox and its volumes on no host, if they are unchanged and still have the verified
// copies. It returns what the host may then remove, the sandbox first.
func (svc *Service) commitEviction(ctx context.Context, tx *store.Tx, sub subject, verified []sandbox.Copy) ([]sandbox.Spare, error) {
	now, err := sub.reload(ctx, tx)
	if err != nil {
		return nil, err
	}
	if err := svc.checkEviction(ctx, tx, sub.holder); err != nil {
		return nil, err
	}
	s := now.sandbox
	saving, err := sandboxdb.ListSnapshots(ctx, tx, sandboxdb.SnapshotFilter{HostID: s.HostID, SandboxID: s.ID, States: []sandbox.SnapshotState{sandbox.SnapCreating}, Limit: 1})
	if err != nil || len(saving) > 0 || !s.Evictable() || len(verified) != 1+len(now.volumes) {
		return nil, cmp.Or(err, errStays)
	}
	for _, was := range verified {
		if c, err := durabledb.Get(ctx, tx, was.ID); !c.Durable() || c.Manifest != was.Manifest {
			return nil, cmp.Or(err, errStays)
		}
	}
	epoch := tx.Now.UnixMicro()
	spares := []sandbox.Spare{{Kind: sandbox.KindSandbox, ID: sub.ID, HostID: sub.holder, Generation: int64(sub.generation())}}
	for _, v := range now.volumes {
		if v.State != sandbox.VolumeReady || v.HostID != sub.holder {
			return nil, errStays
		}
		if _, err := moveVolume(ctx, tx, v, "", epoch); err != nil {
			return nil, err
		}
		spares = append(spares, sandbox.Spare{Kind: sandbox.KindVolume, ID: string(v.ID), HostID: sub.holder, Generation: epoch - 1})
	}
	if err := cmp.Or(durabledb.PutSpare(ctx, tx, spares[0]), sandboxdb.SettleExpiry(ctx, tx, &s)); err != nil {
		return nil, err
	}
	s.Evict()
	if _, err := sandboxdb.MoveSandbox(ctx, tx, s, sandbox.OnEvicted); err != nil {
		return nil, err
	}
	if err := svc.Routing.Enqueue(ctx, tx, s.ID); err != nil {
		return nil, err
	}
	return spares, audit.Record(audit.For(ctx, s.Tenant), tx, audit.ActionStateEvict, sub.ID, "host", string(sub.holder), "volumes", strconv.Itoa(len(now.volumes)))
}

// CheckStore returns an error unless the store of saved state responds at once.
func (svc *Service) CheckStore(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, briefTimeout)
	defer cancel()
	return svc.Transfer.Check(ctx)
}
