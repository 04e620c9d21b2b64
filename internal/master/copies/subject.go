package copies

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/master/placement"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/sandboxes/scheduler"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/durabledb"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// Subject is an object with its rows, as one transaction read them.
type Subject struct {
	sandbox.Object
	Holder   host.ID // It is empty if the object is only in the store.
	Stored   sandbox.Copy
	Sandbox  sandbox.Sandbox  // zero unless the object is a sandbox
	Snapshot sandbox.Snapshot // zero unless the object is a snapshot
	Volumes  []sandbox.Volume // the volume itself, or those of the sandbox
}

// Load reads the rows of an object.
func Load(ctx context.Context, tx *store.Tx, o sandbox.Object) (sub Subject, err error) {
	switch o.Kind {
	case sandbox.KindSandbox:
		if sub.Sandbox, err = sandboxdb.GetSandbox(ctx, tx, sandbox.ID(o.ID)); err != nil {
			return sub, err
		}
		sub.Object = sub.Sandbox.Object()
		sub.Holder = sub.Sandbox.HostID
		sub.Volumes, err = sandboxdb.ListVolumes(ctx, tx, sandboxdb.VolumeFilter{
			Owners: sandboxdb.OwnedBy(sub.Tenant), Holder: sub.Sandbox.ID,
		})
	case sandbox.KindSnapshot:
		sub.Snapshot, err = masterdb.ReadySnapshot(ctx, tx, sandbox.SnapshotID(o.ID))
		sub.Object = sub.Snapshot.Object()
		sub.Holder = sub.Snapshot.HostID
	default:
		var v sandbox.Volume
		if v, err = sandboxdb.GetVolume(ctx, tx, o.Tenant, o.Name); err == nil && string(v.ID) != o.ID {
			err = fault.New(fault.VolumeNotFound, "%s was deleted", o)
		}
		sub.Object = o
		sub.Holder = v.HostID
		sub.Volumes = []sandbox.Volume{v}
	}
	if err == nil {
		sub.Stored, err = durabledb.Get(ctx, tx, o.ID)
	}
	return sub, err
}

// Lookup reads the rows of an object in a transaction of its own.
func (svc *Service) Lookup(ctx context.Context, o sandbox.Object) (Subject, error) {
	return store.Read(ctx, svc.DB, func(tx *store.Tx) (Subject, error) { return Load(ctx, tx, o) })
}

// Reload locks and reads the object again. It fails if the object may have other data or another holder
// by now.
func (sub Subject) Reload(ctx context.Context, tx *store.Tx) (Subject, error) {
	if err := durabledb.Lock(ctx, tx, sub.Object); err != nil {
		return sub, err
	}
	now, err := Load(ctx, tx, sub.Object)
	if err == nil && (now.Holder != sub.Holder || now.Sandbox.State != sub.Sandbox.State || now.Generation() != sub.Generation() ||
		sub.Kind == sandbox.KindVolume && now.Volumes[0].Version != sub.Volumes[0].Version) {
		err = sub.Overtaken()
	}
	return now, err
}

func (sub Subject) Generation() sandbox.Generation { return sub.Sandbox.Lifecycle.Generation }

// InstalledBytes returns the disk space that a sandbox's saved state would take on a host that installs it. On its
// own host it may take less, because it shares pages with a snapshot there.
func (sub Subject) InstalledBytes() int64 {
	if sub.Stored.Current {
		return max(sub.Sandbox.Lifecycle.SavedBytes, sub.Stored.Bytes)
	}
	return sub.Sandbox.Lifecycle.SavedBytes
}

// Family returns the ID under which related states share their data. For a snapshot it is that of its sandbox, and
// otherwise the object's own.
func (sub Subject) Family() string { return cmp.Or(string(sub.Snapshot.SandboxID), sub.ID) }

// Overtaken returns the error for an object that has changed during its transfer.
func (sub Subject) Overtaken() error {
	return fault.New(fault.StateConflict, "%s was used, moved or deleted during its transfer", sub.Object)
}

// CheckStopped returns an error if something may be writing to the object.
func (sub Subject) CheckStopped() error {
	switch {
	case sub.Kind == sandbox.KindVolume:
		return sub.Volumes[0].CheckMountable()
	case sub.Kind == sandbox.KindSandbox && sub.Sandbox.State != sandbox.Paused:
		return fault.New(fault.SandboxNotReady, "%s is %s, not paused", sub.Object, sub.Sandbox.State)
	}
	return nil
}

