package templatecenter

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/platform/fail"
	"github.com/paddock-dev/paddock/internal/platform/id"
	"github.com/paddock-dev/paddock/internal/platform/lease"
	"github.com/paddock-dev/paddock/internal/platform/wake"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

// timings holds the queue's polling and lease intervals.
type timings struct {
	poll      time.Duration // between polls of the queue; a submission triggers one immediately
	leaseTTL  time.Duration // lifetime of a lease after its last renewal
	renew     time.Duration // between renewals
	margin    time.Duration // a builder that cannot renew stops this long before its lease expires
	lostCheck time.Duration // between checks for jobs whose builder is lost
}

var defaultTimings = timings{poll: time.Second, leaseTTL: 15 * time.Second, renew: 3 * time.Second, margin: 3 * time.Second, lostCheck: 3 * time.Second}

const (
	queuePage      = 50   // rows per query
	maxSubmissions = 1024 // submissions held in memory
)

// queue claims and builds the jobs queued in the database. Higher priorities go first; within a priority,
// tenants take turns, each with its oldest job. Several template centers share the jobs. A builder holds a
// lease on its job, which the master checks on every report.
type queue struct {
	c       *Center
	center  string // the prefix of holder; stable across restarts
	holder  string // unique to this process
	limit   int
	timings timings
	ctx     context.Context // parent of all builds
	cancel  context.CancelFunc
	wake    wake.Signal

	mu          sync.Mutex
	submissions map[template.JobID]submission
	running     map[template.JobID]bool  // jobs that this process is building
	interrupted map[template.JobID]claim // builds that wait to return to the queue
	claims      int
	builds      sync.WaitGroup

	presence        lease.Fence // lease on template.CentersSubject; owned by the run loop
	presenceRenewed time.Time
	swept           time.Time
	outage          time.Time // when a poll last found the database unavailable
}

// submission holds the inputs of a job that are never persisted. The queue drops it when the job starts or
// ends.
type submission struct {
	username, password string
	envd               []byte            // custom guest agent
	secrets            map[string][]byte // of a build's RUN steps
	private            bool
	trace              map[string]string
}

// claim is a job on which this process holds the lease.
type claim struct {
	job    template.Job
	inputs submission
	lease.Fence
	sent time.Time // local time at which the lease was requested
	// cutOff is set once the build has lost its lock, or could not renew its lease.
	cutOff *atomic.Bool
}

func newQueue(c *Center, limit int) *queue {
	machine, _ := os.Hostname() // without it, the directory alone identifies the center
	center := fmt.Sprintf("tc-%.4x-", sha256.Sum256([]byte(machine+":"+c.cfg.TemplateCenter.WorkDir)))
	q := &queue{c: c, center: center, holder: id.New(center), limit: max(1, limit), timings: defaultTimings, wake: wake.New(), submissions: map[template.JobID]submission{}, running: map[template.JobID]bool{}}
	q.interrupted = map[template.JobID]claim{}
	q.ctx, q.cancel = context.WithCancel(context.Background())
	return q
}

// submit stores a job's submission and wakes the queue. It returns fault.AttemptInProgress if the job is
// already submitted or running.
func (q *queue) submit(job template.JobID, h submission) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	_, known := q.submissions[job]
	switch {
	case q.ctx.Err() != nil:
		return fault.New(fault.PeerUnavailable, "the template center is shutting down")
	case q.ownsLocked(job):
		return fault.New(fault.AttemptInProgress, "job %s", job)
	case !known && len(h.envd) > 0 && !q.canBufferGuest(len(h.envd)):
		return fault.New(fault.TooManyWaiting, "template center: envd of job %s", job)
	case known || len(q.submissions) < maxSubmissions:
		q.submissions[job] = h
	case h.private:
		return fault.New(fault.PeerUnavailable, "the template center already holds credentials for %d jobs", maxSubmissions)
	}
	q.wake.Fire()
	if known {
		return fault.New(fault.AttemptInProgress, "job %s", job)
	}
	return nil
}

// run claims and builds until ctx ends.
func (q *queue) run(ctx context.Context) {
	tick := time.NewTicker(q.timings.poll)
	defer tick.Stop()
	for {
		if err := q.poll(ctx); err != nil && ctx.Err() == nil {
			q.c.log.WarnContext(ctx, "failed to process the build queue", slog.String("error", err.Error()))
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		case <-q.wake:
		}
	}
}

