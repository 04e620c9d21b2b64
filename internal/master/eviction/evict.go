package eviction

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
	"github.com/paddock-dev/paddock/internal/master/copies"
	"github.com/paddock-dev/paddock/internal/master/holders"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/sandboxes/scheduler"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/durabledb"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

// These errors say why a sandbox was not evicted. None of them counts as a failure.
var (
	errNotAllowed  = errors.New("nothing may be evicted from the host")
	errStays       = errors.New("the sandbox may not be evicted now")
	errCannotLeave = errors.New("no host could take the sandbox back")
)

// checkAllowed returns errNotAllowed unless the installation and its store let sandboxes leave a host.
func (ev *Evictor) checkAllowed(ctx context.Context, f host.Record) error {
	if ev.PausedDisk != host.ReserveSaved {
		return errNotAllowed
	}
	if ev.StoreDir != "" {
		if own := ev.readStoreDisk(); own == "" || f.Disk == "" || own == f.Disk {
			return errNotAllowed
		}
	}
	return ev.DB.View(ctx, func(tx *store.Tx) error { return ev.checkEviction(ctx, tx, f.ID) })
}

func (ev *Evictor) checkEviction(ctx context.Context, tx *store.Tx, from host.ID) error {
	if verdict, err := ev.Deletion.Check(ctx, tx, from); !verdict.Allowed() {
		return cmp.Or(err, errNotAllowed)
	}
	return nil
}

// evict takes one sandbox, with its volumes, from its host. It takes no lock while it uploads the copy and reads it
// back. A wake-up in that time does not wait, and makes the eviction's commit fail.
func (ev *Evictor) evict(ctx context.Context, in *copies.Inspection, f host.Record, id sandbox.ID) error {
	sub, err := ev.store(ctx, f, sandbox.Object{Kind: sandbox.KindSandbox, ID: string(id)})
	if err != nil {
		return err
	}
	if l, err := ev.Copies.CompareStore(ctx); err != nil || l.Problem != "" {
		return cmp.Or(err, errNotAllowed)
	}
	stored, err := ev.verify(ctx, in, sub)
	if err != nil {
		return err
	}
	// A row from a restored database can be behind its host, which may run the sandbox by now.
	if reported, err := ev.Copies.AskHost(ctx, f.ID, id); err != nil ||
		reported.GetState() != hostpb.SandboxState_SANDBOX_STATE_PAUSED || reported.GetGeneration() > int64(sub.Generation()) {
		return cmp.Or(err, errStays)
	}
	locked, err := ev.DB.WithLock(ctx, copies.MoveLock(sub.ID), 0, func(ctx context.Context) error {
		var spares []sandbox.Spare
		err := ev.DB.UpdateWithRetry(ctx, func(tx *store.Tx) (err error) {
			spares, err = ev.commitEviction(ctx, tx, sub, stored)
			return err
		})
		if err != nil {
			return err
		}
		ev.Log.InfoContext(ctx, "evicted a paused sandbox to the object store",
			slog.String("sandbox_id", sub.ID), slog.String("host_id", string(f.ID)))
		ev.Copies.AdvanceStore(ctx)
		for i := 0; err == nil && i < len(spares); i++ { // Package stategc removes whatever remains after a failure.
			err = ev.Holders.RemoveSpare(ctx, f, spares[i])
		}
		return err
	})
	if err == nil && !locked {
		return errStays
	}
	return err
}

// store returns a sandbox that may leave its host and has a current copy, which it uploads if necessary.
func (ev *Evictor) store(ctx context.Context, f host.Record, o sandbox.Object) (copies.Subject, error) {
	sub, err := ev.Copies.Lookup(ctx, o)
	switch now, _ := ev.Fleet.Now(); {
	case err != nil:
		return sub, err
	case sub.Holder != f.ID || !sub.Sandbox.Evictable():
		return sub, errStays
	case !sub.Stored.Durable() && (!ev.Uploads || now.Before(sub.Stored.RetryAt)):
		return sub, errStays
	}
	if err := ev.checkReturn(ctx, sub); err != nil {
		return sub, err
	}
	if ev.Uploads {
		if _, err := ev.Copies.Upload(ctx, sub.Object, copies.UploadOptions{}); err != nil {
			return sub, err
		}
	}
	if sub, err = ev.Copies.Lookup(ctx, o); err != nil || sub.Holder != f.ID || !sub.Stored.Durable() {
		return sub, cmp.Or(err, errStays)
	}
	return sub, ev.checkReturn(ctx, sub) // Only the copy shows its full size, and the runtime that it needs.
}

