package cubelet

import (
	"maps"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
)

func newTestPool(t *testing.T, cfg config.Warm, capacity host.Resources) *warmPool {
	env := newTestEnvironment(t, capacity)
	return &warmPool{
		env: env, ledger: env.ledger, cfg: cfg, demand: map[shape]demand{},
		terminateLocked: func(w *Runner, _ string, _ error) *Runner { w.stepLocked(onDelete); return w },
	}
}

func addIdle(p *warmPool, spec journal.Spec) *Runner {
	p.ledger.pooled[spec.ID] = newTestRunner(p.env, spec, warmIdle)
	return p.ledger.pooled[spec.ID]
}

func TestWarmPolicyOutranksDemand(t *testing.T) {
	now, listed, busy := time.Now(), shape{template: "listed"}, shape{template: "busy"}
	all := map[shape]demand{listed: {floor: 5}, busy: {level: 100, last: now}}
	got := poolTargets(all, now, config.Warm{MaxPerTemplate: 4, MaxTotal: 6, MemoryMiB: 8192})
	if want := (map[shape]int{listed: 5, busy: 1}); !maps.Equal(got, want) {
		t.Errorf("%v, want %v", got, want)
	}
}

func TestStandbysGetWhatWarmSandboxesLeave(t *testing.T) {
	now, plain, forked := time.Now(), shape{template: "a"}, shape{template: "a", standby: true}
	cfg := config.Warm{MinPerTemplate: 1, MaxPerTemplate: 4, MaxTotal: 16, MemoryMiB: 8192}
	all := map[shape]demand{plain: {floor: 4}, forked: {level: 40, last: now, burst: 20, burstAt: now}}
	for after, want := range map[time.Duration]int{0: 12, burstRetention: 12, demandRetention: 1, 2 * demandRetention: 0} {
		if got := poolTargets(all, now.Add(after), cfg); got[plain] != 4 || got[forked] != want {
			t.Errorf("after %s: %v, want %d standbys", after, got, want)
		}
	}
	if got := poolTargets(map[shape]demand{forked: {level: 40, last: now, burst: 1, burstAt: now}}, now, cfg); got[forked] != cfg.MaxPerTemplate {
		t.Errorf("%d standbys for restores that come one at a time", got[forked])
	}

	p := newTestPool(t, cfg, host.Resources{MemBytes: warmMem, Slots: 1})
	p.demand = all
	standby := addIdle(p, journal.Spec{TemplateID: "a", Standby: true})
	if p.takeLocked(plain) != nil {
		t.Fatal("a plain create claimed a standby")
	}
	if _, ok := p.Next(now); ok || !standby.removingLocked() {
		t.Fatal("a standby kept the last slot from a warm sandbox")
	}
	clear(p.ledger.pooled)
	if e, ok := p.Next(now); !ok || e.Standby {
		t.Errorf("the free slot goes to %+v", e)
	}
}

func TestWarmPoolFollowsDemandAndYieldsCapacity(t *testing.T) {
	p := newTestPool(t, config.Warm{MinPerTemplate: 3, MaxPerTemplate: 4, MaxTotal: 6, MemoryMiB: 8192}, host.Resources{MemBytes: 2 * warmMem, Slots: 10})
	free, create := &p.ledger.allocatable, shape{template: "busy"}
	p.recordDemandLocked(create, 0)
	now := time.Now()
	for e, ok := p.Next(now); ok; e, ok = p.Next(now) {
		addIdle(p, e.Spec)
	}
	if n := p.countLocked()["busy"]; n != 2 {
		t.Fatalf("%d warm sandboxes with capacity for 2", n)
	}
	free.MemBytes = warmMem
	p.evictForCapacityLocked(now)
	if first, second := p.takeLocked(create), p.takeLocked(create); first == nil || second != nil {
		t.Error("want exactly one sandbox to claim after the eviction")
	}
	free.MemBytes = 10 * warmMem
	_, during := p.Next(now)
	if _, after := p.Next(now.Add(evictionCooldown)); during || !after {
		t.Errorf("refills during the cooldown: %t, after it: %t", during, after)
	}
}
