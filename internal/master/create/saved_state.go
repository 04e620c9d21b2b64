package create

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/placement"
	"github.com/paddock-dev/paddock/internal/master/volumes"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/room"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/sandboxes/scheduler"
)

// portable describes the snapshot or the durable volumes of a create, which let it leave their host.
type portable struct {
	needs   host.Needs
	stored  bool // It is in the object store. Otherwise the snapshot's host must upload it first.
	volumes []sandbox.Volume
	bytes   int64 // the size of the volumes that are on the preferred host
	fixed   bool  // Another volume is not durable, so the create cannot leave that host after all.
}

// anyHost returns r without its tie to the host of the saved state.
func (p *plan) anyHost(r scheduler.Request) scheduler.Request {
	r.Pin = ""
	r.Resources.DiskBytes += p.portable.bytes
	if p.from.ID != "" {
		r.Direct = ""
		r.OnDemand = true
		r.FetchScope = p.templateScope
		r.Unfit = placement.SameIsolation(p.from.Driver)
	}
	return placement.Requiring(r, p.portable.needs)
}

// elsewhere returns the request for other hosts after the host of the saved state was rejected for cause.
func (p *plan) elsewhere(r scheduler.Request, cause error) (scheduler.Request, bool) {
	tied := r.Pin != "" || p.from.ID != "" && r.Direct != ""
	if !tied || p.portable == nil || p.portable.fixed || len(p.spec.Mounts) > 0 {
		return r, false
	}
	if room.IsLack(cause) {
		return p.anyHost(r), true
	}
	switch fault.Of(cause) {
	case fault.NoHost, fault.HostUnreachable, fault.SnapshotNotFound, fault.MemoryImageDamaged:
		return p.anyHost(r), p.portable.stored
	}
	return r, false
}

// choose selects a host and reserves capacity there. If the host of the create's saved state does not fit, it tries the
// others.
func (svc *Service) choose(ctx context.Context, p *plan, t *attempts) (scheduler.Decision, time.Time, error) {
	d, at, err := svc.Placer.Choose(ctx, t.rules, t.request)
	if wide, ok := p.elsewhere(t.request, err); ok {
		if d, at, err := svc.Placer.Choose(ctx, t.rules, wide); err == nil || p.portable.stored {
			t.request = wide
			return d, at, err
		}
	}
	return d, at, err
}

// chooseMember selects a host for a member of a batch in the view v. If the host of its saved state does not fit, it
// tries the others.
func (svc *Service) chooseMember(v *scheduler.View, p *member, now time.Time) (scheduler.Decision, error) {
	t := p.attempts
	d, err := t.rules.Scheduler.Choose(v, svc.Fleet.Ledger, t.request, now)
	if wide, ok := p.elsewhere(t.request, err); ok {
		if d, err := t.rules.Scheduler.Choose(v, svc.Fleet.Ledger, wide, now); err == nil || p.portable.stored {
			t.request = wide
			return d, err
		}
	}
	return d, err
}

// leaveHost unties a create from the host of its saved state, where it failed, if another host fits.
func (svc *Service) leaveHost(ctx context.Context, p *plan, t *attempts, cause error) bool {
	wide, ok := p.elsewhere(t.request, cause)
	if !ok {
		return false
	}
	others := wide
	others.Exclude = append(slices.Clone(wide.Exclude), p.row.HostID)
	if ok = svc.Placer.Fits(ctx, others) == nil; ok {
		t.request = wide
		t.last = cause
	}
	return ok
}

// provide brings the snapshot or the durable volumes of a create to its host.
func (svc *Service) provide(ctx context.Context, p *plan, t *attempts) error {
	to := p.row.HostID
	if p.portable == nil || p.from.HostID == to && !p.portable.stored || p.from.ID == "" && len(p.portable.volumes) == 0 {
		return nil
	}
	if p.leaveQueue != nil && t.request.Pin != to && p.from.HostID != to {
		p.leaveQueue() // A slow transfer must not block other creates.
	}
	start := time.Now()
	defer func() { p.fetched += time.Since(start) }()
	if p.from.ID != "" {
		return svc.Moves.ProvideSnapshot(ctx, p.from.Object(), to)
	}
	err := svc.Moves.ProvideVolumes(ctx, p.row, p.portable.volumes)
	if err == nil {
		t.request.Pin = to
		p.portable = &portable{fixed: true}
	}
	return err
}

// require adds what the sandbox's volumes need to the scheduler's request.
func (p *plan) require(n volumes.Needs) {
	p.request.Volumes = hasVolumes(p.req)
	if !p.request.Volumes {
		return
	}
	p.request.Pin = n.Host
	p.portable = nil
	p.request.Resources.DiskBytes += n.NewBytes
	if len(n.Durable) > 0 {
		p.portable = &portable{stored: true, volumes: n.Durable, fixed: n.Host != ""}
	}
	for _, v := range n.Durable {
		p.request.Pin = cmp.Or(p.request.Pin, v.HostID)
		if v.HostID != "" && v.HostID == p.request.Pin {
			p.portable.bytes += v.Bytes
		} else {
			p.request.Resources.DiskBytes += v.Bytes
			p.request = placement.Requiring(p.request, host.Needs{})
		}
	}
}
