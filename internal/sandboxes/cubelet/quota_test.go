package cubelet_test

import (
	"context"
	"os"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/test/testkit"
)

// startStuckCreate starts a create that does not finish until stop cancels it.
func (f *fixture) startStuckCreate() (stop func()) {
	f.t.Helper()
	r := request()
	r.Probe = tcp(newProbe(time.Minute), 1) // nothing listens on port 1
	ctx, cancel := context.WithCancel(f.ctx())
	done := make(chan struct{})
	go func() {
		defer close(done)
		_, _ = f.host.CreateSandbox(ctx, r) // canceled by stop
	}()
	testkit.Eventually(f.t, "the create is under way", func() bool { _, err := f.get(r.GetSandboxId()); return err == nil })
	return func() {
		cancel()
		<-done
		f.delete(r.GetSandboxId())
	}
}

func TestCreateConcurrencyLimit(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.cfg.Cubelet.CreateConcurrency = 2
	f.open().withImage()
	first, second := f.startStuckCreate(), f.startStuckCreate()
	_, err := f.host.CreateSandbox(f.ctx(), request())
	err = serve.FromGRPC(err)
	if usage := serve.HostUsageOf(err); fault.Of(err) != fault.HostBusy || fault.Of(err).RetCode() != 130513 || usage.GetCreating() != 2 || usage.GetSandboxes() != 2 {
		t.Errorf("%v with %v, want %s", err, usage, fault.HostBusy.Name)
	}
	// An oversized request fails for capacity even if the host is also busy.
	large := request()
	large.Resources.MemBytes = 1 << 50
	if _, err := f.host.CreateSandbox(f.ctx(), large); fault.Of(serve.FromGRPC(err)) != fault.InsufficientCapacity {
		t.Errorf("%v, want %s", err, fault.InsufficientCapacity.Name)
	}
	first()
	r := request()
	f.create(r)
	second()
	f.delete(r.GetSandboxId())
}

func TestUnlimitedCreateConcurrency(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.cfg.Cubelet.CreateConcurrency = 0
	f.open().withImage()
	stop := f.startStuckCreate()
	r := request()
	f.create(r)
	stop()
	f.delete(r.GetSandboxId())
}

// A quota applies immediately, survives a restart, and does not affect running sandboxes.
func TestHostEnforcesQuota(t *testing.T) {
	t.Parallel()
	ptr := func(n int64) *int64 { return &n }
	master := &fakeMaster{tokens: map[string]bool{}}
	f := newFixture(t).reportingTo(master)
	f.cfg.Cubelet.OnStop = "keep"
	f.open().withImage()
	r := request()
	f.create(r)
	applyQuota := func(what string, q *host.Quota, ok func(roleapi.HostStatusRequest) bool) {
		t.Helper()
		master.locked(func() { master.quota = q })
		testkit.Eventually(t, what, func() (done bool) { master.locked(func() { done = ok(master.last) }); return done })
	}
	applyQuota("a quota below what is allocated", &host.Quota{Revision: 4, MilliCPU: ptr(1), CreateLimit: ptr(7)}, func(s roleapi.HostStatusRequest) bool {
		return s.QuotaRevision == 4 && s.Allocatable.MilliCPU == 1 && s.Allocatable.Slots == int64(f.cfg.Cubelet.MaxSandboxes) && s.CreateLimit == 7 && s.Sandboxes == 1
	})
	_, err := f.host.CreateSandbox(f.ctx(), request())
	err = serve.FromGRPC(err)
	if usage := serve.HostUsageOf(err); fault.Of(err) != fault.InsufficientCapacity || usage.GetAllocatable().GetMilliCpu() != 1 || usage.GetAllocated().GetMilliCpu() != 1000 {
		t.Errorf("over the quota: %v with %v", err, usage)
	}
	if got := f.exec(r.GetSandboxId(), "probe", "echo", "on"); got.out != "on\n" {
		t.Errorf("the existing sandbox: %+v", got)
	}
	// The quota applies after a restart even if the master does not resend it.
	f.stop()
	master.locked(func() { master.quota, master.registered = nil, nil })
	f.open()
	testkit.Eventually(t, "it registers", func() (done bool) { master.locked(func() { done = len(master.registered) > 0 }); return done })
	master.locked(func() {
		if got := master.registered[0]; got.Allocatable.MilliCPU != 1 || got.Revision == 0 {
			t.Errorf("second registration: %+v", got)
		}
	})
	if _, err = f.host.CreateSandbox(f.ctx(), request()); fault.Of(serve.FromGRPC(err)) != fault.InsufficientCapacity {
		t.Errorf("over the quota, after a restart: %v", err)
	}
	f.delete(r.GetSandboxId())
	// A quota may exceed the host's default, and clearing it restores the default.
	applyQuota("a large quota", &host.Quota{Revision: 5, MilliCPU: ptr(1 << 40)}, func(s roleapi.HostStatusRequest) bool {
		return s.QuotaRevision == 5 && s.Allocatable.MilliCPU == 1<<40
	})
	applyQuota("no quota", &host.Quota{}, func(s roleapi.HostStatusRequest) bool {
		return s.QuotaRevision == 0 && s.Allocatable.MilliCPU < 1<<40 && s.CreateLimit == int64(f.cfg.Cubelet.CreateConcurrency)
	})
	f.delete(f.create(request()).GetSandboxId())
}

