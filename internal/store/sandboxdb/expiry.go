package sandboxdb

import (
	"context"
	"slices"
	"strconv"
	"time"

	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/installdb"
)

// hasDeadline returns the condition for sandbox.Options.HasDeadline. A stored request omits the fields that are false.
func hasDeadline(tx *store.Tx) string {
	return "(" + tx.HasField("request", "e2b") + " AND NOT " + tx.HasField("request", "e2b.cube_sandbox") + ")"
}

// TakeExpired clears the expiry of a sandbox in the given state if it has passed, and reports whether it
// had; recent activity may have extended it. The caller must act in the same transaction. The version is
// unchanged.
func TakeExpired(ctx context.Context, tx *store.Tx, id sandbox.ID, state sandbox.State) (bool, error) {
	n, err := tx.Exec(ctx, `UPDATE sandbox`+tx.ByKey("sandbox")+` SET expires_us = 0
		WHERE id = ? AND state = ? AND expires_us > 0 AND expires_us <= ?`, string(id), string(state), tx.Now.UnixMicro())
	return n > 0, err
}

// ExtendExpiry restarts a running or idle sandbox's timeout from the time of its last use. It never shortens
// the expiry or moves an E2B sandbox's deadline. It leaves the version unchanged, so it does not conflict
// with a transition.
func ExtendExpiry(ctx context.Context, tx *store.Tx, id sandbox.ID, used time.Time) error {
	return tx.ForKey("use at "+strconv.FormatInt(used.UnixMicro(), 10), string(id), func(ids []string) error {
		_, err := extendExpiries(ctx, tx, ids, used, "")
		return err
	})
}

func extendExpiries[ID ~string](
	ctx context.Context, tx *store.Tx, ids []ID, used time.Time, and string, andArgs ...any,
) (extended int64, _ error) {
	for batch := range slices.Chunk(ids, maxIDs) {
		in, args := store.In(store.Strings(batch))
		n, err := tx.Exec(ctx, `UPDATE sandbox`+tx.ByKey("sandbox")+` SET expires_us = ? + timeout_us
			WHERE id`+in+` AND (state = ? OR `+isIdle+` OR state = 'paused' AND `+hasCrashed+`)
			AND timeout_us > 0 AND expires_us > 0 AND expires_us < ? + timeout_us AND NOT `+hasDeadline(tx)+and,
			slices.Concat([]any{used.UnixMicro()}, args, []any{string(sandbox.Running), used.UnixMicro()}, andArgs)...)
		extended += n
		if err != nil {
			return extended, err
		}
	}
	return extended, nil
}

// ExpiryFilter selects among the sandboxes whose timeout has passed.
type ExpiryFilter struct {
	StaleBefore   time.Time // skips those whose host has sent no heartbeat since
	DeadlinesOnly bool      // only running or idle E2B sandboxes
	// SuspendedSince skips earlier timeouts while deletion is suspended, so that those that wait are not read again.
	SuspendedSince time.Time
	// SkipEvictedDeadlines skips the paused E2B sandboxes on no host, which could otherwise fill the list.
	SkipEvictedDeadlines bool
	Limit                int
}

// ListExpired returns the sandboxes that match f, except those whose expiry waits for the end of a suspension.
func ListExpired(ctx context.Context, tx *store.Tx, f ExpiryFilter) ([]sandbox.Sandbox, error) {
	suspension, err := installdb.GetSuspension(ctx, tx)
	if err != nil {
		return nil, err
	}
	states := []sandbox.State{sandbox.Running, sandbox.Paused}
	if !f.DeadlinesOnly {
		states = append(states, sandbox.Allocating, sandbox.Starting)
	}
	var w store.Where
	w.AndIn("state", store.Strings(states))
	since := int64(1)
	if suspension.Rewound || len(suspension.ForeignHosts) > 0 {
		since = max(since, f.SuspendedSince.UnixMicro())
		exempt, args := exemptFrom(suspension)
		w.And("(state IN (?, ?) AND on_timeout = ? OR "+exempt+")", append([]any{
			string(sandbox.Running), string(sandbox.Paused), string(sandbox.Pause),
		}, args...)...)
	}
	w.And("expires_us >= ? AND expires_us <= ?", since, tx.Now.UnixMicro())
	w.AndIf(f.DeadlinesOnly, hasDeadline(tx))
	w.AndIf(f.SkipEvictedDeadlines, "(state <> 'paused' OR LENGTH(host_id) > 0 OR NOT "+hasDeadline(tx)+")")
	w.And("(state <> ? OR "+isIdle+" OR "+hasCrashed+" OR "+tx.HasField("request", "paused_retention")+")", string(sandbox.Paused))
	w.And("(state NOT IN (?, ?) OR host_id NOT IN (SELECT id FROM host WHERE heard_us < ?))",
		string(sandbox.Running), string(sandbox.Paused), f.StaleBefore.UnixMicro())
	list, err := store.Collect(ctx, tx, scanSandbox,
		`SELECT `+sandboxColumns+` FROM sandbox`+tx.ByIndex("sandbox_due")+w.SQL()+` LIMIT ?`, append(w.Args, f.Limit)...)
	slices.SortStableFunc(list, func(a, b sandbox.Sandbox) int { return a.ChangedAt.Compare(b.ChangedAt) })
	return list, err
}

