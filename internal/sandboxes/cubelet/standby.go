package cubelet

import (
	"context"
	"errors"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/statestore"
)

// A standby is a member of the warm pool for starts that restore a memory image. It has a cgroup, a
// network without egress and a runtime, but has never run a program, so it contains nothing of any tenant.
// It serves one start, whose name, limits and policy it gets before the image is loaded.

// standbysFor returns the pool of standbys for memory of e that needs a guest, and their runtime's version.
// That is "" if there can be none. A standby has either the template's guest or the current one.
func (p *warmPool) standbysFor(e journal.Spec, guest string) (pool shape, version string) {
	e.Standby = true
	e.HostGuest = guest != ""
	if p.env.warmEligible(e) && (guest == "" || guest == p.env.guests.Current()) {
		version = p.env.capabilities(e.Driver).StandbyVersion
	}
	return p.env.shapeOf(e), version
}

// poolFor returns the pool that serves a create of e from source, if there can be one.
func (p *warmPool) poolFor(e journal.Spec, source *statestore.Source) (pool shape, ok bool) {
	if source == nil {
		return p.env.shapeOf(e), p.env.warmEligible(e)
	}
	pool, version := p.standbysFor(e, source.Guest)
	return pool, source.Memory && version != "" && (source.Cached || source.Runtime == version)
}

// restoringLocked returns the number of creates in progress that could use a standby of pool.
func (p *warmPool) restoringLocked(pool shape) (n int) {
	if !pool.standby {
		return 0
	}
	for _, s := range p.ledger.sandboxes {
		if s.state != starting {
			continue
		}
		if other, ok := p.poolFor(s.spec, s.source); ok && other == pool {
			n++
		}
	}
	return n
}

// expectClonesLocked counts n clones of parent as demand before their creates arrive, so that their
// standbys are created while the parent is saved.
func (p *warmPool) expectClonesLocked(parent journal.Entry, n int) {
	if pool, version := p.standbysFor(parent.Spec, parent.Guest); version != "" {
		p.recordDemandLocked(pool, n)
		p.wake.Fire()
	}
}

// restoreIntoStandby restores the memory image of s into the standby w, which s has taken over.
func (s *Runner) restoreIntoStandby(ctx context.Context, w *Runner) error {
	if err := s.assignStandby(ctx, w); err != nil {
		return err
	}
	return s.runRuntime(ctx)
}

func (s *Runner) assignStandby(ctx context.Context, w *Runner) error {
	if w.status.Guest != s.source.Guest {
		return errors.New("the standby has another guest")
	}
	s.box.RootFS = w.box.RootFS
	s.box.ExecDir = w.box.ExecDir
	s.box.TmpDir = w.box.TmpDir
	return s.takeOver(ctx, w.status.Kernel, func(ctx context.Context) error { return s.driver.Assign(ctx, s.box) })
}

// createStandby creates the runtime of the standby s.
func (s *Runner) createStandby(ctx context.Context) error {
	kernel, err := s.driver.CreateStandby(ctx, s.box)
	if err != nil {
		return fault.Wrap(fault.RuntimeFailed, err, "standby runtime %s", s.id)
	}
	s.update(func() { s.status.Kernel = kernel })
	return nil
}

// evictStandbyLocked evicts one standby and returns it, or returns nil if there is none.
func (p *warmPool) evictStandbyLocked(reason string) *Runner {
	for _, w := range p.ledger.pooled {
		if w.spec.Standby && !w.removingLocked() {
			return p.terminateLocked(w, reason, errDeleted)
		}
	}
	return nil
}

// standbys returns the number of standbys that are ready.
func (p *warmPool) standbys() (n float64) {
	p.ledger.Lock()
	defer p.ledger.Unlock()
	for _, w := range p.ledger.pooled {
		if w.spec.Standby && w.state == warmIdle {
			n++
		}
	}
	return n
}
