package master_test

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/tenant"
	"github.com/paddock-dev/paddock/test/testkit"
)

func wantOverQuota(t *testing.T, err error, words ...string) {
	t.Helper()
	refused(t, err, fault.QuotaExceeded)
	for _, w := range words {
		if !strings.Contains(err.Error(), w) {
			t.Errorf("%q is missing from: %v", w, err)
		}
	}
}

func (u tenantUser) usage(q client.TenantUsageQuery) client.TenantUsage {
	u.t.Helper()
	report, err := u.GetTenantUsage(u.t.Context(), q)
	if err != nil || len(report.Data) != 1 || report.Data[0].Tenant != u.name {
		u.t.Fatalf("usage of %s: %+v, %v", u.name, report, err)
	}
	return report.Data[0]
}

func (u tenantUser) wantHoldings(want client.TenantHoldings) {
	u.t.Helper()
	if got := u.usage(client.TenantUsageQuery{}).Current; got != want {
		u.t.Errorf("%s holds %+v, want %+v", u.name, got, want)
	}
}

func TestQuotasHoldUnderTwoMasters(t *testing.T) {
	t.Parallel()
	onBoth(t, func(t *testing.T, dsn string) {
		ctx := t.Context()
		r, h := sharedRig(t, dsn)
		second := newFace(t)
		second.show(r.process().Handler())
		app := client.SandboxCreateRequest{TemplateID: "app"}
		// race makes n calls at once, through both masters, and returns how many the quota admitted.
		race := func(t *testing.T, u tenantUser, n int, quota string, call func(c *client.Client, i int) error) (admitted int) {
			t.Helper()
			masters, errs := []*client.Client{u.Client, client.New(second.URL, u.key)}, make([]error, n)
			var all sync.WaitGroup
			for i := range n {
				all.Go(func() { errs[i] = call(masters[i%2], i) })
			}
			all.Wait()
			for _, err := range errs {
				if err == nil {
					admitted++
				} else {
					wantOverQuota(t, err, `"`+quota+`"`)
				}
			}
			return admitted
		}
		// Creates of one template take turns on its row, which would hide a missing lock.
		templates := []string{"app", r.shareTemplate(spec(1)), r.shareTemplate(spec(2))}
		create := func(c *client.Client, i int) error {
			q := client.SandboxCreateRequest{TemplateID: templates[i%3]}
			if i%4 == 3 {
				return errOf(c.CreateSandboxes(ctx, client.SandboxBatchRequest{SandboxCreateRequest: q, Count: 1}))
			}
			return errOf(c.CreateSandbox(ctx, q))
		}
		for name, quota := range map[string]client.TenantQuota{"sandboxes": {Sandboxes: 2}, "cpu": {CPUMillis: 2500}, "memory": {MemoryBytes: 1 << 30}, "disk": {DiskBytes: 130 << 20}} {
			t.Run(name, func(t *testing.T) {
				before := len(h.live())
				if n := race(t, r.tenantUser(name, quota), 12, name, create); n != 2 || len(h.live()) != before+2 {
					t.Errorf("%d creates passed and the host has %d more sandboxes, want 2", n, len(h.live())-before)
				}
			})
		}
		t.Run("volumes", func(t *testing.T) {
			n := race(t, r.tenantUser("volumes", client.TenantQuota{DiskBytes: 48 << 20}), 12, "disk", func(c *client.Client, i int) error {
				return errOf(c.CreateVolume(ctx, client.VolumeCreateRequest{Name: strconv.Itoa(i), SizeBytes: 16 << 20}))
			})
			if n != 3 {
				t.Errorf("%d volumes were created, want 3", n)
			}
		})
		t.Run("resumes", func(t *testing.T) {
			u := r.tenantUser("resumes", client.TenantQuota{CPUMillis: 1000})
			var ids []string
			for i := range 4 {
				ids = append(ids, u.sandbox(app))
				must(t, errOf(u.PauseSandbox(ctx, client.PauseRequest{SandboxID: ids[i]})))
			}
			// Each sandbox is resumed through both masters, and both calls for the winner succeed.
			n := race(t, u, 8, "cpu", func(c *client.Client, i int) error {
				return errOf(c.ResumeSandbox(ctx, client.ResumeRequest{SandboxID: ids[i/2]}))
			})
			if n != 2 {
				t.Errorf("%d resumes passed, want 2", n)
			}
			u.wantHoldings(client.TenantHoldings{Sandboxes: 4, CPUMillis: 1000, MemoryBytes: 512 << 20, DiskBytes: 256 << 20})
		})
		t.Run("replays", func(t *testing.T) {
			u := r.tenantUser("replays", client.TenantQuota{Sandboxes: 1, CreatesPerSecond: 1})
			n := race(t, u, 6, "", func(c *client.Client, _ int) error {
				return errOf(c.CreateSandbox(ctx, client.SandboxCreateRequest{RequestID: "once", TemplateID: "app"}))
			})
			if n != 6 {
				t.Errorf("%d replays passed, want 6", n)
			}
			u.wantHoldings(client.TenantHoldings{Sandboxes: 1, CPUMillis: 1000, MemoryBytes: 512 << 20, DiskBytes: 64 << 20})
		})
		t.Run("rate", func(t *testing.T) {
			u := r.tenantUser("rate", client.TenantQuota{CreatesPerSecond: 2})
			wantOverQuota(t, errOf(u.CreateSandboxes(ctx, client.SandboxBatchRequest{SandboxCreateRequest: app, Count: 3})), `"creates_per_second"`)
			race(t, u, 12, "creates_per_second", create)
			testkit.Eventually(t, "the rate admits a create again", func() bool { return create(u.Client, 0) == nil })
			var times []time.Time
			for _, s := range slices.Backward(r.sandboxes()) {
				if s.Tenant == string(tenant.IDOf("rate")) {
					times = append(times, s.CreatedAt)
				}
			}
			for i := range max(1, len(times)-2) {
				if len(times) < 3 || times[i+2].Sub(times[i]) < time.Second {
					t.Fatalf("creates at %v, want at least 3 and at most 2 a second", times)
				}
			}
		})
	})
}

