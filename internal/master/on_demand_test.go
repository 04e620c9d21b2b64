package master_test

import (
	"context"
	"errors"
	"math"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/templates/template"
	"github.com/paddock-dev/paddock/test/testkit"
)

func distributed(how string) func(*client.FromImageRequest) {
	return func(q *client.FromImageRequest) { q.Distribution = how }
}

var onDemand = distributed(client.DistributionOnDemand)

func newCacheRig(t *testing.T, dsn string, change ...func(*running)) *rig {
	r := newRig(t, dsn, func(c *config.Config) {
		c.Master.CreateTimeout, c.Master.DistributeTimeout, c.Master.HostStaleAfter = 2*time.Minute, 2*time.Minute, 5*time.Minute
	})
	r.start(append(change, func(p *running) { p.StepWithin(time.Minute) })...)
	return r
}

func evictAll(h *fakeHost) { clear(h.Artifacts) }

func failFetches(code *fault.Code) func(*fakeHost) {
	return func(h *fakeHost) {
		h.ensure = func(context.Context) error { return fault.New(code, "injected") }
	}
}

func (r *rig) createOn(name string, h *fakeHost) error {
	_, err := r.api.CreateSandbox(r.t.Context(), client.SandboxCreateRequest{TemplateID: name, Scope: []string{string(h.id)}})
	return err
}

func TestOnDemandTemplateIsFetchedAtFirstUse(t *testing.T) {
	t.Parallel()
	onBoth(t, func(t *testing.T, dsn string) {
		r := newCacheRig(t, dsn, func(p *running) { p.Repair(loopInterval) })
		holder, other := r.host(0, plenty), r.host(1, plenty)
		job := r.template(alias("task"), onDemand)
		if other.holds(job.ArtifactID) {
			holder, other = other, holder
		}
		if d := r.shown("task"); d.Status != "READY" || d.Distribution != "on_demand" || len(d.Replicas) != 1 || job.ReadyNodeCount != 1 {
			t.Fatalf("template: %+v", d)
		}
		first, err := r.create("task")
		must(t, err)
		if first.HostID != string(holder.id) || other.called("ensure") != 0 {
			t.Fatalf("created on %s, but %s has the template", first.HostID, holder.id)
		}
		must(t, r.createOn("task", other))
		other.locked(func(h *fakeHost) {
			if len(h.ensured) != 1 || !h.ensured[0].GetCached() || !slices.Equal(h.ensured[0].GetPeers(), []string{holder.address()}) {
				t.Errorf("fetches: %v", h.ensured)
			}
		})

		holder.set(evictAll)
		other.set(evictAll)
		testkit.Eventually(t, "the placements of the evicted artifact are dropped", func() (dropped bool) {
			r.update(func(ctx context.Context, tx *store.Tx) error {
				list, err := templatedb.ListPlacements(ctx, tx, template.ArtifactID(job.ArtifactID))
				if dropped = len(list) == 0; err == nil {
					_, err = tx.Exec(ctx, `UPDATE placement SET created_us = 1`)
				}
				return err
			})
			return dropped
		})
		if d := r.shown("task"); d.Status != "READY" || holder.called("ensure") != 1 {
			t.Errorf("after the eviction and %d fetches: %+v", holder.called("ensure"), d)
		}
		r.redo(client.RedoRequest{TemplateID: "task", DistributionScope: []string{string(holder.id), string(other.id)}})
		if !holder.holds(job.ArtifactID) || !other.holds(job.ArtifactID) {
			t.Error("a redo did not fill the caches of the hosts that it named")
		}
	})
}

