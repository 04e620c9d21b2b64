package master_test

import (
	"context"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/test/testkit"
)

// wakeRig has one host with idle pauses, and one tenant.
type wakeRig struct {
	*rig
	h *fakeHost
	u tenantUser
}

func newWakeRig(t *testing.T, dsn string, quota client.TenantQuota) wakeRig {
	t.Helper()
	r := newRig(t, dsn, func(c *config.Config) { c.Master.CreateTimeout, c.Master.TransitionTimeout = time.Minute, time.Minute })
	r.start()
	h := r.hostWith(0, func(h *fakeHost) {
		h.Capacity, h.drivers = plenty, []string{host.DriverRunsc}
		h.abilities = map[string]host.DriverCapabilities{host.DriverRunsc: {SavesFiles: true, SavesMemory: true, IdlePause: true}}
	})
	r.shareTemplate(alias("app"))
	return wakeRig{r, h, r.tenantUser("a", quota)}
}

func (r wakeRig) sleeper(cpu string, change ...func(*client.SandboxCreateRequest)) string {
	r.t.Helper()
	q := waitingCreate(cpu)
	q.IdlePauseMS, q.Secure = 100, new(true)
	for _, f := range change {
		f(&q)
	}
	id := r.u.sandbox(q)
	r.fallAsleep(r.h, id)
	return id
}

func useSandbox(ctx context.Context, c *client.Client, id string) error {
	return errOf(c.WriteFile(ctx, id, "/f", strings.NewReader("x")))
}

func (r wakeRig) use(id string) error { return useSandbox(r.t.Context(), r.u.Client, id) }

func (r wakeRig) useAsync(id string) <-chan error {
	done := make(chan error, 1)
	go func() { done <- r.use(id) }()
	return done
}

// awaitExpiry returns once the expirer has seen the timeouts that have passed by now.
func (r wakeRig) awaitExpiry() {
	r.t.Helper()
	r.stands(r.mustCreate(client.SandboxCreateRequest{TemplateID: "app", Timeout: new(int64(1))}), client.SandboxTerminated)
}

func TestWakeUpPassesACreateThatWaitsForQuota(t *testing.T) {
	t.Parallel()
	for name, quota := range map[string]client.TenantQuota{"sandboxes": {Sandboxes: 2}, "disk": {DiskBytes: 130 << 20}, "cpu": {CPUMillis: 2000}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newWakeRig(t, sqlite(t), quota)
			id := r.sleeper("500m")
			r.u.sandbox(waitingCreate("1000m"))
			createAsync(t.Context(), r.u.Client, waitingCreate("1500m"))
			awaitWaiting(t, r.api, 1)
			must(t, r.use(id))
		})
	}
}

func TestSmallWakeUpsDoNotStarveALargeOne(t *testing.T) {
	t.Parallel()
	onBoth(t, func(t *testing.T, dsn string) {
		r := newWakeRig(t, dsn, client.TenantQuota{CPUMillis: 2000})
		large, small, later := r.sleeper("2000m"), r.sleeper("500m"), r.sleeper("500m")
		first := r.u.sandbox(waitingCreate("1000m"))
		woken := r.useAsync(large)
		awaitWaiting(t, r.api, 1)
		must(t, r.use(small)) // the large one would not fit without it either
		must(t, r.u.DeleteSandbox(t.Context(), first))
		testkit.Eventually(t, "the queue has seen the delete", func() bool { return strings.Contains(awaitWaiting(t, r.api, 1)[0].Reason, "uses 500m") })
		yielded := r.useAsync(later)
		awaitWaiting(t, r.api, 2)
		must(t, r.u.DeleteSandbox(t.Context(), later))
		refused(t, <-yielded, fault.SandboxGone)
		r.fallAsleep(r.h, small)
		must(t, <-woken)
	})
}

func TestWakeUpOnACordonedHostWaitsForQuota(t *testing.T) {
	t.Parallel()
	r := newWakeRig(t, sqlite(t), client.TenantQuota{CPUMillis: 1000})
	id, other := r.sleeper("1000m"), r.u.sandbox(waitingCreate("1000m"))
	must(t, r.cordon(r.h, true))
	woken := r.useAsync(id)
	awaitWaiting(t, r.api, 1)
	must(t, r.u.DeleteSandbox(t.Context(), other))
	must(t, <-woken)
}

