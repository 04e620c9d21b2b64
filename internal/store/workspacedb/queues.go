package workspacedb

import (
	"context"

	"github.com/paddock-dev/paddock/internal/platform/lease"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

// maxCandidates is how many operations a claim tries under contention.
const maxCandidates = 64

// without returns a condition that excludes ids, and args with its parameters appended.
func without[I ~string](name string, ids []I, args ...any) (string, []any) {
	if len(ids) == 0 {
		return "", args
	}
	return ` AND ` + name + ` NOT IN (` + store.Placeholders(len(ids)) + `)`, append(args, values(ids)...)
}

// NextOperation locks the next claimable operation and passes it to claim.
//
// Operations without an active worker at this epoch come first, ordered by their Project's number of
// workers and then by time waited. Active operations follow, least recently updated first. NextOperation
// skips an operation if it is claimed concurrently or if claim finds a damaged row, in which case claim
// must not have modified anything.
func (u *Unit) NextOperation(ctx context.Context, epoch lease.Epoch, skip []workspace.OperationID, claim func(*workspace.Operation) error) error {
	type candidate struct {
		id  string
		rev int64
	}
	now := u.tx.Now.UnixMicro()
	skipped, args := without("id", skip, epoch, now, now)
	list, err := store.Collect(ctx, u.tx, func(s store.Scanner) (c candidate, err error) {
		err = s.Scan(&c.id, &c.rev)
		return c, err
	}, `SELECT id, rev FROM (
			SELECT o.*, SUM(in_work) OVER (PARTITION BY project_id) AS workers FROM (
				SELECT id, rev, project_id, state, claim_us, state = 'running' AND claim_epoch = ? AND claim_us > ? AS in_work
				FROM operation WHERE claim_us > 0) o) q
		WHERE (state <> 'retry_wait' OR claim_us <= ?)`+skipped+`
		ORDER BY in_work, workers * (1 - in_work), claim_us - (state = 'running' AND claim_us > ?) * ?, id LIMIT ?`,
		append(args, now, workspace.ClaimTimeout.Microseconds(), maxCandidates)...)
	for _, c := range list {
		o, err := Operations.first(ctx, u, `WHERE id = ? AND rev = ?`+u.tx.SkipLocked(), c.id, c.rev)
		if o != nil {
			if err = claim(o); err == nil {
				return nil
			}
		}
		if IgnoreDamaged(err) != nil {
			return err
		}
	}
	return err
}

// RunsWithWork returns the runs whose work is due and whose Workspace is ready, oldest work first.
func (u *Unit) RunsWithWork(ctx context.Context, skip []workspace.RunID, limit int) ([]workspace.RunID, error) {
	skipped, args := without("r.id", skip, u.tx.Now.UnixMicro(), workspace.Ready)
	return ids[workspace.RunID](ctx, u, `SELECT r.id FROM run r JOIN workspace w ON w.id = r.workspace_id
		WHERE r.work_us <= ? AND w.state = ?`+skipped+` ORDER BY r.work_us, r.id LIMIT ?`, append(args, limit)...)
}

// QueuedCommand names a command and its run.
type QueuedCommand struct {
	ID  workspace.CommandID
	Run workspace.RunID
}

// QueuedCommands returns undelivered commands in round-robin order: each run's first command, then each
// run's second, and so on. Runs whose Node is disconnected come last.
func (u *Unit) QueuedCommands(ctx context.Context, skip []workspace.RunID, limit int) ([]QueuedCommand, error) {
	skipped, args := without("r.id", skip, workspace.Ready, workspace.CommandQueued)
	return store.Collect(ctx, u.tx, func(s store.Scanner) (c QueuedCommand, err error) {
		err = s.Scan(&c.ID, &c.Run)
		return c, err
	}, `SELECT id, run_id FROM (
			SELECT c.id, c.run_id, w.state <> ? AS cut_off, ROW_NUMBER() OVER (PARTITION BY c.run_id ORDER BY c.ordinal) AS turn
			FROM run r JOIN thread_command c ON c.run_id = r.id AND c.state = ? JOIN workspace w ON w.id = r.workspace_id
			WHERE r.listens = 1 AND w.sandbox_id IS NOT NULL`+skipped+`) q
		ORDER BY cut_off, turn, id LIMIT ?`, append(args, limit)...)
}

// SettledAndDue returns the settled runs whose next tick is due, longest due first. They include every run
// whose publication is due.
func (u *Unit) SettledAndDue(ctx context.Context, skip []workspace.TenantID) ([]workspace.RunID, error) {
	skipped, args := without("tenant_id", skip, u.tx.Now.UnixMicro(), workspace.RunReleasing, workspace.RunDone)
	return ids[workspace.RunID](ctx, u, `SELECT id FROM run WHERE tick_us <= ? AND state IN (?, ?)`+skipped+` ORDER BY tick_us, id LIMIT ?`,
		append(args, maxCandidates)...)
}
