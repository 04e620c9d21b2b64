package cubelet

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/paddock-dev/paddock/internal/platform/fail"
	"github.com/paddock-dev/paddock/internal/platform/id"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/guestclient"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/sysstat"
)

const (
	// warmCPUWeight is the CPU weight of a warm sandbox, as a percentage of a claimed one's.
	warmCPUWeight = 10
	// slowWarmStart is well above the boot time on an idle machine. A longer boot indicates load.
	slowWarmStart = time.Second
	// refillDelay postpones a refill until the create has responded and a short first command has
	// run, so that they do not compete for CPU.
	refillDelay = 50 * time.Millisecond
	// refillRetryDelay is the delay after a failed refill.
	refillRetryDelay = 10 * time.Second
	// warmMemReserve is the memory that must remain available after a refill.
	warmMemReserve = 512 << 20
)

// NotBefore returns the earliest time for the next refill.
func (p *warmPool) NotBefore() time.Time {
	p.ledger.Lock()
	defer p.ledger.Unlock()
	return p.notBefore
}

// ready returns the number of idle warm sandboxes.
func (p *warmPool) ready() (n float64) {
	p.ledger.Lock()
	defer p.ledger.Unlock()
	for _, one := range p.countLocked() {
		n += float64(one)
	}
	return n
}

// Next returns the warm sandbox to boot next. ok is false if none is needed or fits, or if a
// create has priority.
func (p *warmPool) Next(now time.Time) (e journal.Entry, ok bool) {
	p.ledger.Lock()
	defer p.ledger.Unlock()
	if p.ledger.closing || p.ledger.bootingLocked() || now.Before(p.notBefore) {
		return e, false
	}
	missing := poolTargets(p.demand, now, p.cfg)
	for _, w := range p.ledger.pooled {
		if !w.removingLocked() {
			missing[w.shape]--
		}
	}
	best := shape{}
	for s, n := range missing {
		if n > 0 && (!ok || p.refillsFirstLocked(s, best, now)) {
			best = s
			ok = true
		}
	}
	one, free := best.reservation(), p.ledger.freeLocked()
	if !one.Fits(free.Sub(p.usedLocked())) {
		if ok && !best.standby && !one.Fits(free.Sub(p.retainedLocked())) {
			p.evictStandbyLocked("evicted for a warm sandbox")
		}
		return e, false
	}
	name := id.New("i")
	one.MilliCPU = 1000 * best.cpus
	return journal.Entry{Spec: journal.Spec{
		ID: name, TemplateID: best.template, ArtifactID: best.artifact, Writable: best.writable, OpenFiles: best.openFiles,
		Resources: one, Hostname: name, CreatedAt: now.UTC(), Driver: best.driver, Standby: best.standby, HostGuest: best.hostGuest,
	}}, ok
}

// refillsFirstLocked orders the pools: warm sandboxes before standbys, and each by demand.
func (p *warmPool) refillsFirstLocked(a, b shape, now time.Time) bool {
	if a.standby != b.standby {
		return b.standby
	}
	return p.demand[a].at(now) > p.demand[b].at(now)
}

func hasFreeMemory() bool {
	free, err := sysstat.Meminfo("MemAvailable")
	return err == nil && free >= warmMem+warmMemReserve
}

// boot boots a sandbox and adds it to the pool.
func (p *warmPool) boot(ctx context.Context, e journal.Entry) {
	nw, err := p.env.nets.Reserve(e.ID)
	if err != nil {
		p.delayRefill(refillRetryDelay)
		return // No address is free.
	}
	e.Network = nw
	w := p.env.newRunner(e, starting)
	w.box.Unnamed = true
	w.box.OneCore = p.env.canPin(e.Driver)
	w.reserved = false
	opCtx, cancel := context.WithTimeout(ctx, p.env.cfg.Cubelet.StartTimeout)
	defer cancel()
	opCtx, abort := context.WithCancelCause(opCtx)
	defer abort(nil)
	p.ledger.Lock()
	w.abort = abort
	if _, wanted := p.demand[w.shape]; p.ledger.closing || !wanted {
		p.ledger.Unlock()
		p.env.nets.Release(nw)
		return
	}
	p.ledger.pooled[w.id] = w
	p.ledger.Unlock()
	start := time.Now()
	w.opMu.Lock()
	err = errors.Join(w.boot(opCtx), fail.Point("cubelet.warm.started"))
	if err == nil && !e.Standby {
		err = w.whileAlive(opCtx, func(ctx context.Context) error {
			if err := w.guest.Init(ctx, guestclient.Settings{Interim: e.Hostname}); err != nil {
				return err
			}
			return w.guest.WarmUp(ctx, guestPath, "-version")
		})
	}
	w.opMu.Unlock()
	p.ledger.Lock()
	defer p.ledger.Unlock()
	defer close(w.started)
	switch {
	case w.removingLocked(): // evicted while it booted
	case err != nil:
		p.notBefore = time.Now().Add(refillRetryDelay)
		if ctx.Err() == nil {
			p.env.log.WarnContext(ctx, "failed to start a warm sandbox",
				slog.String("sandbox_id", w.id), slog.String("template_id", e.TemplateID), slog.String("error", err.Error()))
		}
		w.terminateLocked(err.Error(), nil)
	default:
		w.stepLocked(onPooled)
		p.watch(w)
		if !e.Standby { // the master does not count those
			p.env.heartbeatSoon()
		}
	}
	// A slow boot means that the machine is busy, so back off unless the operator configured this
	// pool.
	if took := time.Since(start); took > slowWarmStart && p.demand[w.shape].floor == 0 {
		p.notBefore = later(p.notBefore, time.Now().Add(4*took))
	}
}

func (p *warmPool) refillSoonLocked() {
	p.notBefore = later(p.notBefore, time.Now().Add(refillDelay))
	p.wake.Fire()
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

func (p *warmPool) delayRefill(d time.Duration) {
	p.ledger.Lock()
	defer p.ledger.Unlock()
	p.notBefore = later(p.notBefore, time.Now().Add(d))
}

// watch removes an idle warm sandbox if it exits, so that a refill replaces it.
func (p *warmPool) watch(w *Runner) {
	kernel := w.status.Kernel
	p.env.wg.Go(func() {
		if kernel.Wait(w.alive) != nil {
			return // claimed or evicted
		}
		p.ledger.Lock()
		defer p.ledger.Unlock()
		if p.ledger.pooled[w.id] == w {
			p.env.log.WarnContext(p.env.baseCtx, "a warm sandbox exited unexpectedly", slog.String("sandbox_id", w.id))
			w.terminateLocked("the warm sandbox exited", nil)
		}
	})
}
