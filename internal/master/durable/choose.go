package durable

import (
	"cmp"
	"context"
	"encoding/json"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/placement"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/sandboxes/scheduler"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/durabledb"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// constraints returns what an object requires of a host, apart from what its copy needs.
func (svc *Service) constraints(ctx context.Context, sub subject) (r scheduler.Request, err error) {
	switch n := sub.snapshot; sub.Kind {
	case sandbox.KindSandbox:
		r, err = svc.Constraints(ctx, sub.sandbox)
	case sandbox.KindSnapshot:
		r, err = svc.Constraints(ctx, sandbox.Sandbox{ID: n.SandboxID, Tenant: n.Tenant, TemplateID: n.TemplateID, Request: n.Request, Lifecycle: sandbox.Lifecycle{Driver: n.Driver}})
		r.Resources = host.Resources{DiskBytes: max(n.Bytes, sub.stored.Bytes)} // on its own host, it may share pages
	}
	for _, v := range sub.volumes {
		r.Volumes, r.Resources.DiskBytes = true, r.Resources.DiskBytes+v.Bytes
	}
	r.Sandbox, r.Artifact = sandbox.ID(sub.ID), cmp.Or(sub.stored.ArtifactID, r.Artifact)
	return r, err
}

// needs returns what a host needs to restore the object. Before an upload, it is derived from the holder,
// and the target checks the runtime when it installs the copy.
func (sub subject) needs(ctx context.Context, tx *store.Tx) (n host.Needs, _ error) {
	if sub.stored.Current || sub.holder == "" {
		if err := json.Unmarshal(sub.stored.Needs, &n); err != nil {
			return n, err
		}
		return markSupplied(ctx, tx, n)
	}
	f, err := sandboxdb.GetHost(ctx, tx, sub.holder)
	switch {
	case err != nil:
		return n, err
	case f.Restore == nil:
		return n, &fault.Error{Code: fault.Unsupported, Message: "host " + string(f.ID) + ": " + f.Restore.Lacks(n), Remedy: "upgrade the host"}
	case sub.Kind == sandbox.KindVolume:
		return n, nil
	}
	n.Arch = f.Restore.Arch
	if sub.sandbox.State.Runs() || sub.sandbox.Lifecycle.WithMemory || sub.snapshot.WithMemory {
		n = f.MemoryNeeds(cmp.Or(sub.sandbox.Lifecycle.Driver, sub.snapshot.Driver, host.DriverRunsc))
	}
	return markSupplied(ctx, tx, n)
}

// Requiring returns r for the hosts that can restore state with these needs.
func Requiring(r scheduler.Request, n host.Needs) scheduler.Request {
	other := r.Unfit
	r.Unfit = func(f *host.Record) string {
		if why := f.Restore.Lacks(n); why != "" || other == nil {
			return why
		}
		return other(f)
	}
	return r
}

// choose selects another host for an object. Unless m.dryRun is set, it reserves capacity there.
func (svc *Service) choose(ctx context.Context, sub subject, m move) (c placement.Choice, _ error) {
	r, err := svc.constraints(ctx, sub)
	if err != nil {
		return c, err
	}
	needs, err := store.Read(ctx, svc.DB, func(tx *store.Tx) (host.Needs, error) { return sub.needs(ctx, tx) })
	if err != nil {
		return c, err
	}
	if m.FilesOnly {
		needs = needs.FilesOnly()
	}
	if r.Wake = m.Run; !m.Run {
		if mode, err := svc.PausedDisk.Get(ctx); err != nil {
			return c, err
		} else if mode == host.ReserveSaved { // otherwise the host reserves the whole disk
			r.WakeBytes = sub.sandbox.Resources.DiskBytes
		}
		r.Resources = host.Resources{DiskBytes: r.Resources.DiskBytes - r.WakeBytes + sub.sandbox.Lifecycle.SavedBytes}
	}
	if r.Seed, r.Exclude = rand.Uint64(), m.failed; sub.holder != "" {
		r.Exclude = append(slices.Clone(m.failed), sub.holder)
	}
	c.Request = Requiring(r, needs)
	svc.Fleet.Invalidate() // a fresh view costs little next to a transfer
	if rules := svc.Placer.Rules.Load(); m.dryRun {
		c.Decision, err = svc.decide(ctx, c.Request)
	} else if err = svc.Placer.Score(ctx, rules, &c.Request); err == nil {
		near := c.Request
		if !m.Run {
			near.Pin = svc.hostOfFamily(ctx, sub, near)
		}
		if c.Decision, c.At, err = svc.Placer.Choose(ctx, rules, near); placement.IsNoFit(err) && near.Pin != c.Request.Pin { // it has filled up
			c.Decision, c.At, err = svc.Placer.Choose(ctx, rules, c.Request)
		}
	}
	if placement.IsNoFit(err) && sub.Kind == sandbox.KindSandbox && fault.Of(err) == fault.NoHost && svc.Fits(ctx, Requiring(r, needs.FilesOnly())) == nil {
		err = fault.Wrap(fault.MemoryIncompatible, err, "no other host can restore the memory of %s, but one can restore its files", sub.Object)
	}
	return c, err
}

// hostOfFamily returns a host that can take r and has another state of the same sandbox, whose pages the object would
// share there. It returns r.Pin if there is none.
func (svc *Service) hostOfFamily(ctx context.Context, sub subject, r scheduler.Request) host.ID {
	if sub.Kind == sandbox.KindVolume || r.Pin != "" {
		return r.Pin
	}
	hosts, _ := store.Read(ctx, svc.DB, func(tx *store.Tx) ([]host.ID, error) { // it is only a preference
		return durabledb.HostsOfFamily(ctx, tx, sub.family())
	})
	for _, r.Pin = range hosts {
		if !slices.Contains(r.Exclude, r.Pin) && svc.Fits(ctx, r) == nil {
			return r.Pin
		}
	}
	return ""
}

// Request returns what a host needs for Relocate.
func (svc *Service) Request(ctx context.Context, o sandbox.Object, opts Options) (scheduler.Request, error) {
	sub, err := svc.read(ctx, o)
	if err != nil {
		return scheduler.Request{}, err
	}
	c, err := svc.choose(ctx, sub, move{Options: opts, dryRun: true})
	if c.Request.Sandbox != "" { // whether or not a host fits now
		err = nil
	}
	return c.Request, err
}

// Fits returns why no host can take r, and reserves nothing.
func (svc *Service) Fits(ctx context.Context, r scheduler.Request) error {
	_, err := svc.decide(ctx, r)
	return err
}

func (svc *Service) decide(ctx context.Context, r scheduler.Request) (d scheduler.Decision, err error) {
	if _, _, err = svc.Fleet.View(ctx); err == nil {
		svc.Fleet.WithView(func(v *scheduler.View, now time.Time) {
			d, err = svc.Placer.Rules.Load().Scheduler.Decide(v, svc.Fleet.Ledger, r, now)
		})
	}
	return d, err
}