// A quota that cannot be persisted is not applied, because a restart would revert it.
func TestQuotaPersistenceFailure(t *testing.T) {
	t.Parallel()
	master := &fakeMaster{tokens: map[string]bool{}}
	f := newFixture(t).reportingTo(master).open().withImage()
	check(t, os.Mkdir(f.path("quota.json"), 0o700))
	none := int64(0)
	master.locked(func() { master.quota = &host.Quota{Revision: 1, Slots: &none} })
	reports := 0
	master.locked(func() { reports = master.reports })
	testkit.Eventually(t, "some reports", func() (done bool) { master.locked(func() { done = master.reports > reports+3 }); return done })
	master.locked(func() {
		if master.last.QuotaRevision != 0 || master.last.Allocatable.Slots == 0 {
			t.Errorf("the unsaved quota was applied: %+v", master.last)
		}
	})
	check(t, os.Remove(f.path("quota.json")))
	testkit.Eventually(t, "the quota is applied", func() (done bool) { master.locked(func() { done = master.last.QuotaRevision == 1 }); return done })
	f.stop()
	check(t, os.WriteFile(f.path("quota.json"), []byte("{"), 0o600))
	if _, err := cubelet.Open(t.Context(), deps(f.cfg)); fault.Of(err) != fault.DataDirUnusable {
		t.Errorf("a damaged quota: %v", err)
	}
	check(t, os.Remove(f.path("quota.json")))
	f.open()
}

func TestHostReportsUtilization(t *testing.T) {
	t.Parallel()
	master := &fakeMaster{tokens: map[string]bool{}}
	f := newFixture(t).reportingTo(master)
	f.cfg.Cubelet.Labels, f.cfg.Cubelet.Zone, f.cfg.Cubelet.ClusterLabel = []string{"gpu=a100", "rack=7"}, "z1", "c1"
	f.open().withImage()
	stop := f.startStuckCreate()
	testkit.Eventually(t, "a create under way", func() (done bool) { master.locked(func() { done = master.last.Creating == 1 }); return done })
	master.locked(func() {
		percent := func(v float64) bool { return v > 0 && v <= 100 }
		s := master.last
		if s.MemUsedMiB <= 0 || !percent(s.DataDisk) || !percent(s.StorageDisk) || !percent(s.SysDisk) || s.CreateLimit != 100 || s.MaxSandboxes != int64(f.cfg.Cubelet.MaxSandboxes) || s.Revision == 0 || s.CPULoad < 0 {
			t.Errorf("report: %+v", s)
		}
		first := master.registered[0]
		if first.Zone != "z1" || first.ClusterLabel != "c1" || len(first.Labels) != 2 || first.Labels["gpu"] != "a100" {
			t.Errorf("registration: %+v", first)
		}
		for i, n := range master.revisions {
			if i > 0 && n <= master.revisions[i-1] {
				t.Errorf("revisions of reports: %v", master.revisions)
				break
			}
		}
	})
	stop()
}
