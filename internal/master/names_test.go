package master_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
	"github.com/paddock-dev/paddock/test/testkit"
)

func namedCreate(name string) client.SandboxCreateRequest {
	return client.SandboxCreateRequest{TemplateID: "app", Name: name}
}

func getOrCreate(name string, wait int64) client.SandboxCreateRequest {
	return client.SandboxCreateRequest{TemplateID: "app", Name: name, Reuse: true, Wait: wait}
}

func wantFound(t *testing.T, c *client.Client, ref, id string) {
	t.Helper()
	if s, err := c.FindSandbox(t.Context(), ref); err != nil || s.SandboxID != id {
		t.Fatalf("%s: %+v, %v; want %s", ref, s, err, id)
	}
}

// holdCreate starts a create, and returns when it waits on h for its result.
func holdCreate(t *testing.T, h *fakeHost, c *client.Client, q client.SandboxCreateRequest) (func() (string, error), chan<- error) {
	t.Helper()
	arrived, result := make(chan struct{}), make(chan error, 1)
	h.set(func(h *fakeHost) {
		h.create = func(ctx context.Context) error {
			h.locked(func(h *fakeHost) { h.create = nil })
			close(arrived)
			select {
			case err := <-result:
				return err
			case <-ctx.Done():
				return ctx.Err()
			}
		}
	})
	created, ended := createAsync(t.Context(), c, q), make(chan error, 1)
	go func() { ended <- errOf(created()) }()
	select {
	case <-arrived:
	case err := <-ended:
		t.Fatalf("the create did not reach its host: %v", err)
	}
	return created, result
}

func TestNamesBelongToATenant(t *testing.T) {
	t.Parallel()
	onBoth(t, func(t *testing.T, dsn string) {
		r, _ := sharedRig(t, dsn)
		ctx, red, blue := t.Context(), r.tenantUser("red", client.TenantQuota{}), r.tenantUser("blue", client.TenantQuota{})
		first := red.sandbox(namedCreate("dev"))
		for _, c := range []*client.Client{r.api, blue.Client} {
			refused(t, errOf(c.FindSandbox(ctx, "dev")), fault.SandboxNotFound)
		}
		refused(t, errOf(blue.FindSandbox(ctx, first[17:])), fault.SandboxNotFound)
		wantFound(t, r.api, first[17:], first)
		wantFound(t, r.api.With(client.WithTenant("red")), "dev", first)
		other := blue.sandbox(getOrCreate("dev", 0))
		wantFound(t, blue.Client, "dev", other)
		wantFound(t, red.Client, "dev", first)

		_, err := red.CreateSandbox(ctx, namedCreate("dev"))
		if refused(t, err, fault.AlreadyExists); !strings.Contains(err.Error(), first) {
			t.Errorf("the error does not name the holder: %v", err)
		}
		red.sandbox(client.SandboxCreateRequest{TemplateID: "app"})
		if list, err := red.ListSandboxes(ctx, client.SandboxQuery{Search: "DEV"}); err != nil || len(list) != 1 || list[0].Name != "dev" {
			t.Errorf("search: %+v, %v", list, err)
		}
		if found, err := red.Lookup(ctx, "dev"); err != nil || !slices.Equal(found, []client.LookupMatch{{Kind: "sandbox", ID: first, Name: "dev"}}) {
			t.Errorf("lookup: %+v, %v", found, err)
		}

		must(t, red.DeleteSandbox(ctx, first))
		for _, ref := range []string{"dev", first[17:]} {
			refused(t, errOf(red.FindSandbox(ctx, ref)), fault.SandboxNotFound)
		}
		if s, err := red.FindSandbox(ctx, first); err != nil || s.Name != "dev" {
			t.Errorf("the terminated sandbox: %+v, %v", s, err)
		}
		wantFound(t, red.Client, "dev", red.sandbox(namedCreate("dev")))
	})
}

