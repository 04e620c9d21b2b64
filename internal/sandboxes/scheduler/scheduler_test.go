package scheduler_test

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/sandboxes/scheduler"
	"github.com/paddock-dev/paddock/test/tier"
)

var now = time.Unix(1_800_000_000, 0)

const gib = int64(1) << 30

// newHost returns a healthy host that has rfs-a and fits ten of newRequest.
func newHost(id string) host.Record {
	return host.Record{
		Registration: host.Registration{
			ID: host.ID(id), InstanceType: "cubebox",
			Allocatable: host.Resources{MilliCPU: 10_000, MemBytes: 10 * gib, DiskBytes: 100 * gib, Slots: 10},
		},
		Status:      host.Status{Ready: true, Artifacts: []string{"rfs-a"}},
		HeartbeatAt: now,
	}
}

func newRequest() scheduler.Request {
	return scheduler.Request{
		Sandbox: "i1", Artifact: "rfs-a", InstanceType: "cubebox",
		Resources: host.Resources{MilliCPU: 1000, MemBytes: gib, DiskBytes: gib, Slots: 1},
	}
}

func newScheduler(t testing.TB) *scheduler.Scheduler {
	t.Helper()
	s, err := scheduler.New(scheduler.DefaultConfig())
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestFilterReasons(t *testing.T) {
	cases := map[string]struct {
		host    func(*host.Record)
		request func(*scheduler.Request)
		plugin  string
		reason  string
		code    *fault.Code
	}{
		"stale host":        {host: func(h *host.Record) { h.HeartbeatAt = now.Add(-time.Minute) }, plugin: "health", reason: "no heartbeat for 1m0s", code: fault.NoHost},
		"host not ready":    {host: func(h *host.Record) { h.Ready, h.Reason = false, "no runsc" }, plugin: "health", reason: "not ready: no runsc", code: fault.NoHost},
		"cordoned host":     {host: func(h *host.Record) { h.Cordoned = true }, plugin: "health", reason: "cordoned", code: fault.NoHost},
		"failed before":     {request: func(r *scheduler.Request) { r.Exclude = []host.ID{"h1"} }, plugin: "excluded", reason: "earlier attempt", code: fault.NoHost},
		"out of scope":      {request: func(r *scheduler.Request) { r.Scope = []host.ID{"h2"} }, plugin: "scope", reason: "scope", code: fault.NoHost},
		"other driver":      {request: func(r *scheduler.Request) { r.Driver = "oci" }, plugin: "driver", reason: "does not offer driver oci", code: fault.DriverMissing},
		"other type":        {request: func(r *scheduler.Request) { r.InstanceType = "gpu" }, plugin: "instance_type", reason: "serves cubebox, not gpu", code: fault.NoHost},
		"lacks the image":   {request: func(r *scheduler.Request) { r.Artifact = "rfs-b" }, plugin: "template_locality", reason: "rfs-b", code: fault.NoHost},
		"too little cpu":    {request: func(r *scheduler.Request) { r.Resources.MilliCPU = 10_001 }, plugin: "cpu", reason: "1m short", code: fault.NoCapacity},
		"too little memory": {request: func(r *scheduler.Request) { r.Resources.MemBytes = 10*gib + 1 }, plugin: "mem", reason: "1 bytes short", code: fault.NoCapacity},
		"too little disk":   {request: func(r *scheduler.Request) { r.Resources.DiskBytes = 101 * gib }, plugin: "disk", reason: "disk", code: fault.NoCapacity},
		"no slot":           {host: func(h *host.Record) { h.Allocated.Slots = 10 }, plugin: "slots", reason: "0 free, 1 requested", code: fault.NoCapacity},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			h, r := newHost("h1"), newRequest()
			if c.host != nil {
				c.host(&h)
			}
			if c.request != nil {
				c.request(&r)
			}
			r.Explain = true
			d, err := newScheduler(t).Decide(scheduler.NewView([]host.Record{h}, now), scheduler.NewLedger(), r, now)
			if !errors.Is(err, c.code) {
				t.Fatalf("got %v, want %v", err, c.code)
			}
			if len(d.Dropped) != 1 || d.Dropped[0].Plugin != c.plugin || !strings.Contains(d.Dropped[0].Reason, c.reason) {
				t.Errorf("dropped %+v, want by %s because %q", d.Dropped, c.plugin, c.reason)
			}
		})
	}
}

