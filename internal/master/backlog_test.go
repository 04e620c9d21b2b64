package master_test

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/test/testkit"
)

// smallRig has one host with that many CPUs, and the shared template "app".
func smallRig(t *testing.T, dsn string, cpus int64, change ...func(*config.Config)) (*rig, *fakeHost) {
	t.Helper()
	r := newRig(t, dsn, append(change, func(c *config.Config) { c.Master.CreateTimeout = time.Minute })...)
	r.start()
	room := plenty
	room.MilliCPU = cpus * 1000
	h := r.host(0, room)
	r.shareTemplate(alias("app"))
	return r, h
}

func waitingCreate(cpu string) client.SandboxCreateRequest {
	return client.SandboxCreateRequest{TemplateID: "app", Wait: 300, Containers: []client.Container{{Resources: &client.ResourceSpec{CPU: cpu}}}}
}

// createAsync starts a create, and returns a function that waits for its result.
func createAsync(ctx context.Context, c *client.Client, q client.SandboxCreateRequest) func() (string, error) {
	result := sync.OnceValues(func() (string, error) {
		created, err := c.CreateSandbox(ctx, q)
		return created.SandboxID, err
	})
	go func() { _, _ = result() }()
	return result
}

func (r *rig) mustCreate(q client.SandboxCreateRequest) string {
	r.t.Helper()
	return tenantUser{Client: r.api, t: r.t}.sandbox(q)
}

func awaitWaiting(t *testing.T, c *client.Client, want int) (groups []client.WaitingCreates) {
	t.Helper()
	testkit.Eventually(t, "the expected creates wait", func() bool {
		var err error
		groups, err = c.ListWaitingCreates(t.Context())
		n := 0
		for _, g := range groups {
			n += g.Count
		}
		return err == nil && n == want
	})
	return groups
}

func TestBacklogFinishesOnTwoMasters(t *testing.T) {
	t.Parallel()
	onBoth(t, func(t *testing.T, dsn string) {
		r, h := smallRig(t, dsn, 4)
		masters := r.masters(2)
		var all sync.WaitGroup
		for i := range 30 {
			all.Go(func() {
				created, err := masters[i%2].CreateSandbox(t.Context(), waitingCreate([]string{"1000m", "2000m", "500m"}[i%3]))
				if err == nil {
					err = masters[i/2%2].DeleteSandbox(t.Context(), created.SandboxID)
				}
				if err != nil {
					t.Error(err)
				}
			})
		}
		all.Wait()
		awaitWaiting(t, r.api, 0)
		testkit.Eventually(t, "nothing is left", func() bool { return len(h.live()) == 0 && r.m.Open() == 0 })
	})
}

func TestBacklogTenantsTakeTurns(t *testing.T) {
	t.Parallel()
	r, _ := smallRig(t, sqlite(t), 1)
	first, order := r.mustCreate(waitingCreate("1000m")), make(chan string, 15)
	var all sync.WaitGroup
	send := func(u tenantUser, n int) {
		for range n {
			all.Go(func() {
				created, err := u.CreateSandbox(t.Context(), waitingCreate("1000m"))
				if order <- u.name; err != nil || u.DeleteSandbox(t.Context(), created.SandboxID) != nil {
					t.Errorf("a job of %s failed: %v", u.name, err)
				}
			})
		}
		if g := awaitWaiting(t, u.Client, n); len(g) != 1 || g[0].Tenant != u.name || g[0].Code != "no_capacity" || !strings.Contains(g[0].Reason, "cpu") {
			t.Errorf("%s sees %+v", u.name, g)
		}
	}
	send(r.tenantUser("early", client.TenantQuota{}), 12)
	send(r.tenantUser("late", client.TenantQuota{}), 3)
	must(t, r.api.DeleteSandbox(t.Context(), first))
	all.Wait()
	var got []string
	for range 15 {
		got = append(got, <-order)
	}
	if slices.Contains(got[10:], "late") {
		t.Errorf("the order was %v", got)
	}
}