func TestOnDemandFetchIsSharedAndOutlivesItsCreate(t *testing.T) {
	t.Parallel()
	r := newCacheRig(t, sqlite(t))
	h := r.host(0, plenty)
	r.template(alias("task"), onDemand)
	release := make(chan struct{})
	finish := sync.OnceFunc(func() { close(release) })
	defer finish()
	h.set(func(h *fakeHost) {
		evictAll(h)
		h.ensure = func(ctx context.Context) error {
			if deadline, _ := ctx.Deadline(); time.Until(deadline) <= r.cfg.Master.CreateTimeout {
				t.Error("the create's timeout limits the fetch")
			}
			<-release
			return ctx.Err()
		}
	})
	ctx, disconnect := context.WithCancel(t.Context())
	defer disconnect()
	var clients sync.WaitGroup
	clients.Go(func() { _, _ = r.api.CreateSandbox(ctx, client.SandboxCreateRequest{TemplateID: "task"}) })
	testkit.Eventually(t, "the fetch starts", func() bool { return h.called("ensure") == 2 })
	disconnect()
	testkit.Eventually(t, "the create is abandoned", func() bool { return r.sandboxes()[0].State == sandbox.Terminated })

	request := client.SandboxCreateRequest{TemplateID: "task", Timeout: new(int64(3600))}
	var single, batch error
	clients.Go(func() { _, single = r.api.CreateSandbox(t.Context(), request) })
	clients.Go(func() {
		_, batch = r.api.CreateSandboxes(t.Context(), client.SandboxBatchRequest{SandboxCreateRequest: request, Count: 3})
	})
	testkit.Eventually(t, "all creates wait outside the admission queue", func() (tried bool) {
		h.locked(func(h *fakeHost) { tried = len(h.created) == 5 })
		return tried && r.m.CreatesInFlight() == 0
	})
	if n := h.called("ensure") - 1; n != 1 {
		t.Errorf("%d fetches", n)
	}
	if slices.ContainsFunc(r.sandboxes(), func(s sandbox.Sandbox) bool { return !s.ExpiresAt.IsZero() }) {
		t.Error("a sandbox can expire during the fetch")
	}
	finish()
	clients.Wait()
	must(t, single)
	must(t, batch)
	for _, s := range r.sandboxes() {
		if s.State == sandbox.Running && s.ExpiresAt.Sub(s.CreatedAt) <= time.Hour {
			t.Errorf("the fetch counted as idle time of sandbox %s", s.ID)
		}
	}
}

func TestOnDemandFailures(t *testing.T) {
	t.Parallel()
	r := newCacheRig(t, sqlite(t))
	h := r.host(0, plenty)
	r.template(alias("task"), onDemand)
	r.template(alias("scoped"), onDemand, func(q *client.FromImageRequest) { q.DistributionScope = []string{string(h.id)} })
	h.set(evictAll)
	for cause, want := range map[*fault.Code]*fault.Code{fault.InsufficientCapacity: fault.TemplateCacheFull, fault.PeerUnavailable: fault.TemplateFetchFailed} {
		h.set(failFetches(cause))
		_, err := r.create("task")
		refused(t, err, want)
	}
	testkit.Eventually(t, "the failed creates leave nothing", func() bool {
		return r.m.Open() == 0 && !slices.ContainsFunc(r.sandboxes(), func(s sandbox.Sandbox) bool { return s.State != sandbox.Terminated })
	})

	h.set(failFetches(fault.InsufficientCapacity))
	before := h.called("ensure")
	waiting, err := r.api.CreateTemplateFromImage(t.Context(), image(spec(2), onDemand))
	must(t, err)
	testkit.Eventually(t, "a job waits for room in the cache", func() bool { return h.called("ensure") > before+1 })
	h.set(func(h *fakeHost) { h.ensure = nil })
	if job := r.ended(waiting.JobID); job.Status != client.StatusReady || !h.holds(job.ArtifactID) {
		t.Errorf("after the wait: %+v", job)
	}
	h.set(failFetches(fault.PeerUnavailable))
	h.set(evictAll)

	other := r.host(1, plenty)
	refused(t, r.createOn("scoped", other), fault.NoHost)
	created, err := r.create("task")
	if err != nil || created.HostID != string(other.id) {
		t.Errorf("the create did not move to the working host: %q, %v", created.HostID, err)
	}

	// Reporting no capacity makes the working host the second choice of a job.
	other.set(func(h *fakeHost) { h.report = func(q *roleapi.HostStatusRequest) { q.Allocated = plenty } })
	must(t, other.say(t.Context()))
	before = h.called("ensure")
	if job := r.template(spec(1), onDemand); job.TemplateStatus != "READY" || job.FailedNodeCount != 0 || h.called("ensure") == before {
		t.Errorf("the job did not move to the working host: %+v", job)
	}

	// Two idle hosts outscore the busy one, which alone needs no fetch.
	r.host(2, plenty).set(failFetches(fault.PeerUnavailable))
	other.set(func(h *fakeHost) {
		h.report = func(q *roleapi.HostStatusRequest) { q.Allocated.MilliCPU, q.Allocated.MemBytes = 60_000, 60<<30 }
	})
	must(t, other.say(t.Context()))
	must(t, r.m.Look(t.Context()))
	_, err = r.create("task")
	must(t, err)

	_, err = r.api.CreateTemplateFromImage(t.Context(), image(distributed("lazy")))
	refused(t, err, fault.InvalidInput)
}