func TestWaitingWakeUpSeesARaisedQuota(t *testing.T) {
	t.Parallel()
	r := newWakeRig(t, sqlite(t), client.TenantQuota{CPUMillis: 1000})
	id := r.sleeper("1000m")
	r.u.sandbox(waitingCreate("1000m"))
	woken := r.useAsync(id)
	awaitWaiting(t, r.api, 1)
	must(t, errOf(r.api.UpdateTenant(t.Context(), client.TenantUpdateRequest{Name: "a", Quota: map[string]int64{"cpu_millis": 2000}})))
	must(t, <-woken)
}

func TestWakeUpNeedsNoDisk(t *testing.T) {
	t.Parallel()
	r := newWakeRig(t, sqlite(t), client.TenantQuota{})
	id := r.sleeper("1000m")
	r.h.set(func(h *fakeHost) {
		h.report = func(q *roleapi.HostStatusRequest) { q.Allocated.DiskBytes = 2 * plenty.DiskBytes }
	})
	testkit.Eventually(t, "the host's disk is overcommitted", func() bool {
		seen, _, err := r.m.Seen(t.Context(), r.h.id)
		return err == nil && seen.Allocated.DiskBytes > plenty.DiskBytes
	})
	must(t, r.use(id))
}

func TestNoExpiryWhileACallWaits(t *testing.T) {
	t.Parallel()
	r := newWakeRig(t, sqlite(t), client.TenantQuota{CPUMillis: 1000})
	r.process() // its expirer knows of the call only through the database
	id := r.sleeper("1000m", func(q *client.SandboxCreateRequest) { q.E2B, q.Timeout = &client.E2BOptions{}, new(int64(3600)) })
	other := r.u.sandbox(waitingCreate("1000m"))
	woken := r.useAsync(id)
	awaitWaiting(t, r.api, 1)
	r.awaitExpiry()
	must(t, errOf(r.u.SetSandboxTimeout(t.Context(), client.TimeoutRequest{SandboxID: id, Timeout: 1})))
	r.awaitExpiry()
	must(t, r.u.DeleteSandbox(t.Context(), other))
	must(t, <-woken)
	r.stands(id, client.SandboxTerminated) // its deadline still applies
}

func TestCallsThatNeedNoWakeUp(t *testing.T) {
	t.Parallel()
	r, ctx := newWakeRig(t, sqlite(t), client.TenantQuota{CPUMillis: 2000, Sandboxes: 2}), t.Context()
	id := r.sleeper("1000m", func(q *client.SandboxCreateRequest) { q.Timeout, q.Ports = new(int64(3600)), []int32{8000} })
	foreign, before := r.snapshot(r.u.sandbox(waitingCreate("1000m"))).SnapshotID, r.info(id)
	refused(t, errOf(r.u.RollbackSandbox(ctx, client.RollbackRequest{SandboxID: id, SnapshotID: foreign})), fault.InvalidInput)
	refused(t, errOf(r.u.ResizeSandbox(ctx, client.SandboxResizeRequest{SandboxID: id, CPU: "500m"})), fault.Unsupported)
	refused(t, errOf(r.u.ResizeSandbox(ctx, client.SandboxResizeRequest{SandboxID: id, CPU: "1500m"})), fault.QuotaExceeded)
	if end := r.info(id).EndAt; end != before.EndAt {
		t.Errorf("refused calls moved the expiry from %s to %s", before.EndAt, end)
	}
	refused(t, errOf(r.u.CloneSandbox(ctx, client.CloneRequest{SandboxID: id})), fault.QuotaExceeded)
	must(t, errOf(r.u.RotateSandboxTokens(ctx, client.RotateTokensRequest{SandboxID: id})))
	must(t, errOf(r.u.CreateSnapshot(ctx, client.SnapshotRequest{SandboxID: id})))
	if after := r.info(id); !after.Idle || after.Generation != before.Generation || after.EndAt == before.EndAt {
		t.Errorf("got %+v, want it asleep as before, with a later expiry: %+v", after, before)
	}
}

func TestOperatorWakesASandboxWhoseGrantWasRevoked(t *testing.T) {
	t.Parallel()
	r := newWakeRig(t, sqlite(t), client.TenantQuota{})
	grant := func(given bool) {
		must(t, errOf(r.api.UpdateTenant(t.Context(), client.TenantUpdateRequest{Name: "a", Grants: map[string]bool{"private_networks": given}})))
	}
	grant(true)
	id := r.sleeper("1000m", func(q *client.SandboxCreateRequest) {
		q.Network = &client.NetworkConfig{AllowOut: []string{"10.77.0.5"}}
	})
	grant(false)
	refused(t, r.use(id), fault.PermissionDenied)
	refused(t, errOf(r.h.tell.Wake(t.Context(), id)), fault.PermissionDenied)
	must(t, useSandbox(t.Context(), r.api, id))
	r.fallAsleep(r.h, id)
	must(t, r.resume(id))
}