func TestBacklogHoldsAHostOnlyForACreateThatWasOvertaken(t *testing.T) {
	t.Parallel()
	onBoth(t, func(t *testing.T, dsn string) {
		r, _ := smallRig(t, dsn, 2)
		ctx, other := t.Context(), r.masters(2)[1]
		earlier := r.mustCreate(waitingCreate("1000m"))
		large := createAsync(ctx, r.api, waitingCreate("2000m"))
		awaitWaiting(t, r.api, 1)
		later := r.mustCreate(waitingCreate("500m")) // the earlier sandbox may never end
		must(t, r.api.DeleteSandbox(ctx, earlier))
		testkit.Eventually(t, "the host is held", func() bool { return awaitWaiting(t, other, 1)[0].HeldHosts == 1 })

		here, there := createAsync(ctx, r.api, waitingCreate("500m")), createAsync(ctx, other, waitingCreate("500m"))
		testkit.Eventually(t, "both small creates are held back", func() bool {
			groups := awaitWaiting(t, r.api, 3)
			return strings.Contains(groups[1].Reason, "held for a larger") && strings.Contains(groups[2].Reason, "held for a larger")
		})
		must(t, r.api.DeleteSandbox(ctx, later))
		id, err := large()
		must(t, err)
		must(t, r.api.DeleteSandbox(ctx, id))
		must(t, errOf(here()))
		must(t, errOf(there()))
	})
}

func TestBacklogWaitsForQuota(t *testing.T) {
	t.Parallel()
	r, _ := smallRig(t, sqlite(t), 16)
	ctx, u := t.Context(), r.tenantUser("team", client.TenantQuota{CPUMillis: 2000})
	wantOverQuota(t, errOf(u.CreateSandbox(ctx, waitingCreate("3000m"))), "alone exceeds")
	first := u.sandbox(waitingCreate("1000m"))
	large := createAsync(ctx, u.Client, waitingCreate("2000m"))
	awaitWaiting(t, u.Client, 1)
	small := createAsync(ctx, u.Client, waitingCreate("1000m"))
	if groups := awaitWaiting(t, u.Client, 2); groups[1].Code != "quota_exceeded" {
		t.Errorf("got %+v", groups)
	}
	r.mustCreate(waitingCreate("1000m")) // other tenants are not affected
	must(t, u.DeleteSandbox(ctx, first))
	must(t, errOf(large()))
	must(t, errOf(r.api.UpdateTenant(ctx, client.TenantUpdateRequest{Name: "team", Quota: map[string]int64{"cpu_millis": 3000}})))
	must(t, errOf(small()))
}

func TestBacklogRejectsAndLeavesNothing(t *testing.T) {
	t.Parallel()
	rules := filepath.Join(t.TempDir(), "rules.yaml")
	must(t, os.WriteFile(rules, []byte("scheduler:\n  queue: {per_tenant: 1}\n"), 0o600))
	r, _ := smallRig(t, sqlite(t), 1, func(c *config.Config) { c.Master.SchedulerConfig = rules })
	ctx, q := t.Context(), waitingCreate("1000m")
	q.RequestID = "once"
	first := r.mustCreate(q)
	if q.Wait++; r.mustCreate(q) != first {
		t.Error("a repeated request got another sandbox")
	}
	for code, change := range map[*fault.Code]func(*client.SandboxCreateRequest){
		fault.NoCapacity:       func(q *client.SandboxCreateRequest) { *q = waitingCreate("2000m") },
		fault.TemplateNotFound: func(q *client.SandboxCreateRequest) { q.TemplateID = "missing" },
		fault.InvalidInput:     func(q *client.SandboxCreateRequest) { q.Wait = -1 },
		fault.WaitExpired:      func(q *client.SandboxCreateRequest) { q.Wait = 1 },
	} {
		q := waitingCreate("1000m")
		change(&q)
		refused(t, errOf(r.api.CreateSandbox(ctx, q)), code)
	}
	rows := len(r.sandboxes())
	leaving, leave := context.WithCancel(ctx)
	createAsync(leaving, r.api, waitingCreate("1000m"))
	awaitWaiting(t, r.api, 1)
	refused(t, errOf(r.api.CreateSandbox(ctx, waitingCreate("1000m"))), fault.QueueFull)
	leave()
	awaitWaiting(t, r.api, 0)
	if len(r.sandboxes()) > rows || r.m.Open() != 0 {
		t.Errorf("%d rows after %d, and %d reservations", len(r.sandboxes()), rows, r.m.Open())
	}
	q = waitingCreate("1000m")
	q.InstanceType = "unknown"
	refused(t, errOf(r.api.CreateSandbox(ctx, q)), fault.NoHost)
}

