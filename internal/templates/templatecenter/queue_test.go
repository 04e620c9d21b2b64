package templatecenter_test

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/fail"
	"github.com/paddock-dev/paddock/internal/platform/lease"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/templates/template"
	"github.com/paddock-dev/paddock/internal/templates/templatecenter"
	"github.com/paddock-dev/paddock/test/testkit"
)

// second starts another template center on the same database and store, with a
// work directory of its own.
func (r *rig) second() *rig {
	other := *r
	other.deps.Config.TemplateCenter.WorkDir = filepath.Join(r.t.TempDir(), "work")
	other.deps.Config.TemplateCenter.CacheDir = filepath.Join(r.t.TempDir(), "layers")
	other.start()
	return &other
}

// useFastTimings restarts the center with frequent polls and lease renewals.
func (r *rig) useFastTimings() {
	r.stop()
	r.renewTimeout = cmp.Or(r.renewTimeout, 50*time.Second)
	r.start()
}

// withCredentials adds registry credentials to a request, which makes its job private.
func withCredentials(q *client.FromImageRequest) {
	q.RegistryUsername, q.RegistryPassword = "ann", "pw"
}

// simulateCrashes leaves a job in the given state, as if that many builders had claimed it and crashed.
func (r *rig) simulateCrashes(b roleapi.TCBuildRequest, state template.JobState, builders int) {
	r.t.Helper()
	r.update(func(ctx context.Context, tx *store.Tx) error {
		for i := range builders {
			l, err := tx.Acquire(ctx, template.BuildSubject(template.JobID(b.JobID)), fmt.Sprintf("dead-%d", i), time.Hour)
			if err != nil {
				return err
			}
			if err := tx.Release(ctx, l.Fence()); err != nil {
				return err
			}
		}
		if state != template.JobBuilding {
			return nil
		}
		j, err := templatedb.GetJob(ctx, tx, template.JobID(b.JobID))
		if err == nil {
			_, err = templatedb.MoveJob(ctx, tx, j, template.OnJobStarted)
		}
		return err
	})
}

// leaseOf returns the lease on a job.
func (r *rig) leaseOf(b roleapi.TCBuildRequest) (l lease.Lease, hold template.ClaimState) {
	r.t.Helper()
	r.update(func(ctx context.Context, tx *store.Tx) (err error) {
		hold, l, err = templatedb.ClaimStateOf(ctx, tx, template.Job{ID: template.JobID(b.JobID)})
		return err
	})
	return l, hold
}

// buildOrder waits for jobs to finish and returns their IDs in the order in which they started.
func (r *rig) buildOrder(jobs ...roleapi.TCBuildRequest) (ids []string) {
	r.t.Helper()
	var began []time.Time
	for _, b := range jobs {
		if out := r.master.outcome(b.JobID); out.Status != client.StatusBuilt {
			r.t.Errorf("outcome %+v", out)
		}
		first := r.master.reportsOf(b.JobID)[0]
		at := time.UnixMilli(first.Log[0].AtMS)
		i, _ := slices.BinarySearchFunc(began, at, time.Time.Compare)
		began, ids = slices.Insert(began, i, at), slices.Insert(ids, i, b.JobID)
	}
	return ids
}

