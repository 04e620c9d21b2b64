// Package templatedb stores template jobs, artifacts, definitions, replicas and placements.
//
// Every function runs in the caller's transaction. Each kind of row has one function that changes its
// state: it consults the state machine and writes only if the row's version is unchanged. Callers decide on
// the side effects of a change.
package templatedb

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/fsm"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

const jobColumns = `id, template_id, request_id, operation, attempt_no, retry_of, alias, state, version, phase, progress, error, error_code, request, result, pull, phase_times, image_ref, digest, artifact_id, spec, expected_hosts, ready_hosts, failed_hosts, created_us, changed_us, priority, plan, spec_key, tenant, requester`

// AddJob stores a new job in its initial state. It returns fault.AlreadyExists if another job has the same
// requester, request ID and operation, has the same template and attempt, or is active with the same spec.
func AddJob(ctx context.Context, tx *store.Tx, j template.Job) (template.Job, error) {
	j.State, j.Version, j.CreatedAt, j.ChangedAt = template.Jobs.Initial(), 1, tx.Now, tx.Now
	args, err := jobArgs(j)
	if err != nil {
		return j, err
	}
	err = tx.Insert(ctx, fault.New(fault.AlreadyExists, "job of request %s", j.RequestID),
		`INSERT INTO job (`+jobColumns+`, private) VALUES (?`+strings.Repeat(`, ?`, len(args))+`)`, append(args, privateFlag(j))...)
	if err != nil {
		return j, err
	}
	return j, addJobEvent(ctx, tx, j, "")
}

// privateFlag returns 1 if only the builder with the job's credentials can run it. The column lets other
// builders skip the job without reading its request.
func privateFlag(j template.Job) int {
	var r struct {
		Private bool `json:"private"`
	}
	if json.Unmarshal(j.Request, &r) == nil && r.Private {
		return 1
	}
	return 0
}

func jobArgs(j template.Job) ([]any, error) {
	pull, times, err := jobBlobs(j)
	if err != nil {
		return nil, err
	}
	plan, err := json.Marshal(j.Plan)
	return []any{
		string(j.ID), string(j.TemplateID), []byte(j.RequestID), string(j.Operation), j.AttemptNo, string(j.RetryOf), []byte(j.Alias), string(j.State), j.Version, string(j.Phase), j.Progress,
		[]byte(j.Error), j.ErrorCode, store.NotNull(j.Request), store.NotNull(j.Result), pull, times, []byte(j.ImageRef), []byte(j.Digest), string(j.ArtifactID), []byte(j.Spec), j.Expected, j.Ready, j.Failed,
		j.CreatedAt.UnixMicro(), j.ChangedAt.UnixMicro(), j.Priority, plan, j.SpecKey, []byte(j.Tenant), []byte(j.Requester),
	}, err
}

func jobBlobs(j template.Job) (pull, times []byte, err error) {
	if pull, err = json.Marshal(j.Pull); err != nil {
		return nil, nil, err
	}
	times, err = json.Marshal(j.PhaseTimes)
	return pull, times, err
}

func scanJob(r store.Scanner) (j template.Job, err error) {
	var failure, pull, times, plan []byte
	var created, changed int64
	err = r.Scan(&j.ID, &j.TemplateID, &j.RequestID, &j.Operation, &j.AttemptNo, &j.RetryOf, &j.Alias, &j.State, &j.Version, &j.Phase, &j.Progress,
		&failure, &j.ErrorCode, &j.Request, &j.Result, &pull, &times, &j.ImageRef, &j.Digest, &j.ArtifactID, &j.Spec, &j.Expected, &j.Ready, &j.Failed, &created, &changed, &j.Priority, &plan, &j.SpecKey, &j.Tenant, &j.Requester)
	if err != nil {
		return j, err
	}
	j.Error, j.CreatedAt, j.ChangedAt = string(failure), time.UnixMicro(created), time.UnixMicro(changed)
	if err := json.Unmarshal(plan, &j.Plan); err != nil {
		return j, err
	}
	if err := json.Unmarshal(pull, &j.Pull); err != nil {
		return j, err
	}
	return j, json.Unmarshal(times, &j.PhaseTimes)
}

// GetJob returns a job, or fault.JobNotFound.
func GetJob(ctx context.Context, tx *store.Tx, id template.JobID) (template.Job, error) {
	return jobByID(ctx, tx, id, "")
}