func TestOnDemandIsAutomatic(t *testing.T) {
	t.Parallel()
	r := newCacheRig(t, sqlite(t))
	r.host(0, plenty)
	job := r.template(alias("new"), distributed(client.DistributionAuto))
	pooled := r.hostWith(1, func(h *fakeHost) {
		h.report = func(q *roleapi.HostStatusRequest) { q.KeepWarm = []string{"new"} }
	})
	testkit.Eventually(t, "a host fetches the template of its warm pool", func() bool { return pooled.holds(job.ArtifactID) })
	if fresh := r.shown("new"); fresh.Distribution != "on_demand" {
		t.Errorf("%+v", fresh)
	}
}

func TestCreatesPreferAHostWithMostOfTheImage(t *testing.T) {
	t.Parallel()
	onBoth(t, func(t *testing.T, dsn string) {
		r := newCacheRig(t, dsn)
		hosts := []*fakeHost{r.host(0, plenty), r.host(1, plenty), r.host(2, plenty), r.host(3, plenty)}
		job := r.template(alias("task"), onDemand)
		must(t, errOf(r.api.ShareTemplate(t.Context(), job.TemplateID, true)))
		r.update(func(ctx context.Context, tx *store.Tx) error {
			for id, sketch := range map[template.ArtifactID]string{template.ArtifactID(job.ArtifactID): "aaabbbcccddd", "rfs-near": "aaabbbcccxxx", "rfs-far": "aaayyyzzzxxx"} {
				if err := errors.Join(templatedb.PutStore(ctx, tx, id, "dir"), templatedb.PutSketch(ctx, tx, id, sketch)); err != nil {
					return err
				}
			}
			return nil
		})
		i := slices.IndexFunc(hosts, func(h *fakeHost) bool { return h.holds(job.ArtifactID) })
		holder, near, far := hosts[i], hosts[(i+1)%4], hosts[(i+2)%4]
		near.set(func(h *fakeHost) { h.Artifacts["rfs-near"] = true })
		far.set(func(h *fakeHost) { h.Artifacts["rfs-far"] = true })
		request := client.SandboxCreateRequest{TemplateID: "task"}
		explains := func(first, second *fakeHost, share, secondShare float64) func() bool {
			return func() bool {
				e, err := r.api.ScheduleDryRun(t.Context(), request, client.ScheduleQuery{})
				must(t, err)
				at := slices.IndexFunc(e.Parts, func(p client.ScorePart) bool { return p.Plugin == "shared_image" })
				return e.Decision.HostID == string(first.id) && e.Decision.RunnerUp == string(second.id) && at > 0 && e.Parts[at].Score == share && e.RunnerUpParts[at].Score == secondShare
			}
		}
		testkit.Eventually(t, "the holder is ahead of the host with most of the image", explains(holder, near, 0, 75))
		request.Scope = []string{string(near.id), string(far.id), string(hosts[(i+3)%4].id)}
		testkit.Eventually(t, "the hosts without the image are ranked by their share", explains(near, far, 75, 25))
		if created, err := r.api.CreateSandbox(t.Context(), request); err != nil || created.HostID != string(near.id) {
			t.Errorf("created on %s, want %s: %v", created.HostID, near.id, err)
		}

		// The share tells what other tenants' images contain.
		user := r.tenantUser("acme", client.TenantQuota{})
		id := user.sandbox(client.SandboxCreateRequest{TemplateID: job.TemplateID})
		for c, want := range map[*client.Client]bool{r.api: true, user.Client: false} {
			list, err := c.ListDecisions(t.Context(), id)
			must(t, err)
			d, shown := list[0], false
			for _, p := range d.Parts {
				d.Score -= p.Score * p.Weight
			}
			for _, p := range slices.Concat(d.Parts, d.RunnerUpParts) {
				shown = shown || p.Plugin == "shared_image"
			}
			if shown != want || math.Abs(d.Score) > 1e-6 {
				t.Errorf("the share is shown: %v, want %v; %v points have no part", shown, want, d.Score)
			}
		}
	})
}