// The center finds jobs in the database without a submission, and orders them by priority, then age.
func TestQueueOrder(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, db *store.Store) {
		r := newRig(t, db, func(d *templatecenter.Deps) { d.Config.TemplateCenter.MaxConcurrentBuilds = 1 })
		r.gate.block()
		first := r.job(r.image("first", "1"))
		r.submit(first)
		testkit.Eventually(t, "the first build reaches the registry", func() bool { return r.gate.waiting() == 1 })
		testkit.Eventually(t, "its job has left the queue", func() bool { return r.jobRow(first.JobID).State == template.JobBuilding })
		var want [6]string
		var jobs []roleapi.TCBuildRequest
		for i, c := range []struct{ priority, place int }{{0, 3}, {-5, 5}, {100, 0}, {0, 4}, {7, 1}, {7, 2}} {
			b := r.job(r.image("app", strings.Repeat("x", i+1)))
			r.update(func(ctx context.Context, tx *store.Tx) error {
				_, err := tx.Exec(ctx, `UPDATE job SET priority = ? WHERE id = ?`, c.priority, b.JobID)
				return err
			})
			want[c.place], jobs = b.JobID, append(jobs, b)
		}
		r.update(func(ctx context.Context, tx *store.Tx) error {
			for i, id := range want {
				j, err := templatedb.GetJob(ctx, tx, template.JobID(id))
				if err != nil {
					return err
				}
				if place, _, err := templatedb.QueuePosition(ctx, tx, j); err != nil || place != i+1 {
					t.Errorf("job %d has position %d, %v", i+1, place, err)
				}
			}
			return nil
		})
		expectMetric(t, r, "paddock_builds_waiting 6")
		r.gate.open()
		if got := r.buildOrder(jobs...); !slices.Equal(got, want[:]) {
			t.Errorf("order %v, want %v", got, want)
		}
		expectMetric(t, r, "paddock_build_wait_seconds_count 7")
		expectMetric(t, r, "paddock_builds_waiting 0")
	})
}

// Two centers share one queue. Each job has one builder, and neither center exceeds its concurrency limit.
func TestTwoCentersBuildEachJobOnce(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, db *store.Store) {
		const limit, jobs = 2, 12
		r := newRig(t, db, func(d *templatecenter.Deps) { d.Config.TemplateCenter.MaxConcurrentBuilds = limit })
		other := r.second()
		var mu sync.Mutex
		builders := map[string]string{}
		running, peak := map[string]int{}, 0
		r.master.setIntercept(func(jobID string, rep roleapi.JobReport) int {
			mu.Lock()
			defer mu.Unlock()
			center, _, _ := strings.Cut(rep.Holder, ".")
			if was, ok := builders[jobID]; ok && was != rep.Holder || rep.Epoch != 1 {
				t.Errorf("job %s is reported on by %s and %s, epoch %d", jobID, was, rep.Holder, rep.Epoch)
			} else if !ok {
				builders[jobID] = rep.Holder
				running[center]++
				peak = max(peak, running[center])
			}
			if rep.Status == client.StatusBuilt {
				running[center]--
			}
			return 0
		})
		r.gate.block()
		var list []roleapi.TCBuildRequest
		for i := range jobs {
			b := r.job(r.image("app", strings.Repeat("x", i+1)))
			list = append(list, b)
			if i%2 == 0 {
				r.submit(b)
			} else {
				other.submit(b)
			}
		}
		testkit.Eventually(t, "all builders have work", func() bool { return r.gate.waiting() == 2*limit })
		r.gate.open()
		for _, b := range list {
			if out := r.master.outcome(b.JobID); out.Status != client.StatusBuilt {
				t.Errorf("outcome %+v", out)
			}
		}
		mu.Lock()
		defer mu.Unlock()
		centers := map[string]bool{}
		for _, holder := range builders {
			center, _, _ := strings.Cut(holder, ".")
			centers[center] = true
		}
		if peak > limit || len(centers) != 2 || len(builders) != jobs {
			t.Errorf("%d builds at once in one center, by %d centers, of %d jobs", peak, len(centers), len(builders))
		}
	})
}

