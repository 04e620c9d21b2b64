package cubelet

import (
	"maps"
	"sync"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
)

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

	standby := &Instance{immutable: immutable{spec: journal.Spec{TemplateID: "a", Standby: true, Resources: host.Resources{Slots: 1}}}, guarded: guarded{state: warmIdle}}
	p := warmPool{
		mu: &sync.Mutex{}, cfg: cfg, demand: all, instances: map[string]*Instance{"": standby},
		freeLocked:      func() host.Resources { return host.Resources{MemBytes: warmMem, Slots: 1} },
		busyLocked:      func() bool { return false },
		terminateLocked: func(w *Instance, _ string, _ error) *Instance { w.removing = true; return w },
	}
	if p.takeLocked(plain) != nil {
		t.Fatal("a plain create claimed a standby")
	}
	if _, ok := p.Next(now); ok || !standby.removing {
		t.Fatal("a standby kept the last slot from a warm sandbox")
	}
	clear(p.instances)
	if e, ok := p.Next(now); !ok || e.Standby {
		t.Errorf("the free slot goes to %+v", e)
	}
}

func TestWarmPoolFollowsDemandAndYieldsCapacity(t *testing.T) {
	free := host.Resources{MemBytes: 2 * warmMem, Slots: 10}
	p := warmPool{
		mu: &sync.Mutex{}, cfg: config.Warm{MinPerTemplate: 3, MaxPerTemplate: 4, MaxTotal: 6, MemoryMiB: 8192},
		demand: map[shape]demand{}, instances: map[string]*Instance{},
		freeLocked:      func() host.Resources { return free },
		busyLocked:      func() bool { return false },
		terminateLocked: func(w *Instance, _ string, _ error) *Instance { w.removing = true; return w },
	}
	create := shapeOf(journal.Spec{TemplateID: "busy"})
	p.recordDemandLocked(create, 0)
	now := time.Now()
	for e, ok := p.Next(now); ok; e, ok = p.Next(now) {
		p.instances[e.ID] = &Instance{immutable: immutable{id: e.ID, spec: e.Spec, cancelAlive: func() {}}, guarded: guarded{state: warmIdle}}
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