func TestErrorCountsCordonedHostsSeparately(t *testing.T) {
	hosts := []host.Record{newHost("cordoned"), newHost("broken"), newHost("excluded")}
	hosts[0].Cordoned, hosts[1].Cordoned, hosts[2].Cordoned, hosts[1].Ready = true, true, true, false
	r := newRequest()
	r.Exclude = []host.ID{"excluded"}
	for n, want := range []string{"cordon 1", "cordon 1, health 1", "excluded 1, cordon 1, health 1"} {
		_, err := newScheduler(t).Decide(scheduler.NewView(hosts[:n+1], now), scheduler.NewLedger(), r, now)
		if err == nil || !strings.Contains(err.Error(), "dropped by "+want+":") {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

func TestErrorExplainsTheSandboxLimit(t *testing.T) {
	h := newHost("full")
	h.Sandboxes, h.Usage.MaxSandboxes = 3, 3
	_, err := newScheduler(t).Decide(scheduler.NewView([]host.Record{h}, now), scheduler.NewLedger(), newRequest(), now)
	if err == nil || !strings.Contains(err.Error(), "mvm_limit 1 (at the limit of sandboxes for a host)") {
		t.Errorf("got %v", err)
	}
}

func TestExactFit(t *testing.T) {
	r := newRequest()
	r.Resources = newHost("h1").Allocatable
	if _, err := newScheduler(t).Decide(scheduler.NewView([]host.Record{newHost("h1")}, now), scheduler.NewLedger(), r, now); err != nil {
		t.Errorf("a request for all of a host was refused: %v", err)
	}
}

func TestEmptyFleet(t *testing.T) {
	_, err := newScheduler(t).Decide(scheduler.NewView(nil, now), scheduler.NewLedger(), newRequest(), now)
	if !errors.Is(err, fault.NoHost) || !strings.Contains(err.Error(), "no host is registered") {
		t.Errorf("got %v", err)
	}
}

func TestOneHostIsCountedInTheSingular(t *testing.T) {
	r := newRequest()
	r.Resources.MilliCPU = 1 << 30
	_, err := newScheduler(t).Decide(scheduler.NewView([]host.Record{newHost("h1")}, now), scheduler.NewLedger(), r, now)
	if err == nil || !strings.Contains(err.Error(), "1 host considered") {
		t.Errorf("got %v", err)
	}
}

func TestLeastAllocatedWins(t *testing.T) {
	busy, idle := newHost("a"), newHost("b")
	busy.Allocated = host.Resources{MilliCPU: 5000, MemBytes: 5 * gib}
	d, err := newScheduler(t).Decide(scheduler.NewView([]host.Record{busy, idle}, now), scheduler.NewLedger(), newRequest(), now)
	if err != nil || d.Host != "b" || d.RunnerUp != "a" || d.Considered != 2 || d.Feasible != 2 {
		t.Errorf("got %+v, %v", d, err)
	}
}

func TestTiesSpreadAndRepeat(t *testing.T) {
	tier.Slice(t)
	var hosts []host.Record
	for i := range 20 {
		hosts = append(hosts, newHost(fmt.Sprintf("h%02d", i)))
	}
	v, s := scheduler.NewView(hosts, now), newScheduler(t)
	seen := map[host.ID]int{}
	for seed := range uint64(2000) {
		r := newRequest()
		r.Seed = seed
		first, err := s.Decide(v, scheduler.NewLedger(), r, now)
		if err != nil {
			t.Fatal(err)
		}
		again, _ := s.Decide(v, scheduler.NewLedger(), r, now)
		if again.Host != first.Host || again.RunnerUp != first.RunnerUp {
			t.Fatalf("seed %d chose %s, then %s", seed, first.Host, again.Host)
		}
		seen[first.Host]++
	}
	for id, n := range seen {
		if n < 50 || n > 150 {
			t.Errorf("%s was drawn %d times of 2000 over 20 hosts: ties do not spread", id, n)
		}
	}
	if len(seen) != 20 {
		t.Errorf("only %d of 20 hosts were ever drawn", len(seen))
	}
}

func TestBadConfigurationNamesEveryFault(t *testing.T) {
	_, err := scheduler.New(scheduler.Config{
		Filters: []string{"cpu", "cpu", "gpu"},
		Scores:  []scheduler.Weighted{{Name: "luck", Weight: 1}, {Name: "least_allocated", Weight: math.NaN()}, {Name: "create_pressure", Weight: -1}},
		Pick:    "dice",
	})
	if !errors.Is(err, fault.BadConfig) {
		t.Fatalf("got %v", err)
	}
	for _, want := range []string{"stale_after", `"cpu" is listed twice`, `"gpu" is unknown`, `"luck" is unknown`, "NaN", "-1", `"dice" is unknown`} {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("%q is not named in:\n%v", want, err)
		}
	}
}

// The reservation in Choose keeps concurrent decisions from using the same capacity.
func TestConcurrentChoicesNeverOversell(t *testing.T) {
	s, l := newScheduler(t), scheduler.NewLedger()
	v := scheduler.NewView([]host.Record{newHost("a"), newHost("b"), newHost("c")}, now)
	var mu sync.Mutex
	placed := map[host.ID]int{}
	var rejected int
	var wg sync.WaitGroup
	for i := range 100 {
		wg.Go(func() {
			r := newRequest()
			r.Sandbox = sandbox.ID(fmt.Sprintf("i%03d", i))
			d, err := s.Choose(v, l, r, now)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				rejected++
				return
			}
			placed[d.Host]++
		})
	}
	wg.Wait()
	if rejected != 70 || placed["a"] != 10 || placed["b"] != 10 || placed["c"] != 10 {
		t.Errorf("placed %v, refused %d: want 10 on each host and 70 refused", placed, rejected)
	}
}

// A starting sandbox is always counted exactly once: by its reservation, and then by a newer report.
func TestNewerReportReleasesReservation(t *testing.T) {
	s, l := newScheduler(t), scheduler.NewLedger()
	h := newHost("a")
	if _, err := s.Choose(scheduler.NewView([]host.Record{h}, now), l, newRequest(), now); err != nil {
		t.Fatal(err)
	}
	l.ConfirmAt("i1", now.Add(time.Second), 0)
	l.Observe(scheduler.NewView([]host.Record{h}, now))
	if got := l.Reserved("a"); got != newRequest().Resources {
		t.Errorf("an older report released the reservation: %+v", got)
	}
	h.HeartbeatAt, h.Allocated = now.Add(2*time.Second), newRequest().Resources
	l.Observe(scheduler.NewView([]host.Record{h}, now))
	if got := l.Reserved("a"); got != (host.Resources{}) || l.Len() != 0 {
		t.Errorf("a newer report left %+v, %d open", got, l.Len())
	}
}

func TestUnconfirmedReservationExpires(t *testing.T) {
	s, l := newScheduler(t), scheduler.NewLedger()
	h := newHost("a")
	if _, err := s.Choose(scheduler.NewView([]host.Record{h}, now), l, newRequest(), now); err != nil {
		t.Fatal(err)
	}
	h.HeartbeatAt = now.Add(time.Hour)
	l.Observe(scheduler.NewView([]host.Record{h}, h.HeartbeatAt))
	if l.Len() != 1 {
		t.Fatal("a report released an unconfirmed reservation")
	}
	if expired := l.Expire(now); len(expired) != 0 {
		t.Errorf("expired %v too early", expired)
	}
	if expired := l.Expire(now.Add(time.Nanosecond)); len(expired) != 1 || l.Len() != 0 {
		t.Errorf("expired %v, %d left", expired, l.Len())
	}
}

// After any sequence of operations, a ledger without reservations has zero totals.
func TestLedgerBalances(t *testing.T) {
	for seed := range uint64(200) {
		rng := rand.New(rand.NewPCG(seed, tier.Seed(t)))
		l := scheduler.NewLedger()
		id := func() sandbox.ID { return sandbox.ID(fmt.Sprintf("i%d", rng.IntN(8))) }
		for range 200 {
			switch rng.IntN(4) {
			case 0, 1:
				l.Reserve(scheduler.Reservation{Sandbox: id(), Host: host.ID(fmt.Sprintf("h%d", rng.IntN(3))), Resources: host.Resources{MilliCPU: rng.Int64N(100), Slots: 1}, At: now})
			case 2:
				l.ConfirmAt(id(), now, 0)
			case 3:
				l.Release(id())
			}
		}
		l.Expire(now.Add(time.Second))
		for _, h := range []host.ID{"h0", "h1", "h2"} {
			if got := l.Reserved(h); got != (host.Resources{}) {
				t.Fatalf("seed %d: %s is left with %+v", seed, h, got)
			}
		}
	}
}

func BenchmarkDecide10000(b *testing.B) {
	hosts := make([]host.Record, 10_000)
	for i := range hosts {
		hosts[i] = newHost(fmt.Sprintf("h%05d", i))
		hosts[i].Allocated.MilliCPU = int64(i % 9000)
	}
	v := scheduler.NewView(hosts, now)
	s, err := scheduler.New(scheduler.DefaultConfig())
	if err != nil {
		b.Fatal(err)
	}
	l, r := scheduler.NewLedger(), newRequest()
	b.ReportAllocs()
	for b.Loop() {
		if _, err := s.Decide(v, l, r, now); err != nil {
			b.Fatal(err)
		}
	}
}