// A builder that loses its lease in any phase stops, reports no outcome and leaves no files.
func TestABuilderThatLostItsLeaseStops(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, db *store.Store) {
		for _, place := range []string{"pulling", "templatecenter.before_store"} {
			t.Run(place, func(t *testing.T) {
				r := newRig(t, db, nil)
				r.useFastTimings()
				release := r.gate.open
				at := func() bool { return r.gate.waiting() == 1 }
				if place == "pulling" {
					r.gate.block()
				} else {
					release = fail.Arm(place, "hang")
					at = func() bool { return fail.Visits(place) == 1 }
				}
				defer release()
				b := r.job(r.image("app", place))
				r.submit(b)
				testkit.Eventually(t, "the build blocks", at)
				l, _ := r.leaseOf(b)
				r.update(func(ctx context.Context, tx *store.Tx) error {
					if err := tx.Release(ctx, l.Fence()); err != nil {
						return err
					}
					_, err := tx.Acquire(ctx, l.Subject, "another", time.Hour)
					return err
				})
				reported := len(r.master.reportsOf(b.JobID))
				if place != "pulling" {
					testkit.Eventually(t, "the builder notices", func() bool { return r.log.has("build stopped") })
					release() // only now can it stop
				}
				expectMetric(t, r, `paddock_build_seconds_count{outcome="stale_controller"} 1`)
				for _, rep := range r.master.reportsOf(b.JobID)[reported:] {
					if rep.Status != client.StatusRunning {
						t.Errorf("report after losing the lease: %+v", rep)
					}
				}
				if now, hold := r.leaseOf(b); now.Holder != "another" || hold != template.Claimed {
					t.Errorf("lease %+v", now)
				}
				if work, stored := r.listFiles(); len(work)+len(stored) > 0 {
					t.Errorf("left in work %v, in the store %v", work, stored)
				}
			})
		}
	})
}

// A builder that cannot reach the database uses its own clock to stop before its lease expires.
func TestABuilderThatCannotRenewStopsInTime(t *testing.T) {
	dsn := sqlite(t)
	r := newRig(t, open(t, dsn), nil)
	cut := open(t, dsn)
	r.deps.Store, r.renewTimeout = cut, 3*time.Second
	r.useFastTimings()
	r.gate.block()
	b := r.job(r.image("app", "1"))
	r.submit(b)
	testkit.Eventually(t, "the build reaches the registry", func() bool { return r.gate.waiting() == 1 })
	if err := cut.Close(); err != nil {
		t.Fatal(err)
	}
	var expired bool
	testkit.Eventually(t, "the end of the build", func() bool {
		_, hold := r.leaseOf(b)
		expired = expired || hold != template.Claimed
		_, body := r.do(request(t, r.url+roleapi.PathMetrics))
		return strings.Contains(body, `paddock_build_seconds_count{outcome="stale_controller"} 1`) || expired
	})
	if expired {
		t.Error("the lease expired before its builder stopped")
	}
	if work, _ := r.listFiles(); len(work) > 0 {
		t.Errorf("left in work %v", work)
	}
}

func request(t *testing.T, url string) *http.Request {
	t.Helper()
	q, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
	if err != nil {
		t.Fatal(err)
	}
	return q
}

// A crashed builder's job is restarted, whether or not it reported progress, up to the attempt limit. A
// private job fails, because its credentials were lost with the builder.
func TestJobsOfDeadBuilders(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, db *store.Store) {
		r := newRig(t, db, func(d *templatecenter.Deps) {
			d.Config.TemplateCenter.MaxConcurrentBuilds = 1
		})
		r.stop() // so that it cannot claim the jobs during setup
		for _, c := range []struct {
			state    template.JobState
			builders int
			private  bool
			epoch    int64 // 0 if the job must fail as stalled
		}{
			{template.JobQueued, 1, false, 2},
			{template.JobBuilding, 1, false, 2},
			{template.JobBuilding, template.MaxBuilders - 1, false, template.MaxBuilders},
			{template.JobBuilding, template.MaxBuilders, false, 0},
			{template.JobQueued, template.MaxBuilders, false, 0},
			{template.JobBuilding, 1, true, 0},
		} {
			t.Run(fmt.Sprintf("%s after %d, private %t", c.state, c.builders, c.private), func(t *testing.T) {
				b := r.job(r.image("app", "1"), func(q *client.FromImageRequest) {
					if c.private {
						withCredentials(q)
					}
				})
				r.simulateCrashes(b, c.state, c.builders)
				r.start()
				defer r.stop()
				if c.epoch == 0 {
					testkit.Eventually(t, "the end of the job", func() bool { return r.jobRow(b.JobID).State == template.JobFailed })
					if j := r.jobRow(b.JobID); j.ErrorCode != fault.BuildStalled.Name || len(r.master.reportsOf(b.JobID)) > 0 {
						t.Errorf("job %+v", j)
					}
					return
				}
				if out := r.master.outcome(b.JobID); out.Status != client.StatusBuilt || out.Epoch != c.epoch {
					t.Errorf("outcome %+v, want epoch %d", out, c.epoch)
				}
			})
		}
	})
}