func TestNamesAreHonoredOrRejected(t *testing.T) {
	t.Parallel()
	r, _ := sharedRig(t, sqlite(t))
	ctx := t.Context()
	for _, q := range []client.SandboxCreateRequest{namedCreate("Dev"), namedCreate("deadbeef"), getOrCreate("", 0), getOrCreate("dév", 300)} {
		refused(t, r.createError(q), fault.InvalidInput)
		refused(t, errOf(r.api.PreviewSandbox(ctx, q)), fault.InvalidInput)
	}
	for _, ref := range []string{"", "dév", "%", "i0123456789"} {
		refused(t, errOf(r.api.FindSandbox(ctx, ref)), fault.InvalidInput)
	}
	for _, q := range []client.SandboxBatchRequest{
		{SandboxCreateRequest: namedCreate("dev"), Count: 1},
		{SandboxCreateRequest: getOrCreate("dev", 300), Count: 2},
		{Requests: []client.SandboxCreateRequest{namedCreate("dev")}},
	} {
		refused(t, errOf(r.api.CreateSandboxes(ctx, q)), fault.Unsupported)
	}
	if n := len(r.sandboxes()); n != 0 {
		t.Errorf("the refusals left %d sandboxes", n)
	}
	id := r.mustCreate(namedCreate(""))
	wantFound(t, r.api, id[17:], id)
}

func TestCopiesHaveNoName(t *testing.T) {
	t.Parallel()
	r, _ := sharedRig(t, sqlite(t))
	ctx, id := t.Context(), r.mustCreate(getOrCreate("dev", 0))
	clones, err := r.api.CloneSandbox(ctx, client.CloneRequest{SandboxID: id, Count: 2})
	must(t, err)
	from := client.SandboxCreateRequest{SnapshotID: r.snapshot(id).SnapshotID}
	must(t, r.api.DeleteSandbox(ctx, id))
	for _, c := range []string{clones.Data[0].SandboxID, clones.Data[1].SandboxID, r.mustCreate(from)} {
		if name := r.info(c).Name; name != "" {
			t.Errorf("%s has the name %q", c, name)
		}
	}
	from.Name = "dev"
	wantFound(t, r.api, "dev", r.mustCreate(from))
}

func TestTheEndOfAnIDMustBeUnique(t *testing.T) {
	t.Parallel()
	onBoth(t, func(t *testing.T, dsn string) {
		r := newRig(t, dsn, func(c *config.Config) { c.Master.SweepInterval = time.Hour })
		ids := []string{"i" + strings.Repeat("1", 16) + "89abcdef", "i" + strings.Repeat("2", 16) + "89abcdef", "i89abcdef" + strings.Repeat("3", 16)}
		r.update(func(ctx context.Context, tx *store.Tx) (err error) {
			for _, id := range ids {
				err = errors.Join(err, sandboxdb.RecoverSandbox(ctx, tx, sandbox.Sandbox{ID: sandbox.ID(id), State: sandbox.Paused, CreatedAt: tx.Now}))
			}
			return err
		})
		r.execSQL(`DELETE FROM sandbox_label`) // as for the rows of 0.4.0
		r.execSQL(`UPDATE installation SET counted_us = 0`)
		r.start()
		refused(t, errOf(r.api.FindSandbox(t.Context(), "89abcdef")), fault.InvalidInput)
		refused(t, errOf(r.api.FindSandbox(t.Context(), "389abcdef")), fault.SandboxNotFound)
		wantFound(t, r.api, "289abcdef", ids[1])
		wantFound(t, r.api, ids[2][1:], ids[2])
	})
}

