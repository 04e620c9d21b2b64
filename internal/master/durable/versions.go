package durable

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/master/transfer"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/durabledb"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// A version of a volume is one of its stored copies, which sandboxes mount read-only. The store keeps it while it
// has readers. Hosts cache it, and evict it on their own.

// shared runs a transfer once for all concurrent calls with the same key. It outlives them.
func (svc *Service) shared(ctx context.Context, key string, do func(context.Context) error) error {
	result := svc.caching.DoChan(key, func() (any, error) {
		ctx, cancel := svc.Tasks.Detach(ctx, svc.Timeout)
		defer cancel()
		return nil, do(ctx)
	})
	select {
	case r := <-result:
		return r.Err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// StoreVersion returns when the latest state of a free volume is a version.
func (svc *Service) StoreVersion(ctx context.Context, v sandbox.Volume) error {
	return svc.shared(ctx, fmt.Sprint(v.ID, "/", v.Version), func(ctx context.Context) error {
		_, err := svc.persist(ctx, v.Object(), upload{})
		return err
	})
}

// ProvideVersions returns when a host has the versions that a sandbox mounts.
func (svc *Service) ProvideVersions(ctx context.Context, s sandbox.Sandbox, to host.ID) error {
	for _, m := range spec.NamedVolumes(s) {
		if !m.ReadOnly {
			continue
		}
		if err := svc.provideVersion(ctx, s.Tenant, m.Name, m.Version, to); err != nil {
			return err
		}
	}
	return nil
}

// provideVersion also replaces a version that the host has found damaged.
func (svc *Service) provideVersion(ctx context.Context, tenant, name, version string, to host.ID) error {
	return svc.shared(ctx, tenant+"/"+version+"@"+string(to), func(ctx context.Context) error {
		row, err := store.Read(ctx, svc.DB, func(tx *store.Tx) (durabledb.Manifest, error) { return durabledb.GetManifest(ctx, tx, version) })
		if err != nil {
			return err
		}
		o := sandbox.Object{Kind: sandbox.KindVolume, ID: row.Object, Tenant: tenant, Name: name}
		return svc.install(ctx, sandbox.Copy{Object: o, Manifest: version}, to, transfer.Install{ReadOnly: true})
	})
}

// versions checks the versions that a sandbox or snapshot mounts.
func (in *Inspection) versions(ctx context.Context, sub subject) error {
	for _, name := range slices.Concat(sandboxdb.VersionsRead(sub.sandbox.Request), sandboxdb.VersionsRead(sub.snapshot.Request)) {
		once, _ := in.checkedVersions.LoadOrStore(name, sync.OnceValue(func() error { return in.svc.Transfer.Verify(ctx, sub.Tenant, name, in.read) }))
		switch err := once.(func() error)(); { // the map has no other type
		case isDamage(err):
			return dependencyError(fmt.Errorf("version %s of a read-only volume: %w", name, err), "restore the store's objects from a backup; until then it runs only on hosts that have that version")
		case err != nil:
			return err
		}
	}
	return nil
}

// expire retires a replaced manifest and returns true, unless it has gained a reader. New readers take the same lock.
func expire(ctx context.Context, tx *store.Tx, name string) (bool, error) {
	m, err := durabledb.LockManifest(ctx, tx, name)
	if err != nil {
		return false, err
	}
	if read, err := sandboxdb.IsRead(ctx, tx, name); read || err != nil {
		return false, err
	}
	if moved, err := durabledb.MoveManifest(ctx, tx, name, durabledb.Replaced, durabledb.Retired); !moved {
		return false, err
	}
	c, err := durabledb.Get(ctx, tx, m.Object)
	if err != nil {
		return false, err
	}
	return true, audit.Record(audit.For(audit.AsComponent(ctx, "collector"), c.Tenant), tx, audit.ActionStateExpire, m.Object, "copy", name)
}