// The stall timeouts cover what leases do not: unresponsive builders without a lease, and jobs that no
// center can build.
func TestStalledJobsEnd(t *testing.T) {
	t.Parallel()
	forEachDatabase(t, func(t *testing.T, db *store.Store) {
		r := newRig(t, db, func(d *templatecenter.Deps) {
			c := &d.Config.TemplateCenter
			c.PendingStaleAfter, c.PullingStaleAfter, c.RunningStaleAfter, c.ReconcileInterval, c.MaxConcurrentBuilds = 3*time.Second, 3*time.Second, 3*time.Second, time.Second, 1
		})
		r.gate.block()
		running := r.job(r.image("one", "1"))
		r.submit(running)
		testkit.Eventually(t, "the first build reaches the registry", func() bool { return r.gate.waiting() == 1 })
		waiting, lost := r.job(r.image("two", "2")), r.job(r.image("three", "3"))
		r.simulateCrashes(lost, template.JobBuilding, 1) // it waits for another builder
		pulling, storing, private := r.job("x/lost:1"), r.job("x/lost:2"), r.job("x/lost:3", withCredentials)
		r.update(func(ctx context.Context, tx *store.Tx) error {
			for b, phase := range map[string]template.Phase{pulling.JobID: template.PhasePulling, storing.JobID: template.PhaseStoring} {
				j, err := templatedb.GetJob(ctx, tx, template.JobID(b))
				if err != nil {
					return err
				}
				j.Phase = phase
				if _, err := templatedb.MoveJob(ctx, tx, j, template.OnJobStarted); err != nil {
					return err
				}
			}
			return nil
		})
		for _, b := range []roleapi.TCBuildRequest{pulling, storing, private} {
			testkit.Eventually(t, "the end of "+b.JobID, func() bool { return r.jobRow(b.JobID).State == template.JobFailed })
			if j := r.jobRow(b.JobID); j.ErrorCode != fault.BuildStalled.Name || j.Error == "" {
				t.Errorf("job %+v", j)
			}
		}
		expectMetric(t, r, "paddock_jobs_stalled_total 3")
		// Jobs that are only waiting for their turn survive the timeout.
		testkit.Eventually(t, "the stall timeout passes", func() bool {
			var old bool
			r.update(func(ctx context.Context, tx *store.Tx) error {
				j, err := templatedb.GetJob(ctx, tx, template.JobID(waiting.JobID))
				old = tx.Now.Sub(j.ChangedAt) > 5*time.Second
				return err
			})
			return old
		})
		for _, b := range []roleapi.TCBuildRequest{waiting, lost} {
			if j := r.jobRow(b.JobID); j.State != template.JobQueued && j.State != template.JobBuilding {
				t.Errorf("waiting job: %s, %s", j.State, j.Error)
			}
		}
		r.gate.open()
		for _, b := range []roleapi.TCBuildRequest{running, waiting, lost} {
			if out := r.master.outcome(b.JobID); out.Status != client.StatusBuilt {
				t.Errorf("outcome %+v", out)
			}
		}
	})
}