func TestOneOfManyCreatesGetsAName(t *testing.T) {
	t.Parallel()
	onBoth(t, func(t *testing.T, dsn string) {
		r, h := sharedRig(t, dsn)
		second := newFace(t)
		second.show(r.process().Handler())
		for i, quota := range []client.TenantQuota{{}, {Sandboxes: 1}} {
			u := r.tenantUser(fmt.Sprint("team", i), quota)
			masters := []*client.Client{u.Client, client.New(second.URL, u.key)}
			for _, q := range []client.SandboxCreateRequest{namedCreate("dev"), getOrCreate("dev", 0), getOrCreate("dev", 300)} {
				got, errs := make([]client.SandboxResponse, 12), make([]error, 12)
				var all sync.WaitGroup
				for i := range got {
					all.Go(func() { got[i], errs[i] = masters[i%2].CreateSandbox(t.Context(), q) })
				}
				all.Wait()
				live, created := h.live(), 0
				for i, resp := range got {
					switch {
					case !q.Reuse && errors.Is(errs[i], fault.AlreadyExists):
					case errs[i] != nil || !slices.Equal(live, []string{resp.SandboxID}) || resp.Sandbox.Status != client.SandboxRunning || resp.Sandbox.AccessToken == "":
						t.Fatalf("%+v with the quota %+v: %+v, %v; the host has %v", q, quota, resp, errs[i], live)
					case !resp.Reused:
						created++
					}
				}
				if created != 1 {
					t.Fatalf("%+v: %d calls have created the sandbox", q, created)
				}
				must(t, u.DeleteSandbox(t.Context(), live[0]))
			}
		}
	})
}

func TestWaitingCreatesShareAName(t *testing.T) {
	t.Parallel()
	onBoth(t, func(t *testing.T, dsn string) {
		r, h := smallRig(t, dsn, 1)
		ctx, masters, blocker := t.Context(), r.masters(2), r.mustCreate(namedCreate("blocker"))
		refused(t, r.createError(client.SandboxCreateRequest{TemplateID: "app", Name: "blocker", Wait: 300}), fault.AlreadyExists)
		var results []func() (string, error)
		for i := range 4 {
			results = append(results, createAsync(ctx, masters[i%2], getOrCreate("dev", 300)))
		}
		awaitWaiting(t, r.api, 4)
		must(t, r.api.DeleteSandbox(ctx, blocker))
		awaitWaiting(t, r.api, 0)
		for _, result := range results {
			if id, err := result(); err != nil || !slices.Equal(h.live(), []string{id}) {
				t.Fatalf("%s, %v; the host has %v", id, err, h.live())
			}
		}

		// A create that waits holds no name, and ends when another takes it.
		must(t, r.api.DeleteSandbox(ctx, h.live()[0]))
		large, small := waitingCreate("1000m"), waitingCreate("500m")
		// This goes through the master that gets the large create. Otherwise that master could still see an empty host and
		// try the large create, which holds its name during each attempt.
		must(t, errOf(masters[1].CreateSandbox(ctx, small)))
		large.Name, small.Name, small.Wait = "late", "late", 0
		late := createAsync(ctx, masters[1], large)
		awaitWaiting(t, r.api, 1)
		r.mustCreate(small)
		awaitWaiting(t, r.api, 0)
		refused(t, errOf(late()), fault.AlreadyExists)
	})
}

func TestReuseOutlivesAHolderThatFails(t *testing.T) {
	t.Parallel()
	// Each case has its own master, because the request that is abandoned here could take the name in the next.
	for name, failure := range map[string]error{"it starts": nil, "it fails": fault.New(fault.InvalidInput, "the host rejects it")} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			onBoth(t, func(t *testing.T, dsn string) {
				r, h := sharedRig(t, dsn)
				ctx := t.Context()
				first, result := holdCreate(t, h, r.api, namedCreate("dev"))
				starting, err := r.api.FindSandbox(ctx, "dev")
				must(t, err)
				refused(t, r.createError(namedCreate("dev")), fault.AlreadyExists)
				brief, cancel := context.WithTimeout(ctx, 200*time.Millisecond)
				_, err = r.api.CreateSandbox(brief, getOrCreate("dev", 0))
				if cancel(); !errors.Is(err, context.DeadlineExceeded) {
					t.Fatalf("a reuse did not wait for the start: %v", err)
				}
				second := createAsync(ctx, r.api, getOrCreate("dev", 0))
				result <- failure
				_, firstErr := first()
				id, err := second()
				if err != nil || (firstErr == nil) != (failure == nil) || (id == starting.SandboxID) != (failure == nil) {
					t.Fatalf("the first got %v for %s; the second %s, %v", firstErr, starting.SandboxID, id, err)
				}
			})
		})
	}
}