// checkReturn returns an error unless the sandbox's host, or another, could install it again now. A resume on the
// host that has its state checks much less.
func (ev *Evictor) checkReturn(ctx context.Context, sub copies.Subject) error {
	home, err := store.Read(ctx, ev.DB, func(tx *store.Tx) (scheduler.Home, error) { return ev.Homes.AfterEviction(ctx, tx, sub) })
	switch {
	case err != nil, home.When == scheduler.Now:
		return err
	case home.When == scheduler.Later: // It can leave as soon as a host is back.
		return errStays
	}
	return errCannotLeave
}

// verify reads all that the store must have for a sandbox, and returns the copies of it and its volumes.
func (ev *Evictor) verify(ctx context.Context, in *copies.Inspection, sub copies.Subject) ([]sandbox.Copy, error) {
	stored, err := ev.Copies.CopiesOf(ctx, sub)
	if err != nil {
		return nil, err
	}
	if len(stored) != 1+len(sub.Volumes) || slices.ContainsFunc(stored, func(c sandbox.Copy) bool { return !c.Durable() }) {
		return nil, errStays
	}
	if err := ev.verifyImage(ctx, sub.Stored.ArtifactID); err != nil {
		return nil, err
	}
	for _, c := range stored {
		if err := in.Check(ctx, c); err != nil {
			return nil, err
		}
	}
	return stored, nil
}

// verifiedImages remembers when the content of templates' images was last read. That they exist is checked each time.
type verifiedImages struct {
	mu sync.Mutex
	at map[template.ArtifactID]time.Time
}

func (ev *Evictor) verifyImage(ctx context.Context, id template.ArtifactID) error {
	v := &ev.verified
	v.mu.Lock()
	maps.DeleteFunc(v.at, func(_ template.ArtifactID, at time.Time) bool {
		return time.Since(at) > copies.AuditIntervals*ev.Copies.Interval
	})
	_, recent := v.at[id]
	v.mu.Unlock()
	if recent {
		return nil
	}
	if _, err := ev.Images.Ensure(ctx, id, roleapi.CheckContent); err != nil {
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
func (ev *Evictor) commitEviction(ctx context.Context, tx *store.Tx, sub copies.Subject, verified []sandbox.Copy) ([]sandbox.Spare, error) {
	now, err := sub.Reload(ctx, tx)
	if err != nil {
		return nil, err
	}
	if err := ev.checkEviction(ctx, tx, sub.Holder); err != nil {
		return nil, err
	}
	s := now.Sandbox
	saving, err := sandboxdb.ListSnapshots(ctx, tx, sandboxdb.SnapshotFilter{
		HostID: s.HostID, SandboxID: s.ID, States: []sandbox.SnapshotState{sandbox.SnapCreating}, Limit: 1,
	})
	if err != nil || len(saving) > 0 || !s.Evictable() || len(verified) != 1+len(now.Volumes) {
		return nil, cmp.Or(err, errStays)
	}
	for _, was := range verified {
		if c, err := durabledb.Get(ctx, tx, was.ID); !c.Durable() || c.Manifest != was.Manifest {
			return nil, cmp.Or(err, errStays)
		}
	}
	epoch := tx.Now.UnixMicro()
	spares := []sandbox.Spare{{Kind: sandbox.KindSandbox, ID: sub.ID, HostID: sub.Holder, Generation: int64(sub.Generation())}}
	for _, v := range now.Volumes {
		if v.State != sandbox.VolumeReady || v.HostID != sub.Holder {
			return nil, errStays
		}
		if _, err := holders.MoveVolume(ctx, tx, v, "", epoch); err != nil {
			return nil, err
		}
		spares = append(spares, sandbox.Spare{Kind: sandbox.KindVolume, ID: string(v.ID), HostID: sub.Holder, Generation: epoch - 1})
	}
	if err := cmp.Or(durabledb.PutSpare(ctx, tx, spares[0]), sandboxdb.SettleExpiry(ctx, tx, &s)); err != nil {
		return nil, err
	}
	s.Evict()
	if _, err := sandboxdb.MoveSandbox(ctx, tx, s, sandbox.OnEvicted); err != nil {
		return nil, err
	}
	if err := ev.Routing.Enqueue(ctx, tx, s.ID); err != nil {
		return nil, err
	}
	return spares, audit.Record(audit.For(ctx, s.Tenant), tx, audit.ActionStateEvict,
		sub.ID, "host", string(sub.Holder), "volumes", strconv.Itoa(len(now.Volumes)))
}