// OutdatedError is the error for a sandbox that has only an outdated copy.
func (sub Subject) OutdatedError() error {
	what := "it"
	if len(sub.Volumes) > 0 {
		what = "it and its volumes"
	}
	return fault.New(fault.CopyOutdated, "%s has lost its host, and its durable copy would return %s to %s",
		sub.Object, what, sub.Stored.AsOf.UTC().Format(time.RFC3339))
}

// Constraints returns what an object requires of a host, apart from what its copy needs.
func (svc *Service) Constraints(ctx context.Context, sub Subject) (scheduler.Request, error) {
	return store.Read(ctx, svc.DB, func(tx *store.Tx) (scheduler.Request, error) {
		return sub.Constraints(ctx, tx, svc.Placer.Rules.Load())
	})
}

// Constraints is like Service.Constraints, inside a transaction.
func (sub Subject) Constraints(ctx context.Context, tx *store.Tx, rules *placement.Rules) (r scheduler.Request, err error) {
	n := sub.Snapshot
	switch sub.Kind {
	case sandbox.KindSandbox:
		r, err = rules.Constraints(ctx, tx, sub.Sandbox)
	case sandbox.KindSnapshot:
		r, err = rules.Constraints(ctx, tx, sandbox.Sandbox{
			ID: n.SandboxID, Tenant: n.Tenant, TemplateID: n.TemplateID, Request: n.Request, Lifecycle: sandbox.Lifecycle{Driver: n.Driver},
		})
		// The copy can be larger than the snapshot, which shares pages on its own host.
		r.Resources = host.Resources{DiskBytes: max(n.Bytes, sub.Stored.Bytes)}
	}
	for _, v := range sub.Volumes {
		r.Volumes = true
		r.Resources.DiskBytes += v.Bytes
	}
	r.Sandbox = sandbox.ID(sub.ID)
	r.Artifact = cmp.Or(sub.Stored.ArtifactID, r.Artifact)
	return r, err
}

// Needs returns what a host needs to restore the object, such as a runtime and CPU features. Before the first upload,
// it assumes those of the holder, and the host that installs the copy checks the runtime itself.
func (sub Subject) Needs(ctx context.Context, tx *store.Tx) (n host.Needs, _ error) {
	if sub.Stored.Current || sub.Holder == "" {
		if err := json.Unmarshal(sub.Stored.Needs, &n); err != nil {
			return n, err
		}
		return markRuntime(ctx, tx, n)
	}
	f, err := sandboxdb.GetHost(ctx, tx, sub.Holder)
	switch {
	case err != nil:
		return n, err
	case f.Restore == nil:
		return n, &fault.Error{
			Code: fault.Unsupported, Message: "host " + string(f.ID) + ": " + f.Restore.Lacks(n), Remedy: "upgrade the host",
		}
	case sub.Kind == sandbox.KindVolume:
		return n, nil
	}
	n.Arch = f.Restore.Arch
	if sub.Sandbox.State.Runs() || sub.Sandbox.Lifecycle.WithMemory || sub.Snapshot.WithMemory {
		n = f.MemoryNeeds(cmp.Or(sub.Sandbox.Lifecycle.Driver, sub.Snapshot.Driver, host.DriverRunsc))
		if sub.Sandbox.Resources.GPUs > 0 {
			n.GPU = f.Restore.GPU
		}
	}
	return markRuntime(ctx, tx, n)
}

// SnapshotNeeds returns what another host needs to start a sandbox from a snapshot, or nil if the snapshot cannot leave
// its host. stored is true if the snapshot has a current copy, so that its host need not upload it first.
func SnapshotNeeds(ctx context.Context, tx *store.Tx, n sandbox.Snapshot) (_ *host.Needs, stored bool, err error) {
	sub := Subject{Object: n.Object(), Holder: n.HostID, Snapshot: n}
	if sub.Stored, err = durabledb.Get(ctx, tx, n.ID); err != nil {
		return nil, false, err
	}
	needs, err := sub.Needs(ctx, tx)
	if errors.Is(err, fault.Unsupported) || errors.Is(err, fault.HostUnknown) {
		return nil, false, nil
	}
	return &needs, sub.Stored.Current, err
}

// Parts returns the objects that an upload of sub stores, by the names of their manifests.
func (sub Subject) Parts(name string) map[string]sandbox.Object {
	parts := map[string]sandbox.Object{name: sub.Object}
	if sub.Kind == sandbox.KindSandbox {
		for _, v := range sub.Volumes {
			parts[name+"-"+string(v.ID)] = v.Object()
		}
	}
	return parts
}