func TestQuotaCoversEveryPath(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	r, h := sharedRig(t, sqlite(t))
	app := client.SandboxCreateRequest{TemplateID: "app", AutoResume: true}

	r.tenantUser("free", client.TenantQuota{}).sandbox(app)
	must(t, errOf(r.create("app")))
	r.view(func(ctx context.Context, tx *store.Tx) error {
		locked, err := tx.Row(ctx, `SELECT 1 FROM quota_lock`, nil, new(int))
		if locked {
			t.Error("a tenant without limits took a lock")
		}
		return err
	})

	u := r.tenantUser("a", client.TenantQuota{Sandboxes: 4, CPUMillis: 3000, DiskBytes: 273 << 20})
	first := u.sandbox(app)
	batch := client.SandboxBatchRequest{SandboxCreateRequest: app, Count: 3}
	wantOverQuota(t, errOf(u.CreateSandboxes(ctx, batch)), `tenant a`, `"cpu"`, "limit is 3000m", "uses 1000m", "needs 3000m")
	wantOverQuota(t, errOf(u.CloneSandbox(ctx, client.CloneRequest{SandboxID: first, Count: 3, Memory: new(false)})), `"cpu"`)
	batch.Mode, batch.RequestID = client.BatchBestEffort, "some"
	for range 2 {
		got, err := u.CreateSandboxes(ctx, batch)
		if err != nil || got.Created != 2 || fault.Of(got.Data[2].Err()) != fault.QuotaExceeded {
			t.Fatalf("best effort: %+v, %v", got, err)
		}
	}
	batch.RequestID = "none"
	wantOverQuota(t, errOf(u.CreateSandboxes(ctx, batch)), `"cpu"`)
	if len(h.live()) != 5 || len(h.snapshots()) != 0 {
		t.Errorf("the host has sandboxes %v and snapshots %v", h.live(), h.snapshots())
	}
	testkit.Eventually(t, "no reservation is left", func() bool { return r.m.Open() == 0 })

	// A rollback takes nothing more.
	n, err := u.CreateSnapshot(ctx, client.SnapshotRequest{SandboxID: first, Memory: new(false)})
	must(t, err)
	must(t, errOf(u.RollbackSandbox(ctx, client.RollbackRequest{SandboxID: first, SnapshotID: n.SnapshotID})))

	// A paused sandbox gives back its CPU and memory, and keeps its place and its disk.
	must(t, errOf(u.PauseSandbox(ctx, client.PauseRequest{SandboxID: first})))
	last := u.sandbox(client.SandboxCreateRequest{SnapshotID: n.SnapshotID})
	wantOverQuota(t, errOf(u.CreateSandbox(ctx, app)), `"sandboxes"`, "limit is 4", "uses 4")
	wantOverQuota(t, errOf(u.ResumeSandbox(ctx, client.ResumeRequest{SandboxID: first})), `"cpu"`)
	wantOverQuota(t, errOf(r.api.ResumeSandbox(ctx, client.ResumeRequest{SandboxID: first})), "tenant a", `"cpu"`)
	wantOverQuota(t, errOf(roleapi.NewHostClient(r.front.URL, hostToken).Wake(ctx, first)), `"cpu"`)

	volume := client.VolumeCreateRequest{Name: "data", SizeBytes: 16 << 20}
	must(t, errOf(u.CreateVolume(ctx, volume)))
	must(t, errOf(u.CreateVolume(ctx, volume)))
	volume.Name = "more"
	wantOverQuota(t, errOf(u.CreateVolume(ctx, volume)), `"disk"`)
	u.wantHoldings(client.TenantHoldings{Sandboxes: 4, CPUMillis: 3000, MemoryBytes: 1536 << 20, DiskBytes: 273 << 20})

	must(t, u.DeleteSandbox(ctx, last))
	must(t, errOf(u.ResumeSandbox(ctx, client.ResumeRequest{SandboxID: first})))
}

