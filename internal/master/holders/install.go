package holders

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/copies"
	"github.com/paddock-dev/paddock/internal/master/transfer"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/durabledb"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

// Install puts a copy, its template and its runtime on a host, and records whether the copy was readable.
func (svc *Service) Install(ctx context.Context, c sandbox.Copy, to host.ID, req transfer.Install) error {
	req.Tenant = c.Tenant
	req.Name = c.Manifest
	if copies.IsCorrupt(c) {
		req.Family = "" // Without a family, the host reuses none of its own data, and so reads the whole copy.
	}
	if c.WithMemory && !req.FilesOnly {
		// Placement checks this too, but it may not have known the runtime before the upload.
		if err := svc.Copies.CheckRuntime(ctx, c); err != nil {
			return fmt.Errorf("install %s: %w", c.Object, err)
		}
	}
	err := svc.Copies.WhileRegistered(ctx, to, func(ctx context.Context, f host.Record) error {
		for fetched, supplied := false, false; ; {
			usage, err := svc.Copies.Transfer.Install(ctx, f, req)
			svc.Fleet.ObserveUsage(to, usage)
			if !supplied && errors.Is(err, fault.MemoryIncompatible) {
				var failed error
				if supplied, failed = svc.supplyRuntime(ctx, c, f); !supplied || failed != nil {
					return cmp.Or(failed, err)
				}
				continue
			}
			if fetched || !errors.Is(err, fault.ArtifactNotFound) {
				return err
			}
			fetched = true
			a, err := store.Read(ctx, svc.DB, func(tx *store.Tx) (template.Artifact, error) {
				return templatedb.GetArtifact(ctx, tx, c.ArtifactID)
			})
			if err == nil {
				err = svc.Fetcher.FetchArtifact(ctx, a, f)
			}
			if err != nil {
				return err
			}
		}
	})
	if copies.IsDamage(err) {
		err = errors.Join(err, svc.Copies.SetDamage(ctx, c, err.Error()))
	} else if err == nil && copies.IsCorrupt(c) && c.Kind != sandbox.KindSnapshot && !req.FilesOnly {
		// The host has read the whole copy, which the install of a snapshot or of only the files does not prove.
		err = svc.Copies.SetDamage(ctx, c, "")
	}
	if err != nil {
		return fmt.Errorf("install %s on host %s: %w", c.Object, to, err)
	}
	return nil
}

// CacheSnapshot installs a snapshot as a spare. If it has no holder, the host becomes its holder.
func (svc *Service) CacheSnapshot(ctx context.Context, o sandbox.Object, to host.ID) error {
	var sub copies.Subject
	record := func(installed bool) error {
		return svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) (err error) {
			if err := durabledb.Lock(ctx, tx, o); err != nil {
				return err
			}
			if sub, err = copies.Load(ctx, tx, o); err != nil || sub.Holder == to {
				return err
			}
			if !installed || sub.Holder != "" {
				_, err := expectData(ctx, tx, sandbox.Spare{Kind: o.Kind, ID: o.ID, HostID: to, Lock: copies.MoveLock(o.ID)})
				return err
			}
			if err := durabledb.ForgetSpare(ctx, tx, o.ID, to); err != nil {
				return err
			}
			return moveSnapshot(ctx, tx, sub.Snapshot, to)
		})
	}
	if err := record(false); err != nil {
		return err
	}
	if err := svc.Install(ctx, sub.Stored, to, transfer.Install{Family: sub.Family()}); err != nil {
		return err
	}
	return record(true)
}

// ProvideVersions makes sure that a host has the versions of the read-only volumes that a sandbox mounts.
func (svc *Service) ProvideVersions(ctx context.Context, s sandbox.Sandbox, to host.ID) error {
	for _, m := range s.Options.Volumes {
		if !m.ReadOnly {
			continue
		}
		if err := svc.ProvideVersion(ctx, s.Tenant, m.Name, m.Version, to); err != nil {
			return err
		}
	}
	return nil
}

// ProvideVersion installs one version of a read-only volume on a host. It replaces a version that the host has found
// damaged.
func (svc *Service) ProvideVersion(ctx context.Context, tenant, name, version string, to host.ID) error {
	return svc.Copies.Once(ctx, tenant+"/"+version+"@"+string(to), func(ctx context.Context) error {
		row, err := store.Read(ctx, svc.DB, func(tx *store.Tx) (durabledb.Manifest, error) {
			return durabledb.GetManifest(ctx, tx, version)
		})
		if err != nil {
			return err
		}
		o := sandbox.Object{Kind: sandbox.KindVolume, ID: row.Object, Tenant: tenant, Name: name}
		return svc.Install(ctx, sandbox.Copy{Object: o, Manifest: version}, to, transfer.Install{ReadOnly: true})
	})
}

// supplyRuntime gives a host the runtime of a copy, and reports whether there was one to give.
func (svc *Service) supplyRuntime(ctx context.Context, c sandbox.Copy, to host.Record) (bool, error) {
	var n host.Needs
	if to.Restore == nil || !to.Restore.TakesRuntimes {
		return false, nil
	}
	if err := json.Unmarshal(c.Needs, &n); err != nil {
		return false, err
	}
	r, found, err := svc.Copies.StoredRuntime(ctx, n)
	if !found {
		return false, err
	}
	return true, svc.Copies.Transfer.InstallRuntime(ctx, to, r)
}
