package moves

import (
	"context"
	"math/rand/v2"
	"slices"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/copies"
	"github.com/paddock-dev/paddock/internal/master/placement"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/room"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/sandboxes/scheduler"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/durabledb"
)

// choose selects another host for an object. Unless m.dryRun is set, it reserves capacity there.
func (svc *Service) choose(ctx context.Context, sub copies.Subject, m move) (c placement.Choice, _ error) {
	r, err := svc.Copies.Constraints(ctx, sub)
	if err != nil {
		return c, err
	}
	if err := svc.Placer.Resolve(ctx, sub.Tenant, &r); err != nil {
		return c, err
	}
	needs, err := store.Read(ctx, svc.DB, func(tx *store.Tx) (host.Needs, error) { return sub.Needs(ctx, tx) })
	if err != nil {
		return c, err
	}
	if m.FilesOnly {
		needs = needs.FilesOnly()
	}
	r.Wake = m.Run
	disk := sub.Sandbox.Resources.DiskBytes
	if m.Run && !m.FilesOnly {
		r.Resources.DiskBytes += room.Need(disk, sub.InstalledBytes()) - disk
	} else if !m.Run {
		if svc.PausedDisk == host.ReserveSaved { // Otherwise the host reserves the sandbox's whole disk.
			r.WakeBytes = sub.Sandbox.Resources.DiskBytes
		}
		r.Resources = host.Resources{DiskBytes: r.Resources.DiskBytes - r.WakeBytes + sub.Sandbox.Lifecycle.SavedBytes}
	}
	r.Seed = rand.Uint64()
	r.Exclude = m.failed
	if sub.Holder != "" {
		r.Exclude = append(slices.Clone(m.failed), sub.Holder)
	}
	c.Request = placement.Requiring(r, needs)
	svc.Fleet.Invalidate() // A fresh view costs little next to a transfer.
	rules := svc.Placer.Rules.Load()
	if m.dryRun {
		c.Decision, err = svc.Placer.Decide(ctx, c.Request)
	} else if err = svc.Placer.Score(ctx, rules, &c.Request); err == nil {
		near := c.Request
		near.Pin = svc.hostOfFamily(ctx, sub, near)
		// The preferred host may have filled up meanwhile.
		if c.Decision, c.At, err = svc.Placer.Choose(ctx, rules, near); placement.IsNoFit(err) && near.Pin != c.Request.Pin {
			c.Decision, c.At, err = svc.Placer.Choose(ctx, rules, c.Request)
		}
	}
	if placement.IsNoFit(err) && sub.Kind == sandbox.KindSandbox && fault.Of(err) == fault.NoHost &&
		svc.Placer.Fits(ctx, placement.Requiring(r, needs.FilesOnly())) == nil {
		err = fault.Wrap(fault.MemoryIncompatible, err, "no other host can restore the memory of %s, but one can restore its files",
			sub.Object)
	}
	return c, err
}

// hostOfFamily returns a host that can take r and has another state of the same sandbox, whose pages the object would
// share there. It returns r.Pin if there is none.
func (svc *Service) hostOfFamily(ctx context.Context, sub copies.Subject, r scheduler.Request) host.ID {
	if sub.Kind == sandbox.KindVolume || r.Pin != "" {
		return r.Pin
	}
	hosts, _ := store.Read(ctx, svc.DB, func(tx *store.Tx) ([]host.ID, error) { // A failure only costs the preference.
		return durabledb.HostsOfFamily(ctx, tx, sub.Family())
	})
	for _, id := range hosts {
		pinned := r
		pinned.Pin = id
		there, err := svc.Placer.Decide(ctx, pinned)
		if err != nil || slices.Contains(r.Exclude, id) {
			continue
		}
		if !there.Evicts {
			return id
		}
		// The preference is not worth an eviction that another host would avoid.
		if anywhere, err := svc.Placer.Decide(ctx, r); err != nil || anywhere.Evicts {
			return id
		}
	}
	return ""
}

// Request returns what Relocate would ask of a host, so that a caller can wait for that much room.
func (svc *Service) Request(ctx context.Context, o sandbox.Object, opts Options) (scheduler.Request, error) {
	sub, err := svc.Copies.Lookup(ctx, o)
	if err != nil {
		return scheduler.Request{}, err
	}
	c, err := svc.choose(ctx, sub, move{Options: opts, dryRun: true})
	if c.Request.Sandbox != "" { // The request is complete, even if no host fits now.
		err = nil
	}
	return c.Request, err
}