func TestUsageSurvivesPruning(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	r, _ := sharedRig(t, sqlite(t), func(p *running) { p.KeepTerminated(0) })
	a, b := r.tenantUser("a", client.TenantQuota{Sandboxes: 7}), r.tenantUser("b", client.TenantQuota{})
	all := client.TenantUsageQuery{}

	start := time.Now()
	id := a.sandbox(client.SandboxCreateRequest{TemplateID: "app"})
	must(t, errOf(a.PauseSandbox(ctx, client.PauseRequest{SandboxID: id})))
	pausedAt, first := time.Now(), a.usage(all)
	if s := first.SandboxSeconds; s <= 0 || s > pausedAt.Sub(start).Seconds() || first.MemoryGiBSeconds != s/2 || first.DiskGiBSeconds != s/16 || first.Quota.Sandboxes != 7 {
		t.Errorf("after %s: %+v", pausedAt.Sub(start), first)
	}
	if got := a.usage(client.TenantUsageQuery{From: pausedAt}); got.SandboxSeconds != 0 {
		t.Errorf("while paused: %+v", got)
	}
	must(t, errOf(a.ResumeSandbox(ctx, client.ResumeRequest{SandboxID: id})))
	if got := a.usage(all); got.SandboxSeconds <= first.SandboxSeconds {
		t.Errorf("while running: %+v", got)
	}
	must(t, a.DeleteSandbox(ctx, id))
	total := a.usage(all)
	testkit.Eventually(t, "the sandbox's row is pruned", func() bool { return len(r.sandboxes()) == 0 })
	if got := a.usage(all); got != total || a.usage(client.TenantUsageQuery{To: pausedAt}).SandboxSeconds != first.SandboxSeconds {
		t.Errorf("after pruning: %+v, want %+v", got, total)
	}

	if got := b.usage(all); got.SandboxSeconds != 0 {
		t.Errorf("b: %+v", got)
	}
	refused(t, errOf(b.GetTenantUsage(ctx, client.TenantUsageQuery{Tenant: "a"})), fault.TenantNotFound)
	refused(t, errOf(b.GetTenantUsage(ctx, client.TenantUsageQuery{From: pausedAt, To: start})), fault.InvalidInput)
	must(t, r.api.DeleteTenant(ctx, "a"))
	report, err := r.api.GetTenantUsage(ctx, all)
	if err != nil || len(report.Data) != 3 || report.Data[0].SandboxSeconds != total.SandboxSeconds || report.Data[2].Tenant != "default" {
		t.Errorf("the operator's report: %+v, %v", report, err)
	}
}
