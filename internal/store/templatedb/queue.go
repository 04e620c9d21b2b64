package templatedb

import (
	"context"
	"time"

	"github.com/paddock-dev/paddock/internal/platform/lease"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

// queued matches the jobs that wait for a template center.
const queued = `state = 'queued' AND operation <> 'migrate'`

// Conditions for Queue. Waiting matches queued jobs that any builder may run, and Building those that may
// have lost their builder.
const (
	Waiting  = queued + ` AND private = 0`
	Building = `state = 'building'`
)

// QueueQuery returns Queue's SQL statement. seek is the optional paging condition.
func QueueQuery(condition, seek string) string {
	return `SELECT ` + jobColumns + ` FROM job WHERE ` + condition + seek + ` ORDER BY priority DESC, created_us, id LIMIT ?`
}

// Queue returns up to limit jobs that match condition, ordered by priority and then by age. after is the
// last job of the previous page, or nil. It reads only the rows that it returns.
func Queue(ctx context.Context, tx *store.Tx, condition string, after *template.Job, limit int) ([]template.Job, error) {
	return queuePage(ctx, tx, condition, after, limit)
}

// TenantQueue is Queue for the Waiting jobs of one tenant.
func TenantQueue(ctx context.Context, tx *store.Tx, tenant string, after *template.Job, limit int) ([]template.Job, error) {
	return queuePage(ctx, tx, Waiting+` AND tenant = ?`, after, limit, []byte(tenant))
}

func queuePage(ctx context.Context, tx *store.Tx, condition string, after *template.Job, limit int, args ...any) ([]template.Job, error) {
	seek := ""
	if after != nil {
		at := after.CreatedAt.UnixMicro()
		seek = ` AND (priority < ? OR (priority = ? AND (created_us > ? OR (created_us = ? AND id > ?))))`
		args = append(args, after.Priority, after.Priority, at, at, string(after.ID))
	}
	return store.Collect(ctx, tx, scanJob, QueueQuery(condition, seek), append(args, limitOf(limit))...)
}

// QueueLen returns the number of queued jobs.
func QueueLen(ctx context.Context, tx *store.Tx) (n int, err error) {
	_, err = tx.Row(ctx, `SELECT COUNT(*) FROM job WHERE `+queued, nil, &n)
	return n, err
}

// Turns returns the tenants that have a queued or building job, in the order of their turns. The
// first is the one whose last build started longest ago.
func Turns(ctx context.Context, tx *store.Tx) ([]string, error) {
	return store.Collect(ctx, tx, store.ScanValue[string], `SELECT j.tenant FROM job j LEFT JOIN build_turn t ON t.tenant = j.tenant
		WHERE j.state IN ('queued', 'building') GROUP BY j.tenant ORDER BY COALESCE(MAX(t.started_us), 0), MIN(j.created_us), j.tenant`)
}

// TakeTurn records that a build of the tenant starts, which makes it the last of Turns.
func TakeTurn(ctx context.Context, tx *store.Tx, tenant string) error {
	n, err := tx.Exec(ctx, `UPDATE build_turn SET started_us = ? WHERE tenant = ?`, tx.Now.UnixMicro(), []byte(tenant))
	if err != nil || n > 0 {
		return err
	}
	return tx.Insert(ctx, store.ErrLostRace, `INSERT INTO build_turn (tenant, started_us) VALUES (?, ?)`, []byte(tenant), tx.Now.UnixMicro())
}

// StillQueued returns the jobs among ids that are queued. Pass at most a few hundred IDs.
func StillQueued(ctx context.Context, tx *store.Tx, ids []template.JobID) ([]template.Job, error) {
	if len(ids) == 0 {
		return nil, nil
	}
	return store.Collect(ctx, tx, scanJob, `SELECT `+jobColumns+` FROM job`+tx.ByKey("job")+` WHERE `+in("id", len(ids))+` AND `+queued, store.Strings(ids)...)
}

// ClaimStateOf returns the claim state of a job's build, and its lease.
func ClaimStateOf(ctx context.Context, tx *store.Tx, j template.Job) (template.ClaimState, lease.Lease, error) {
	l, found, err := tx.LeaseOf(ctx, template.BuildSubject(j.ID))
	return template.ClaimStateOf(l, found, j.Plan.Returned, tx.Now), l, err
}

// ClaimStatesOf is like ClaimStateOf, for up to a few hundred jobs.
func ClaimStatesOf(ctx context.Context, tx *store.Tx, jobs []template.Job) (map[template.JobID]template.ClaimState, error) {
	subjects := make([]string, len(jobs))
	for i, j := range jobs {
		subjects[i] = template.BuildSubject(j.ID)
	}
	leases, err := tx.LeasesOf(ctx, subjects)
	holds := map[template.JobID]template.ClaimState{}
	for _, j := range jobs {
		l, found := leases[template.BuildSubject(j.ID)]
		holds[j.ID] = template.ClaimStateOf(l, found, j.Plan.Returned, tx.Now)
	}
	return holds, err
}

// centersGrace allows time for another template center to take over an expired lease.
const centersGrace = 10 * time.Second

// CentersUp reports whether a template center is running, or was within centersGrace.
func CentersUp(ctx context.Context, tx *store.Tx) (bool, error) {
	l, found, err := tx.LeaseOf(ctx, template.CentersSubject)
	return found && l.Until.Add(centersGrace).After(tx.Now), err
}

// deleteJobData deletes a job's log and lease.
func deleteJobData(ctx context.Context, tx *store.Tx, id template.JobID) error {
	if _, err := tx.Exec(ctx, `DELETE FROM job_log WHERE job_id = ?`, string(id)); err != nil {
		return err
	}
	return tx.DeleteLease(ctx, template.BuildSubject(id))
}