// exemptFrom returns the condition for the sandboxes that a timeout may delete despite a suspension.
func exemptFrom(s installdb.Suspension) (condition string, args []any) {
	if s.Rewound && s.ExemptAfter.IsZero() {
		return "1 = 0", nil
	}
	condition = "created_us > ?"
	args = []any{s.ExemptAfter.UnixMicro()}
	if len(s.ForeignHosts) > 0 {
		in, hosts := store.In(store.Bytes(s.ForeignHosts))
		condition = condition + " AND host_id NOT" + in
		args = append(args, hosts...)
	}
	return condition, args
}

// RestartIdleTimers records that a host's sandboxes are within their users' reach again, which counts as a use of
// each. It only notes the time on the host's row, for ApplyReturn.
func RestartIdleTimers(ctx context.Context, tx *store.Tx, id host.ID) error {
	_, err := tx.Exec(ctx, `UPDATE host SET returned_us = ? WHERE id = ?`, tx.Now.UnixMicro(), []byte(id))
	return err
}

// ApplyReturn calls ExtendExpiry with the time of RestartIdleTimers for some sandboxes of a host, and returns how many
// it changed. It must precede their expiry. It leaves out those whose timeout was set since. For sandboxes on no host,
// the host that reported last stands in, since its return also follows an outage of the masters or the database.
func ApplyReturn(ctx context.Context, tx *store.Tx, on host.ID, rows ...sandbox.Sandbox) (extended int64, _ error) {
	which, args := `WHERE id = ?`, []any{[]byte(on)}
	if on == "" {
		which = `ORDER BY heard_us DESC LIMIT 1`
		args = nil
	}
	us, _, err := store.First(ctx, tx, store.ScanValue[int64], `SELECT returned_us FROM host `+which, args...)
	if err != nil {
		return 0, err
	}
	var ids []sandbox.ID
	returned := time.UnixMicro(us)
	for _, s := range rows {
		if until := returned.Add(s.Lifecycle.Timeout); s.CreatedAt.Before(returned) && s.ExpiresAt.Before(until) && until.After(tx.Now) {
			ids = append(ids, s.ID)
		}
	}
	return extendExpiries(ctx, tx, ids, returned, " AND timeout_set_us < ?", us)
}

// ReturnTimes returns the time of each host's last RestartIdleTimers.
func ReturnTimes(ctx context.Context, tx *store.Tx) (map[host.ID]time.Time, error) {
	times := map[host.ID]time.Time{}
	_, err := store.Collect(ctx, tx, func(r store.Scanner) (id host.ID, err error) {
		var us int64
		err = r.Scan(&id, &us)
		times[id] = time.UnixMicro(us)
		return id, err
	}, `SELECT id, returned_us FROM host`)
	return times, err
}

// SettleExpiry calls ApplyReturn and updates s. It must precede whatever keeps or compares the time that s has left.
func SettleExpiry(ctx context.Context, tx *store.Tx, s *sandbox.Sandbox) error {
	n, err := ApplyReturn(ctx, tx, s.HostID, *s)
	if err != nil || n == 0 {
		return err
	}
	extended, err := GetSandbox(ctx, tx, s.ID)
	s.ExpiresAt = extended.ExpiresAt
	return err
}