// poll runs one iteration of the queue. A failing step does not prevent the others.
func (q *queue) poll(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, q.timings.leaseTTL)
	defer cancel()
	errs := []error{q.renewPresence(ctx), q.returnInterrupted(ctx), q.fill(ctx)}
	if err := errors.Join(errs...); errors.Is(err, fault.StoreUnavailable) || ctx.Err() != nil {
		q.outage = time.Now()
	}
	// After an outage, live builders need time to return the jobs whose leases have expired.
	if time.Since(q.swept) >= q.timings.lostCheck && time.Since(q.outage) >= q.timings.leaseTTL {
		q.swept = time.Now()
		errs = append(errs, q.c.failLost(ctx, q.hasCredentials), q.pruneSubmissions(ctx))
	}
	return errors.Join(append(errs, q.updateMetrics(ctx))...)
}

// renewPresence acquires or renews the lease that shows that a template center is running, unless another
// center holds it.
func (q *queue) renewPresence(ctx context.Context) error {
	if time.Since(q.presenceRenewed) < q.timings.renew {
		return nil
	}
	q.presenceRenewed = time.Now()
	err := q.c.db.Update(ctx, func(tx *store.Tx) error {
		if q.presence.Epoch > 0 {
			if _, err := tx.Renew(ctx, q.presence, q.timings.leaseTTL); !errors.Is(err, fault.StaleController) {
				return err
			}
		}
		l, err := tx.Acquire(ctx, template.CentersSubject, q.holder, q.timings.leaseTTL)
		q.presence = l.Fence()
		return err
	})
	if errors.Is(err, fault.LeaseHeld) {
		q.presence = lease.Fence{}
		return nil
	}
	return err
}

// fill claims jobs until all build slots are in use.
func (q *queue) fill(ctx context.Context) error {
	var errs []error
	for claimed := true; claimed && q.freeSlots() > 0 && ctx.Err() == nil; { // each claim changes the order of the tenants
		list, exhausted, err := q.next(ctx)
		errs, claimed = append(errs, err), false
		for _, j := range list {
			var c claim
			c, claimed, err = q.claim(ctx, j.ID)
			if errs = append(errs, err); claimed {
				q.start(c)
				break
			}
		}
		for _, j := range exhausted {
			errs = append(errs, q.c.failStalled(ctx, j, fmt.Sprintf("%d builders claimed the job, and each was lost before it reported progress", template.MaxBuilders)))
		}
	}
	return errors.Join(errs...)
}

func (q *queue) freeSlots() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return max(0, q.limit-len(q.running)-len(q.interrupted))
}

// hasCredentials reports whether this process has the credentials that j needs, if any.
func (q *queue) hasCredentials(j template.Job) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return !isPrivate(j) || q.submissions[j.ID].private || q.ownsLocked(j.ID)
}

// next returns some jobs that this process may build, starting with the one whose turn it is, and
// those that have no attempt left. It does not read the private jobs of other processes.
func (q *queue) next(ctx context.Context) (list, exhausted []template.Job, err error) {
	private := q.privateJobs()
	var turns []string
	err = q.c.db.View(ctx, func(tx *store.Tx) (err error) {
		list, exhausted = nil, nil
		if turns, err = templatedb.Turns(ctx, tx); err != nil || len(turns) == 0 {
			return err
		}
		own, err := templatedb.StillQueued(ctx, tx, private)
		if err == nil {
			_, err = q.classify(ctx, tx, own, &list, &exhausted)
		}
		// search reads pages until one has a job to build.
		search := func(read func(after *template.Job) ([]template.Job, error)) {
			for last, found := (*template.Job)(nil), 0; err == nil && found == 0; {
				var page []template.Job
				if page, err = read(last); err == nil {
					found, err = q.classify(ctx, tx, page, &list, &exhausted)
				}
				if len(page) < queuePage {
					return
				}
				last = &page[len(page)-1]
			}
		}
		search(func(after *template.Job) ([]template.Job, error) {
			return templatedb.Queue(ctx, tx, templatedb.Building, after, queuePage)
		})
		for _, tenant := range turns {
			search(func(after *template.Job) ([]template.Job, error) {
				return templatedb.TenantQueue(ctx, tx, tenant, after, queuePage)
			})
		}
		return err
	})
	slices.SortFunc(list, func(a, b template.Job) int {
		return cmp.Or(urgency(b)-urgency(a), cmp.Compare(b.Priority, a.Priority), cmp.Compare(slices.Index(turns, a.Tenant), slices.Index(turns, b.Tenant)),
			a.CreatedAt.Compare(b.CreatedAt), cmp.Compare(a.ID, b.ID))
	})
	return list, exhausted, err
}