// LockJob is like GetJob, but locks the row until the commit, so that a write cannot conflict with the
// job's heartbeats.
func LockJob(ctx context.Context, tx *store.Tx, id template.JobID) (template.Job, error) {
	return jobByID(ctx, tx, id, tx.ForUpdate())
}

func jobByID(ctx context.Context, tx *store.Tx, id template.JobID, lock string) (template.Job, error) {
	j, ok, err := store.First(ctx, tx, scanJob, `SELECT `+jobColumns+` FROM job WHERE id = ?`+lock, string(id))
	if err == nil && (!ok || j.ID != id) { // MySQL ignores trailing spaces
		err = NoJob(id)
	}
	return j, err
}

// NoJob is the error for a job that is missing or hidden from the caller.
func NoJob(id template.JobID) error { return fault.New(fault.JobNotFound, "job %.128q", id) }

// JobByRequest returns the job of a tenant's request id.
func JobByRequest(ctx context.Context, tx *store.Tx, requester, requestID string, op template.Operation) (template.Job, bool, error) {
	return store.First(ctx, tx, scanJob, `SELECT `+jobColumns+` FROM job WHERE request_id = ? AND operation = ? AND requester = ?`, []byte(requestID), string(op), []byte(requester))
}

// JobBySpec returns the active create job with the given spec key.
func JobBySpec(ctx context.Context, tx *store.Tx, key []byte) (template.Job, bool, error) {
	return store.First(ctx, tx, scanJob, `SELECT `+jobColumns+` FROM job WHERE spec_key = ?`, key)
}

// LatestJob returns a template's job with the highest attempt number.
func LatestJob(ctx context.Context, tx *store.Tx, id template.ID) (template.Job, bool, error) {
	return store.First(ctx, tx, scanJob, `SELECT `+jobColumns+` FROM job WHERE template_id = ? ORDER BY attempt_no DESC LIMIT 1`, string(id))
}

// ActiveJob returns a template's unfinished job.
func ActiveJob(ctx context.Context, tx *store.Tx, id template.ID) (template.Job, bool, error) {
	j, ok, err := LatestJob(ctx, tx, id)
	return j, ok && j.State.Active(), err
}

// JobFilter narrows ListJobs. Zero fields are ignored.
type JobFilter struct {
	States        []template.JobState
	TemplateID    template.ID
	ChangedBefore time.Time
	OnlyPrivate   bool
	After         Cursor // the last row of the previous page
	Limit         int    // default 100
}

// ListJobs returns jobs, least recently changed first.
func ListJobs(ctx context.Context, tx *store.Tx, f JobFilter) ([]template.Job, error) {
	var w store.Where
	w.AndIn("state", store.Strings(f.States))
	w.AndIf(f.TemplateID != "", "template_id = ?", string(f.TemplateID))
	w.AndIf(!f.ChangedBefore.IsZero(), "changed_us < ?", f.ChangedBefore.UnixMicro())
	w.AndIf(f.OnlyPrivate, "private = 1")
	at := f.After.At.UnixMicro()
	w.AndIf(f.After.ID != "", "(changed_us > ? OR (changed_us = ? AND id > ?))", at, at, f.After.ID)
	from := "job"
	if f.OnlyPrivate {
		from += tx.ByIndex("job_queue")
	}
	return store.Collect(ctx, tx, scanJob, `SELECT `+jobColumns+` FROM `+from+w.SQL()+` ORDER BY changed_us, id LIMIT ?`, append(w.Args, limitOf(f.Limit))...)
}

func in(column string, n int) string {
	return column + " IN (?" + strings.Repeat(", ?", n-1) + ")"
}

func limitOf(n int) int {
	if n <= 0 {
		return 100
	}
	return n
}

// MoveJob is the only function that changes a job's state. It also writes the other mutable fields of j.
// Progress never decreases, and a finished job releases its spec key.
func MoveJob(ctx context.Context, tx *store.Tx, j template.Job, on template.JobEvent) (template.Job, error) {
	to, err := template.Jobs.Step(j.State, on, fsm.None{})
	if err != nil {
		return j, fmt.Errorf("job %s: %w", j.ID, err)
	}
	from := j.State
	if j, err = writeJob(ctx, tx, j, to); err == nil {
		tx.LogTransition("job", string(j.ID), string(on), string(from), string(to))
		err = addJobEvent(ctx, tx, j, from)
	}
	return j, err
}

