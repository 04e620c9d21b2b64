package holders

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/copies"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/durabledb"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// checkAnswered refuses the use of an object after a restore while some host cannot say what it has.
func checkAnswered(all map[host.ID]Inventory, o sandbox.Object) error {
	for on, has := range all {
		if has == nil {
			return &fault.Error{
				Code:    fault.HostUnreachable,
				Message: fmt.Sprintf("the database was restored, and the silent host %s may have a later state of %s", on, o),
				Remedy:  "retry when that host is back, or ask the operator to remove it and to run `paddock recover`",
			}
		}
	}
	return nil
}

// ReviewVolumes is called before volumes are mounted. After a restore of the database, it marks a volume as lost if it
// has moved and changed since the backup. It skips a volume that does not exist, which the caller reports.
func (svc *Service) ReviewVolumes(ctx context.Context, tenant string, names []string) error {
	if !svc.Copies.AwaitSurvey(ctx) {
		return nil
	}
	var objects []sandbox.Object
	err := svc.DB.View(ctx, func(tx *store.Tx) error {
		for _, name := range names {
			if v, err := sandboxdb.GetVolume(ctx, tx, tenant, name); err == nil {
				objects = append(objects, v.Object())
			} else if !errors.Is(err, fault.VolumeNotFound) {
				return err
			}
		}
		return nil
	})
	if err == nil {
		_, err = svc.Review(ctx, objects...)
	}
	return err
}

// Review checks objects against all hosts after a restore of the database. It takes an object from its listed host if
// another host has a later state, and reports whether it did so for any. Only an object that has been uploaded can have
// moved.
func (svc *Service) Review(ctx context.Context, objects ...sandbox.Object) (released bool, _ error) {
	var all map[host.ID]Inventory
	for _, o := range objects {
		sub, err := svc.Copies.Lookup(ctx, o)
		if err != nil {
			return false, err
		}
		if sub.Stored.ID == "" || sub.Holder == "" {
			continue
		}
		if all == nil {
			if all, err = svc.Inventories(ctx); err != nil {
				return false, err
			}
		}
		if err := checkAnswered(all, o); err != nil {
			return false, err
		}
		var gone bool
		err = svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) (err error) {
			gone, err = svc.ReleaseIfSuperseded(ctx, tx, o.ID, all)
			return err
		})
		if err != nil {
			return false, err
		}
		released = released || gone
	}
	return released, nil
}

// ReleaseIfSuperseded takes an object from the host on which a restored database lists it, if that host has only
// what a later move left behind. The later state can then be recovered from the other host's quarantine.
func (svc *Service) ReleaseIfSuperseded(ctx context.Context, tx *store.Tx, id string, all map[host.ID]Inventory) (bool, error) {
	c, err := durabledb.Get(ctx, tx, id)
	if err != nil || c.ID == "" || c.Kind == sandbox.KindSnapshot {
		return false, err
	}
	sub, err := copies.Load(ctx, tx, c.Object)
	if err != nil && fault.Of(err).Class == fault.ClassNotFound {
		return false, nil
	} else if err != nil {
		return false, err
	}
	later, err := laterHost(ctx, tx, sub, all)
	if later == "" || err != nil {
		return false, err
	}
	svc.Log.WarnContext(ctx,
		"another host has a later state than the one that the restored database lists; see `paddock host quarantine list`",
		slog.String("id", id), slog.String("host_id", string(later)))
	// A sandbox and its volumes must return to the same moment, so all of their copies become outdated.
	for _, part := range sub.Parts("") {
		var least int64
		if part.ID == id || all[later][part.ID].Version > all[sub.Holder][part.ID].Version {
			least = all[sub.Holder][part.ID].Version + 1
		}
		if err := durabledb.RequireNewer(ctx, tx, part.ID, least); err != nil {
			return false, err
		}
	}
	if sub.Kind == sandbox.KindSandbox {
		if c, err := svc.ReleaseSandbox(ctx, tx, sub.Sandbox); err != nil || c.Manifest == "" {
			return false, err
		}
	}
	for _, v := range sub.Volumes {
		if v.State != sandbox.VolumeReady {
			continue
		}
		if _, err := ReleaseVolume(ctx, tx, v); err != nil {
			return false, err
		}
	}
	return true, nil
}

// laterHost returns a host that has a later state of the object than its holder. It ignores the former holders
// that the database knows, whose state a user may have given up.
func laterHost(ctx context.Context, tx *store.Tx, sub copies.Subject, all map[host.ID]Inventory) (host.ID, error) {
	listed, ok := all[sub.Holder][sub.ID]
	if !ok || sub.Kind == sandbox.KindVolume && sub.Volumes[0].Holder != "" { // A mounted volume follows its sandbox.
		return "", nil
	}
	for _, on := range slices.Sorted(maps.Keys(all)) {
		if all[on][sub.ID].Version <= listed.Version {
			continue
		}
		if known, err := durabledb.HasSpare(ctx, tx, sub.ID, on); !known {
			return on, err
		}
	}
	return "", nil
}