func TestReuseTakesOverFromAStoppedMaster(t *testing.T) {
	t.Parallel()
	r, h := sharedRig(t, sqlite(t))
	r.crash()
	crash, reached := crashAt("master.create.after_host")
	r.start(crash)
	_ = r.createError(namedCreate("dev"))
	testkit.Receive(t, "the crash", reached)
	r.crash()
	r.execSQL(`UPDATE sandbox SET changed_us = changed_us - 5000000`)
	r.start(func(p *running) { p.LoseCreatesAfter(time.Hour) })
	id := r.mustCreate(getOrCreate("dev", 0))
	testkit.Eventually(t, "only the new sandbox is left", func() bool { return slices.Equal(h.live(), []string{id}) })
}

func TestReuseResumes(t *testing.T) {
	t.Parallel()
	onBoth(t, func(t *testing.T, dsn string) {
		r, _ := smallRig(t, dsn, 1)
		ctx := t.Context()
		for _, c := range []struct {
			user tenantUser
			full *fault.Code
		}{
			{tenantUser{Client: r.api, t: t}, fault.NoCapacity},
			{r.tenantUser("team", client.TenantQuota{CPUMillis: 1000}), fault.QuotaExceeded},
		} {
			u := c.user
			id := u.sandbox(namedCreate("dev"))
			must(t, r.pause(id))
			blocker := u.sandbox(namedCreate("blocker"))
			refused(t, errOf(u.CreateSandbox(ctx, getOrCreate("dev", 0))), c.full)
			refused(t, errOf(u.CreateSandbox(ctx, getOrCreate("dev", 1))), fault.WaitExpired)
			results := []func() (string, error){createAsync(ctx, u.Client, getOrCreate("dev", 300)), createAsync(ctx, u.Client, getOrCreate("dev", 300))}
			awaitWaiting(t, r.api, 1)
			must(t, u.DeleteSandbox(ctx, blocker))
			for _, result := range results {
				if got, err := result(); err != nil || got != id || r.state(id) != sandbox.Running {
					t.Fatalf("got %s, %v; want %s, which is %s", got, err, id, r.state(id))
				}
			}

			// If it is deleted during the wait, the call creates one.
			must(t, r.pause(id))
			blocker = u.sandbox(namedCreate("blocker"))
			result := createAsync(ctx, u.Client, getOrCreate("dev", 300))
			awaitWaiting(t, r.api, 1)
			must(t, errors.Join(u.DeleteSandbox(ctx, id), u.DeleteSandbox(ctx, blocker)))
			got, err := result()
			if err != nil || got == id {
				t.Fatalf("got %s, %v after the delete of %s", got, err, id)
			}
			must(t, u.DeleteSandbox(ctx, got))
		}
	})
}

// The earlier attempts of a request can use up its wait, so that the queue has no time to look at it.
func TestAWaitThatIsOverOnArrivalExpires(t *testing.T) {
	t.Parallel()
	r, _ := sharedRig(t, sqlite(t))
	u := r.tenantUser("team", client.TenantQuota{CPUMillis: 1000})
	late := client.New(r.front.URL, u.key, client.WithRequestHook(func(q *http.Request) {
		q.Header.Set("X-Paddock-Elapsed-Ms", "5000")
	}))
	id := u.sandbox(namedCreate("dev"))
	must(t, r.pause(id))
	blocker := u.sandbox(namedCreate("blocker"))
	for range 20 { // The queue sometimes looks at a request before the timer fires.
		refused(t, errOf(late.CreateSandbox(t.Context(), getOrCreate("dev", 1))), fault.WaitExpired)
		refused(t, errOf(late.CreateSandbox(t.Context(), getOrCreate("new", 1))), fault.WaitExpired)
	}
	must(t, u.DeleteSandbox(t.Context(), blocker))
	if got, err := late.CreateSandbox(t.Context(), getOrCreate("dev", 1)); err != nil || got.SandboxID != id {
		t.Errorf("with room, got %+v, %v; want %s", got, err, id)
	}
}