// SetJobRequest replaces the stored request of a job. The caller also moves the job, which detects
// a concurrent change.
func SetJobRequest(ctx context.Context, tx *store.Tx, j template.Job) error {
	_, err := tx.Exec(ctx, `UPDATE job`+tx.ByKey("job")+` SET request = ? WHERE id = ?`, j.Request, string(j.ID))
	return err
}

// TouchJob writes the mutable fields of j without changing its state. The new change time serves as a
// heartbeat.
func TouchJob(ctx context.Context, tx *store.Tx, j template.Job) (template.Job, error) {
	return writeJob(ctx, tx, j, j.State)
}

func writeJob(ctx context.Context, tx *store.Tx, j template.Job, to template.JobState) (template.Job, error) {
	pull, times, err := jobBlobs(j)
	if err != nil {
		return j, err
	}
	plan, err := json.Marshal(j.Plan)
	if err != nil {
		return j, err
	}
	err = tx.ExecVersioned(ctx, `UPDATE job`+tx.ByKey("job")+` SET state = ?, version = version + 1, phase = ?, progress = CASE WHEN progress > ? THEN progress ELSE ? END, error = ?, error_code = ?, result = ?, pull = ?, phase_times = ?, digest = ?, artifact_id = ?, spec = ?, expected_hosts = ?, ready_hosts = ?, failed_hosts = ?, changed_us = ?, plan = ?, spec_key = CASE WHEN ? THEN spec_key ELSE NULL END WHERE id = ? AND state = ? AND version = ?`,
		string(to), string(j.Phase), j.Progress, j.Progress, []byte(j.Error), j.ErrorCode, store.NotNull(j.Result), pull, times, []byte(j.Digest), string(j.ArtifactID), []byte(j.Spec), j.Expected, j.Ready, j.Failed, tx.Now.UnixMicro(), plan, to.Active(),
		string(j.ID), string(j.State), j.Version)
	if err == nil {
		_, err = tx.Row(ctx, `SELECT progress FROM job WHERE id = ?`, []any{string(j.ID)}, &j.Progress)
	}
	if err != nil {
		return j, fmt.Errorf("job %s to %s: %w", j.ID, to, err)
	}
	if holdsArtifact(j.State) || holdsArtifact(to) {
		countChange(tx, j.Tenant)
	}
	j.State, j.Version, j.ChangedAt = to, j.Version+1, tx.Now
	return j, nil
}

// PruneFailedJobs deletes up to limit jobs that failed before the given time and either produced no
// template or were superseded by a later attempt.
func PruneFailedJobs(ctx context.Context, tx *store.Tx, before time.Time, limit int) (int, error) {
	old, err := store.Collect(ctx, tx, store.ScanValue[template.JobID], `SELECT id FROM job WHERE state = ? AND changed_us < ?
		AND (NOT EXISTS (SELECT 1 FROM definition d WHERE d.id = job.template_id) OR EXISTS (SELECT 1 FROM job n WHERE n.template_id = job.template_id AND n.attempt_no > job.attempt_no))
		ORDER BY changed_us LIMIT ?`,
		string(template.JobFailed), before.UnixMicro(), limitOf(limit))
	if err != nil {
		return 0, err
	}
	for i, id := range old {
		n, err := tx.Exec(ctx, `DELETE FROM job WHERE id = ? AND state = ?`, string(id), string(template.JobFailed))
		if err == nil && n > 0 {
			err = deleteJobData(ctx, tx, id)
		}
		if err != nil {
			return i, err
		}
	}
	if len(old) == 0 {
		return 0, nil
	}
	return len(old), pruneOrphanTags(ctx, tx)
}

// DeleteJobs removes a template's jobs, with their logs and leases.
func DeleteJobs(ctx context.Context, tx *store.Tx, id template.ID) error {
	jobs, err := store.Collect(ctx, tx, store.ScanValue[template.JobID], `SELECT id FROM job WHERE template_id = ?`, string(id))
	if err != nil {
		return err
	}
	for _, j := range jobs {
		if err := deleteJobData(ctx, tx, j); err != nil {
			return err
		}
	}
	_, err = tx.Exec(ctx, `DELETE FROM job WHERE template_id = ?`, string(id))
	return err
}