func TestBacklogStartsABatchTogether(t *testing.T) {
	t.Parallel()
	r, h := smallRig(t, sqlite(t), 3)
	batch := func(count int, mode string) error {
		return errOf(r.api.CreateSandboxes(t.Context(), client.SandboxBatchRequest{SandboxCreateRequest: waitingCreate("1000m"), Count: count, Mode: mode}))
	}
	refused(t, batch(4, ""), fault.NoCapacity)
	refused(t, batch(2, client.BatchBestEffort), fault.InvalidInput)
	first, done := r.mustCreate(waitingCreate("1000m")), make(chan error, 1)
	go func() { done <- batch(3, "") }()
	if g := awaitWaiting(t, r.api, 1)[0]; g.Resources.Slots != 3 || len(h.live()) != 1 {
		t.Errorf("%+v waits beside %v", g, h.live())
	}
	must(t, r.api.DeleteSandbox(t.Context(), first))
	must(t, <-done)
}

func TestBacklogWaitsAgainAfterAHostRefuses(t *testing.T) {
	t.Parallel()
	r, h := smallRig(t, sqlite(t), 1)
	var calls atomic.Int64
	h.set(func(h *fakeHost) {
		h.create = func(context.Context) error {
			if calls.Add(1) <= 3 {
				return fault.New(fault.InsufficientCapacity, "full")
			}
			return nil
		}
	})
	id := r.mustCreate(waitingCreate("1000m"))
	if live := h.live(); !slices.Equal(live, []string{id}) {
		t.Errorf("the host has %v", live)
	}
}

func TestBacklogOutlastsARestart(t *testing.T) {
	t.Parallel()
	r, _ := smallRig(t, sqlite(t), 1)
	first := r.mustCreate(waitingCreate("1000m"))
	server, err := serve.HTTP(t.Context(), slog.New(slog.DiscardHandler), "127.0.0.1:0", r.m.Handler())
	must(t, err)
	serving, stop := context.WithCancel(t.Context())
	defer stop()
	go func() { _ = server.Run(serving) }()
	// The address refuses connections for longer than other calls are retried, and then has another server.
	var dials atomic.Int64
	transport := &http.Transport{DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
		if n := dials.Add(1); n > 7 {
			address = r.front.Listener.Addr().String()
		} else if serving.Err() != nil {
			return nil, &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
		}
		return new(net.Dialer).DialContext(ctx, network, address)
	}}
	result := createAsync(t.Context(), client.New("http://"+server.Addr(), apiKey, client.WithHTTPClient(&http.Client{Transport: transport})), waitingCreate("1000m"))
	awaitWaiting(t, r.api, 1)
	stop()
	testkit.Eventually(t, "the client has reconnected", func() bool { return dials.Load() > 7 })
	must(t, r.api.DeleteSandbox(t.Context(), first))
	must(t, errOf(result()))
}

func TestBacklogTakesE2BCreates(t *testing.T) {
	t.Parallel()
	r, _ := smallRig(t, sqlite(t), 1)
	ctx, q := t.Context(), client.SandboxCreateRequest{TemplateID: "app", E2B: &client.E2BOptions{}}
	first := r.mustCreate(q)
	refused(t, errOf(r.create("app")), fault.NoCapacity)
	second := createAsync(ctx, r.api, q)
	awaitWaiting(t, r.api, 1)
	must(t, r.api.DeleteSandbox(ctx, first))
	must(t, errOf(second()))
}

func TestTimeoutCountsFromReadiness(t *testing.T) {
	t.Parallel()
	r, _ := smallRig(t, sqlite(t), 2)
	q := client.SandboxCreateRequest{TemplateID: "app", Timeout: new(int64(3600))}
	r.mustCreate(q)
	must(t, errOf(r.api.CreateSandboxes(t.Context(), client.SandboxBatchRequest{SandboxCreateRequest: q, Count: 1})))
	for _, s := range r.sandboxes() {
		if !s.ExpiresAt.Equal(s.ChangedAt.Add(time.Hour)) {
			t.Errorf("created at %s, ready at %s, expires at %s", s.CreatedAt, s.ChangedAt, s.ExpiresAt)
		}
	}
}