// Only the center that has a private job's credentials builds it. The queue holds them only while the job
// is waiting.
func TestCredentialsAreKeptWhileTheirJobWaits(t *testing.T) {
	r := newRig(t, open(t, sqlite(t)), func(d *templatecenter.Deps) { d.Config.TemplateCenter.MaxConcurrentBuilds = 1 })
	r.useFastTimings()
	other := r.second()
	r.gate.block()
	private, cancelled, after := r.job(r.image("one", "1"), withCredentials), r.job(r.image("two", "2"), withCredentials), r.job(r.image("three", "3"), withCredentials)
	r.submit(private)
	testkit.Eventually(t, "the build reaches the registry", func() bool { return r.gate.waiting() == 1 })
	r.submit(cancelled)
	r.submit(after)
	if n, m := r.center.CredentialCount(), other.center.CredentialCount(); n != 2 || m != 0 {
		t.Errorf("credentials of %d and %d jobs are kept", n, m)
	}
	r.update(func(ctx context.Context, tx *store.Tx) error {
		j, err := templatedb.GetJob(ctx, tx, template.JobID(cancelled.JobID))
		if err == nil {
			_, err = templatedb.MoveJob(ctx, tx, j, template.OnJobCancelled)
		}
		return err
	})
	testkit.Eventually(t, "the cancelled job's credentials are dropped", func() bool { return r.center.CredentialCount() == 1 })
	r.gate.open()
	one, two := r.master.outcome(private.JobID), r.master.outcome(after.JobID)
	if center := func(h string) string { c, _, _ := strings.Cut(h, "."); return c }; one.Status != client.StatusBuilt || two.Status != client.StatusBuilt || center(one.Holder) != center(two.Holder) {
		t.Errorf("outcomes\n%+v\n%+v", one, two)
	}
	if n := r.center.CredentialCount(); n != 0 || len(r.master.reportsOf(cancelled.JobID)) > 0 {
		t.Errorf("credentials of %d jobs are kept; reports on the cancelled job: %+v", n, r.master.reportsOf(cancelled.JobID))
	}
}

// A job that is cancelled while it is built stops at once and leaves nothing.
func TestACancelledBuildLeavesNothing(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, db *store.Store) {
		for _, place := range []string{"pulling", "templatecenter.before_store", "templatecenter.after_store", "templatecenter.before_built"} {
			t.Run(place, func(t *testing.T) {
				r := newRig(t, db, nil)
				r.useFastTimings()
				release := r.gate.open
				at := func() bool { return r.gate.waiting() == 1 }
				if place == "pulling" {
					r.gate.block()
				} else {
					release = fail.Arm(place, "hang")
					at = func() bool { return fail.Visits(place) == 1 }
				}
				defer release()
				b := r.job(r.image("app", place))
				r.submit(b)
				testkit.Eventually(t, "the build blocks", at)
				r.update(func(ctx context.Context, tx *store.Tx) error {
					j, err := templatedb.GetJob(ctx, tx, template.JobID(b.JobID))
					if err == nil {
						j.Error, j.ErrorCode = "by a user", fault.BuildCancelled.Name
						_, err = templatedb.MoveJob(ctx, tx, j, template.OnJobCancelled)
					}
					return err
				})
				if place != "pulling" {
					release()
				}
				expectMetric(t, r, `paddock_build_seconds_count{outcome="state_conflict"} 1`)
				expectMetric(t, r, "paddock_builds_running 0")
				if work, stored := r.listFiles(); len(work)+len(stored) > 0 {
					t.Errorf("left in work %v, in the store %v", work, stored)
				}
				if j := r.jobRow(b.JobID); j.State != template.JobFailed || j.Error != "by a user" {
					t.Errorf("job is %s: %s", j.State, j.Error)
				}
				if _, hold := r.leaseOf(b); hold == template.Claimed {
					t.Error("its lease is still held")
				}
			})
		}
	})
}
