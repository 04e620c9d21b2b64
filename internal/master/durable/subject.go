package durable

import (
	"cmp"
	"context"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/durabledb"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// subject is an object with its rows, as one transaction read them.
type subject struct {
	sandbox.Object
	holder   host.ID // empty: only the copy exists
	stored   sandbox.Copy
	sandbox  sandbox.Sandbox  // zero for other kinds
	snapshot sandbox.Snapshot // likewise
	volumes  []sandbox.Volume // the volume itself, or those of the sandbox
}

func load(ctx context.Context, tx *store.Tx, o sandbox.Object) (sub subject, err error) {
	switch o.Kind {
	case sandbox.KindSandbox:
		if sub.sandbox, err = sandboxdb.GetSandbox(ctx, tx, sandbox.ID(o.ID)); err != nil {
			return sub, err
		}
		sub.Object, sub.holder = sub.sandbox.Object(), sub.sandbox.HostID
		sub.volumes, err = sandboxdb.ListVolumes(ctx, tx, sandboxdb.VolumeFilter{Owners: sandboxdb.OwnedBy(sub.Tenant), Holder: sub.sandbox.ID})
	case sandbox.KindSnapshot:
		sub.snapshot, err = masterdb.ReadySnapshot(ctx, tx, sandbox.SnapshotID(o.ID))
		sub.Object, sub.holder = sub.snapshot.Object(), sub.snapshot.HostID
	default:
		var v sandbox.Volume
		if v, err = sandboxdb.GetVolume(ctx, tx, o.Tenant, o.Name); err == nil && string(v.ID) != o.ID {
			err = fault.New(fault.VolumeNotFound, "%s was deleted", o)
		}
		sub.Object, sub.holder, sub.volumes = o, v.HostID, []sandbox.Volume{v}
	}
	if err == nil {
		sub.stored, err = durabledb.Get(ctx, tx, o.ID)
	}
	return sub, err
}

func (svc *Service) read(ctx context.Context, o sandbox.Object) (subject, error) {
	return store.Read(ctx, svc.DB, func(tx *store.Tx) (subject, error) { return load(ctx, tx, o) })
}

// reload locks and reads the object again. It fails if the object may have other data or another holder
// by now.
func (sub subject) reload(ctx context.Context, tx *store.Tx) (subject, error) {
	if err := durabledb.Lock(ctx, tx, sub.Object); err != nil {
		return sub, err
	}
	now, err := load(ctx, tx, sub.Object)
	if err == nil && (now.holder != sub.holder || now.sandbox.State != sub.sandbox.State || now.generation() != sub.generation() ||
		sub.Kind == sandbox.KindVolume && now.volumes[0].Version != sub.volumes[0].Version) {
		err = sub.overtaken()
	}
	return now, err
}

func (sub subject) generation() sandbox.Generation { return sub.sandbox.Lifecycle.Generation }

// family returns the ID of a sandbox or volume, or of a snapshot's source.
func (sub subject) family() string { return cmp.Or(string(sub.snapshot.SandboxID), sub.ID) }

func (sub subject) overtaken() error {
	return fault.New(fault.StateConflict, "%s was used, moved or deleted during its transfer", sub.Object)
}

// checkStopped returns an error if something may be writing to the object.
func (sub subject) checkStopped() error {
	switch {
	case sub.Kind == sandbox.KindVolume:
		return sub.volumes[0].CheckMountable()
	case sub.Kind == sandbox.KindSandbox && sub.sandbox.State != sandbox.Paused:
		return fault.New(fault.SandboxNotReady, "%s is %s, not paused", sub.Object, sub.sandbox.State)
	}
	return nil
}

// outdatedError is the error for a sandbox that has only an outdated copy.
func (sub subject) outdatedError() error {
	what := "it"
	if len(sub.volumes) > 0 {
		what = "it and its volumes"
	}
	return fault.New(fault.CopyOutdated, "%s has lost its host, and its durable copy would return %s to %s", sub.Object, what, sub.stored.AsOf.UTC().Format(time.RFC3339))
}