func TestUseResumesOnlyFromAPauseOnTimeout(t *testing.T) {
	t.Parallel()
	r := newWakeRig(t, sqlite(t), client.TenantQuota{})
	id := r.sleeper("1000m", func(q *client.SandboxCreateRequest) { q.Timeout, q.OnTimeout = new(int64(3600)), client.OnTimeoutPause })
	expire := func(autoResume bool) {
		must(t, errOf(r.u.SetSandboxTimeout(t.Context(), client.TimeoutRequest{SandboxID: id, AutoResume: &autoResume})))
		testkit.Eventually(t, "its timeout pauses it", func() bool { s := r.info(id); return s.Status == client.SandboxPaused && !s.Idle })
	}
	expire(false)
	refused(t, r.use(id), fault.SandboxNotReady)
	for range 2 { // it was asleep at the first timeout, and runs at the second
		expire(true)
		must(t, r.use(id))
	}
	expire(true)
	for range 2 { // after its timeout, and while it runs
		must(t, r.pause(id))
		refused(t, r.use(id), fault.SandboxNotReady)
		must(t, r.resume(id))
	}
	testkit.Eventually(t, "events tell the resumes apart", func() bool {
		reasons := map[string]int{}
		for _, e := range r.eventsOf(id, "sandbox.resuming") {
			reasons[e.Reason]++
		}
		return maps.Equal(reasons, map[string]int{"traffic": 2, "request": 2})
	})
}

func TestDamagedIdleSandboxDoesNotExpire(t *testing.T) {
	t.Parallel()
	r := newWakeRig(t, sqlite(t), client.TenantQuota{})
	id := r.sleeper("1000m", func(q *client.SandboxCreateRequest) { q.Timeout = new(int64(3600)) })
	r.h.set(func(h *fakeHost) {
		h.before = on("resume", func() error {
			return fault.Wrap(fault.ResumeFailed, fault.New(fault.MemoryImageDamaged, "restore"), "sandbox")
		})
	})
	r.crash()
	change, reached := crashAt("master.life.after_commit")
	r.start(change)
	if useSandbox(t.Context(), r.api, id) == nil {
		t.Error("the call outlived its master")
	}
	testkit.Receive(t, "the crash", reached)
	r.crash()
	r.start() // its outbox finishes the wake-up
	if s := r.stands(id, client.SandboxPaused); s.Idle || s.EndAt != "" {
		t.Errorf("got %+v, want an ordinary pause", s)
	}
}

func TestResumeSetsItsTimeoutBeforeItWaits(t *testing.T) {
	t.Parallel()
	r := newWakeRig(t, sqlite(t), client.TenantQuota{CPUMillis: 1000})
	id := r.sleeper("1000m", func(q *client.SandboxCreateRequest) { q.Timeout = new(int64(600)) })
	other, done := r.u.sandbox(waitingCreate("1000m")), make(chan error, 1)
	go func() {
		done <- errOf(r.u.ResumeSandbox(t.Context(), client.ResumeRequest{SandboxID: id, Timeout: new(int64(3600))}))
	}()
	if awaitWaiting(t, r.api, 1); r.info(id).Timeout != 3600 {
		t.Errorf("the timeout is %d while the resume waits", r.info(id).Timeout)
	}
	must(t, r.u.DeleteSandbox(t.Context(), other))
	must(t, <-done)
}

func TestCloneDoesNotExpireBeforeItsSource(t *testing.T) {
	t.Parallel()
	r, ctx := newWakeRig(t, sqlite(t), client.TenantQuota{}), t.Context()
	id := r.u.sandbox(client.SandboxCreateRequest{TemplateID: "app", Timeout: new(int64(86400))})
	inherited := func() int64 {
		return r.info(r.u.sandbox(client.SandboxCreateRequest{SnapshotID: r.snapshot(id).SnapshotID})).Timeout
	}
	must(t, errOf(r.u.ResumeSandbox(ctx, client.ResumeRequest{SandboxID: id, Timeout: new(int64(300))})))
	if got := inherited(); got < 80000 {
		t.Errorf("the copy of a sandbox that has a day left has the timeout %d", got)
	}
	must(t, errOf(r.u.RefreshSandbox(ctx, client.RefreshRequest{SandboxID: id, Duration: -1})))
	if got := inherited(); got != -1 {
		t.Errorf("the copy of a sandbox that never expires has the timeout %d", got)
	}
}