// classify appends the jobs that this process can claim to list, and those without attempts left to
// exhausted.
func (q *queue) classify(ctx context.Context, tx *store.Tx, page []template.Job, list, exhausted *[]template.Job) (found int, err error) {
	holds, err := templatedb.ClaimStatesOf(ctx, tx, page)
	if err != nil {
		return 0, err
	}
	for _, j := range page {
		switch {
		case j.State == template.JobQueued && holds[j.ID] == template.ClaimsExhausted:
			*exhausted = append(*exhausted, j)
		case j.Claimable(holds[j.ID]) && q.hasCredentials(j) && !q.isRunning(j.ID):
			*list = append(*list, j)
			found++
		}
	}
	return found, nil
}

// privateJobs returns the private jobs whose credentials this process has.
func (q *queue) privateJobs() (ids []template.JobID) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for id, h := range q.submissions {
		if h.private {
			ids = append(ids, id)
		}
	}
	return ids
}

// isRunning reports whether this process is building the job, or is about to retry it.
func (q *queue) isRunning(job template.JobID) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.ownsLocked(job)
}

// claim checks that a job is still claimable and acquires its lease, in one transaction. ok is false if the
// job cannot be claimed.
func (q *queue) claim(ctx context.Context, job template.JobID) (c claim, ok bool, err error) {
	q.claims++
	// Each claim has a unique holder, so that it is not confused with an earlier lease of this process.
	holder := fmt.Sprintf("%s.%d", q.holder, q.claims)
	sent := time.Now()
	var waited time.Duration
	err = q.c.db.Update(ctx, func(tx *store.Tx) error {
		ok = false
		j, err := templatedb.GetJob(ctx, tx, job)
		if err != nil {
			return err
		}
		hold, last, err := templatedb.ClaimStateOf(ctx, tx, j)
		if err != nil || !j.Claimable(hold) {
			return err
		}
		l, err := tx.Acquire(ctx, template.BuildSubject(job), holder, q.timings.leaseTTL)
		if err != nil {
			return err
		}
		if strings.HasPrefix(last.Holder, q.center) { // this center, the master or the database was down
			j.Plan.Return(last.Epoch)
		}
		if j, err = templatedb.TouchJob(ctx, tx, j); err != nil { // fails if the job was ended concurrently
			return err
		}
		c, ok, waited = claim{job: j, Fence: l.Fence(), sent: sent, cutOff: new(atomic.Bool)}, true, tx.Now.Sub(j.CreatedAt)
		return templatedb.TakeTurn(ctx, tx, j.Tenant)
	})
	if errors.Is(err, fault.LeaseHeld) || errors.Is(err, fault.VersionConflict) || errors.Is(err, fault.JobNotFound) {
		return c, false, nil // another center won the race, or the job has ended
	}
	if err != nil || !ok {
		return c, false, err
	}
	if c.Epoch == 1 {
		q.c.metrics.wait.Observe(waited.Seconds())
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	c.inputs = q.submissions[job]
	delete(q.submissions, job)
	q.running[job] = true
	return c, true, fail.Point("templatecenter.claimed")
}

// start builds a claimed job in the background.
func (q *queue) start(c claim) {
	q.builds.Go(func() {
		defer q.freeMemoryIfIdle()
		defer func() {
			q.mu.Lock()
			defer q.mu.Unlock()
			delete(q.running, c.job.ID)
			q.c.metrics.running.Set(float64(len(q.running)))
			q.wake.Fire()
		}()
		q.c.build(q.ctx, c)
	})
}

// freeMemoryIfIdle returns the buffers of finished builds, which an idle process would keep for minutes.
func (q *queue) freeMemoryIfIdle() {
	if q.freeSlots() == q.limit {
		runtime.GC() // a sync.Pool keeps its contents through one collection
		debug.FreeOSMemory()
	}
}

// keepAlive renews a job's lease until stop is called. It calls cancel if the job ends, the lease is taken
// over, or a renewal does not succeed in time.
func (q *queue) keepAlive(ctx context.Context, c claim, cancel context.CancelCauseFunc) (stop func()) {
	ctx, stopRenewing := context.WithCancel(context.WithoutCancel(ctx))
	expiry := time.AfterFunc(time.Until(q.stopDeadline(c.sent)), func() {
		c.cutOff.Store(true)
		cancel(fault.New(fault.StaleController, "job %s: the builder's lease could not be renewed in time", c.job.ID))
	})
	done := make(chan struct{})
	go func() {
		defer close(done)
		q.renew(ctx, c, cancel, expiry)
	}()
	return func() {
		stopRenewing()
		<-done
		expiry.Stop()
	}
}

func (q *queue) stopDeadline(sent time.Time) time.Time {
	return lease.StopAt(sent, q.timings.leaseTTL, q.timings.margin)
}

func (q *queue) renew(ctx context.Context, c claim, cancel context.CancelCauseFunc, expiry *time.Timer) {
	for backoff.Sleep(ctx, q.timings.renew) == nil {
		sent := time.Now()
		bounded, done := context.WithTimeout(ctx, q.timings.leaseTTL)
		err := q.c.db.Update(bounded, func(tx *store.Tx) error {
			if _, err := tx.Renew(bounded, c.Fence, q.timings.leaseTTL); err != nil {
				return err
			}
			j, err := templatedb.GetJob(bounded, tx, c.job.ID)
			if err == nil && j.State == template.JobFailed {
				err = fault.New(fault.StateConflict, "job %s has ended: %s", j.ID, j.Error)
			}
			return err
		})
		done()
		switch {
		case isObsolete(err):
			cancel(err)
			q.c.log.WarnContext(ctx, "build stopped", slog.String("job_id", string(c.job.ID)), slog.String("error", err.Error()))
			return
		case err == nil && !expiry.Stop():
			return // too late: the timer has canceled the build
		case err == nil:
			expiry.Reset(time.Until(q.stopDeadline(sent)))
		case ctx.Err() == nil:
			c.cutOff.Store(true)
			q.c.log.WarnContext(ctx, "failed to renew the build lease", slog.String("job_id", string(c.job.ID)), slog.String("error", err.Error()))
		}
	}
}

// release releases a lease so that others need not wait for it. If that fails, the lease expires.
func (q *queue) release(ctx context.Context, f lease.Fence) {
	if f.Epoch == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), callTimeout)
	defer cancel()
	err := q.c.db.Update(ctx, func(tx *store.Tx) error { return tx.Release(ctx, f) })
	if err != nil && !errors.Is(err, fault.StaleController) {
		q.c.log.WarnContext(ctx, "failed to release the lease", slog.String("subject", f.Subject), slog.String("error", err.Error()))
	}
}

