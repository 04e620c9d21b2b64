// Package homes says where a paused sandbox could live once it is on no host. It reads the rows that scheduler.Homes
// needs, so that eviction, expiry, drains, the removal of a host and `paddock verify` all get the same answer.
package homes

import (
	"context"
	"errors"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/copies"
	"github.com/paddock-dev/paddock/internal/master/deletion"
	"github.com/paddock-dev/paddock/internal/master/placement"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/room"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/sandboxes/scheduler"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// Finder answers from the database, and asks no host.
type Finder struct {
	Placer   *placement.Placer
	Deletion deletion.Guard // says which hosts count as silent
}

// Of returns the homes of sandboxes that are on no host, in the order of the list.
func (fi *Finder) Of(ctx context.Context, tx *store.Tx, list ...sandbox.Sandbox) ([]scheduler.Home, error) {
	hosts, err := sandboxdb.ListHosts(ctx, tx)
	if err != nil {
		return nil, err
	}
	demands, err := fi.demands(ctx, tx, list)
	if err != nil {
		return nil, err
	}
	empty := fi.emptied(tx, hosts)
	found := make([]scheduler.Home, len(list))
	for i, d := range demands {
		found[i] = fi.home(empty, d)
	}
	return found, nil
}

// AfterEviction returns the home that a sandbox would have if it left its host.
func (fi *Finder) AfterEviction(ctx context.Context, tx *store.Tx, sub copies.Subject) (scheduler.Home, error) {
	hosts, err := sandboxdb.ListHosts(ctx, tx)
	if err != nil {
		return scheduler.Home{}, err
	}
	d, err := fi.demand(ctx, tx, sub)
	if err != nil {
		return scheduler.Home{}, err
	}
	for i := range hosts {
		h := &hosts[i]
		if h.ID != sub.Holder {
			continue
		}
		// A host with a full disk is not ready, and the eviction is meant to change that.
		h.Ready = true
		// While the host offers less than the sandbox's disk and volumes, the sandbox cannot resume there even if it
		// stays, so its eviction takes nothing from it. Only saved state beyond that size is a reason to stay.
		h.Allocatable.DiskBytes = max(h.Allocatable.DiskBytes, d.diskAndVolumes)
	}
	return fi.home(fi.emptied(tx, hosts), d), nil
}

// Stranded is a sandbox on no host that would have no home without a certain host.
type Stranded struct {
	sandbox.Sandbox
	Cause error // why the remaining hosts do not suit it
}

// StrandedWithout returns the sandboxes on no host that can live on the host leaving, and on none of the hosts that remain.
func (fi *Finder) StrandedWithout(ctx context.Context, tx *store.Tx, leaving host.Record, remaining []host.Record) ([]Stranded, error) {
	list, err := sandboxdb.ListDetached(ctx, tx)
	if err != nil || len(list) == 0 {
		return nil, err
	}
	demands, err := fi.demands(ctx, tx, list)
	if err != nil {
		return nil, err
	}
	// A lowered quota or a full disk may be the very reason why the sandboxes were evicted, and either can be undone.
	leaving.Allocatable.DiskBytes = max(leaving.Allocatable.DiskBytes, leaving.Capacity.DiskBytes)
	alone, others := fi.emptied(tx, []host.Record{leaving}), fi.emptied(tx, remaining)
	var stranded []Stranded
	for i, d := range demands {
		if fi.home(alone, d).When == scheduler.Never {
			continue
		}
		if elsewhere := fi.home(others, d); elsewhere.When == scheduler.Never {
			stranded = append(stranded, Stranded{list[i], elsewhere.Cause})
		}
	}
	return stranded, nil
}

func (fi *Finder) emptied(tx *store.Tx, hosts []host.Record) *scheduler.EmptyFleet {
	return scheduler.NewEmptyFleet(hosts, fi.Deletion.HeardSince(tx.Now), tx.Now)
}

func (fi *Finder) home(empty *scheduler.EmptyFleet, d demand) scheduler.Home {
	if d.immovable != nil {
		return scheduler.Home{When: scheduler.Never, Cause: d.immovable}
	}
	return fi.Placer.Rules.Load().Scheduler.Homes(empty, d.request)
}

// demand is what a sandbox asks of a host that installs and resumes it.
type demand struct {
	request        scheduler.Request
	diskAndVolumes int64
	immovable      error // why no host can install it, whatever that host offers
}

func (fi *Finder) demand(ctx context.Context, tx *store.Tx, sub copies.Subject) (d demand, err error) {
	var needs host.Needs
	d.request, err = sub.Constraints(ctx, tx, fi.Placer.Rules.Load())
	if err == nil {
		needs, err = sub.Needs(ctx, tx)
	}
	class := fault.Of(err).Class
	if err != nil && (class == fault.ClassInvalid || class == fault.ClassNotFound || errors.Is(err, fault.Unsupported)) {
		return demand{immovable: err}, nil
	}
	d.request = placement.Requiring(d.request, needs)
	d.diskAndVolumes = d.request.Resources.DiskBytes
	disk := sub.Sandbox.Resources.DiskBytes
	d.request.Resources.DiskBytes += room.Need(disk, sub.InstalledBytes()) - disk
	return d, err
}

// demands reads the copies of all sandboxes at once, and volumes only for the sandboxes that have any.
func (fi *Finder) demands(ctx context.Context, tx *store.Tx, list []sandbox.Sandbox) ([]demand, error) {
	stored, err := copies.Of(ctx, tx, list)
	if err != nil {
		return nil, err
	}
	all := make([]demand, len(list))
	for i, s := range list {
		sub := copies.Subject{Object: s.Object(), Sandbox: s, Stored: stored[string(s.ID)]}
		if sub.Stored.Manifest == "" {
			all[i].immovable = fault.New(fault.DurableCopyMissing, "sandbox %s has no durable copy", s.ID)
			continue
		}
		if len(s.Options.Volumes) > 0 {
			if sub, err = copies.Load(ctx, tx, s.Object()); err != nil {
				return nil, err
			}
		}
		if all[i], err = fi.demand(ctx, tx, sub); err != nil {
			return nil, err
		}
	}
	return all, nil
}