func TestReuseRestartsTheIdleTimer(t *testing.T) {
	t.Parallel()
	r, _ := sharedRig(t, sqlite(t))
	q := getOrCreate("dev", 0)
	q.Timeout = new(int64(3600))
	id := r.mustCreate(q)
	r.execSQL(`UPDATE sandbox SET expires_us = expires_us - 1800000000`)
	before := r.sandboxes()[0].ExpiresAt
	q.TemplateID, q.Timeout = "missing", nil
	if got, s := r.mustCreate(q), r.sandboxes()[0]; got != id || s.ExpiresAt.Sub(before) < 1800*time.Second || s.Lifecycle.Timeout != time.Hour {
		t.Errorf("got %s, which expires at %s after %s; before, at %s", got, s.ExpiresAt, s.Lifecycle.Timeout, before)
	}
}

func TestANameIsFreeOnceADeleteIsAccepted(t *testing.T) {
	t.Parallel()
	r, h := sharedRig(t, sqlite(t))
	old := r.mustCreate(namedCreate("dev"))
	h.set(func(h *fakeHost) { h.removal = func() error { return fault.New(fault.DiskFailed, "stuck") } })
	if err := r.api.DeleteSandbox(t.Context(), old); err == nil {
		t.Fatal("the host has confirmed the delete")
	}
	id := r.mustCreate(getOrCreate("dev", 0))
	h.set(func(h *fakeHost) { h.removal = nil })
	testkit.Eventually(t, "the old one is gone", func() bool { return r.state(old) == sandbox.Terminated })
	if wantFound(t, r.api, "dev", id); id == old {
		t.Error("a terminating sandbox was reused")
	}
}

func TestNamedCreatesCanBeRepeatedAndRevoked(t *testing.T) {
	t.Parallel()
	r, _ := sharedRig(t, sqlite(t))
	ctx, own, other := t.Context(), namedCreate("dev"), getOrCreate("dev", 0)
	own.RequestID, own.Wait, other.RequestID = "own", 300, "other"
	id := r.mustCreate(own)
	if again, reused := r.mustCreate(own), r.mustCreate(other); again != id || reused != id {
		t.Fatalf("the repeat got %s and the reuse %s; want %s", again, reused, id)
	}
	must(t, r.api.DeleteSandboxByRequestID(ctx, "other"))
	wantFound(t, r.api, "dev", id)
	refused(t, r.createError(other), fault.RequestRevoked)
}

func TestAQuarantinedSandboxIsRecoveredWithItsName(t *testing.T) {
	t.Parallel()
	r, h := sharedRig(t, sqlite(t))
	kept, replaced := r.mustCreate(namedCreate("kept")), r.mustCreate(namedCreate("replaced"))
	r.execSQL(`DELETE FROM sandbox`)
	r.execSQL(`DELETE FROM sandbox_name`)
	testkit.Eventually(t, "the orphans are quarantined", func() bool { return r.hostNow(h).Quarantined == 2 })
	later := r.mustCreate(getOrCreate("replaced", 0))
	for id, name := range map[string]string{kept: "kept", replaced: ""} {
		testkit.Eventually(t, "it is paused", func() bool { return h.stateOf(id) == hostpb.SandboxState_SANDBOX_STATE_PAUSED })
		items, err := r.api.RecoverQuarantined(t.Context(), string(h.id), id)
		if err != nil || items[0].Name != name || r.info(id).Name != name {
			t.Errorf("%+v, %v; want the name %q", items, err, name)
		}
	}
	wantFound(t, r.api, "kept", kept)
	wantFound(t, r.api, "replaced", later)
}