// requeue returns a running job to the queue during shutdown, without counting an attempt. It reports false
// if the center is not shutting down or the job is private; the job then fails. If the update fails,
// another center claims the job when the lease expires.
func (q *queue) requeue(ctx context.Context, c claim) bool {
	if q.ctx.Err() == nil || !errors.Is(context.Cause(ctx), context.Canceled) || isPrivate(c.job) {
		return false
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), shutdownTimeout)
	defer cancel()
	err := q.returnJob(ctx, c, "is shutting down")
	if err != nil && !isObsolete(err) {
		q.c.log.WarnContext(ctx, "failed to return the job to the queue; another builder takes it when the lease expires", slog.String("job_id", string(c.job.ID)), slog.String("error", err.Error()))
	}
	return true
}

// pruneSubmissions drops the submissions of jobs that are no longer queued.
func (q *queue) pruneSubmissions(ctx context.Context) error {
	q.mu.Lock()
	ids := slices.Collect(maps.Keys(q.submissions))
	q.mu.Unlock()
	queued, err := store.Read(ctx, q.c.db, func(tx *store.Tx) ([]template.Job, error) { return templatedb.StillQueued(ctx, tx, ids) })
	if err != nil {
		return err
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, id := range ids {
		if !slices.ContainsFunc(queued, func(j template.Job) bool { return j.ID == id }) {
			delete(q.submissions, id)
		}
	}
	return nil
}

type queueLenKey struct{}

func (q *queue) updateMetrics(ctx context.Context) error {
	n, err := store.Read(ctx, q.c.db, func(tx *store.Tx) (int, error) {
		return store.Recent(tx, queueLenKey{}, func() (n, rows int, err error) {
			n, err = templatedb.QueueLen(ctx, tx)
			return n, n, err
		})
	})
	if err == nil {
		q.c.metrics.waiting.Set(float64(n))
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.c.metrics.running.Set(float64(len(q.running)))
	return err
}

// stop cancels all builds and waits for them. Queued jobs remain for other centers or the next start.
func (q *queue) stop() {
	q.cancel()
	q.builds.Wait()
	q.release(q.ctx, q.presence)
	q.mu.Lock()
	defer q.mu.Unlock()
	clear(q.submissions)
	clear(q.interrupted)
}

// request returns the job's stored request with the submitted credentials.
func (c claim) request() (client.FromImageRequest, error) {
	r, err := decodeRequest(c.job)
	r.RegistryUsername, r.RegistryPassword = c.inputs.username, c.inputs.password
	return r.FromImageRequest, err
}
