package sandboxdb

import (
	"context"
	"strings"

	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
)

// A tenant has a counter for each state of its sandboxes, and separate ones for those with a suffix. Every write
// keeps them up to date.
const (
	idleSuffix        = "/idle"
	unconfirmedSuffix = "/unconfirmed" // see ReleaseQuota
)

// The counters of other rows. These names are stored.
const (
	counterSnapshots = "snapshots"
	counterVolumes   = "volumes"
	CounterCopies    = "copies"
	// CounterTemplateChanges only grows, and is not recounted.
	CounterTemplateChanges = "template_changes"
)

// source defines counters by the rows of a table.
type source struct{ table, where, name, sums string }

// unlessPaused begins the SQL sum of a column over the sandboxes whose CPU, memory and cards count.
const unlessPaused = `SUM(CASE WHEN ` + chargesOnlySpace + ` OR ended_paused = 1 THEN 0 ELSE `

var (
	liveSandboxes = source{
		"sandbox", "state IN " + liveStates,
		`CONCAT(state, CASE WHEN ` + isIdle + ` THEN '` + idleSuffix +
			`' WHEN unconfirmed = 1 THEN '` + unconfirmedSuffix + `' ELSE '' END)`,
		unlessPaused + `milli_cpu END), ` + unlessPaused + `mem_bytes END), SUM(disk_bytes), ` + unlessPaused + `gpus END)`,
	}
	endedSandboxes = source{"sandbox", "state = 'terminated'", "state", "0, 0, 0, 0"}
	snapshots      = source{"snapshot", "state IN ('creating', 'ready')", "'" + counterSnapshots + "'", "0, 0, SUM(size_bytes), 0"}
	// after afterDiscarded
	volumes = source{"volume", "name > x'2f' AND state <> 'deleting'", "'" + counterVolumes + "'", "0, 0, SUM(size_bytes), 0"}
	copies  = source{"durable_copy", "1 = 1", "'" + CounterCopies + "'", "0, 0, SUM(size_bytes - shared_bytes), 0"}
)

// sum returns what the rows that match w add to the counters.
func sum(ctx context.Context, tx *store.Tx, w store.Where, sources ...source) (store.Counts, error) {
	all := store.Counts{}
	for _, s := range sources {
		some, err := store.ReadCounts(ctx, tx,
			`SELECT tenant, `+s.name+`, COUNT(*), `+s.sums+` FROM `+s.table+w.SQL()+` AND `+s.where+` GROUP BY 1, 2`, w.Args...)
		if err != nil {
			return nil, err
		}
		all.AddAll(some, 1)
	}
	return all, nil
}

// counting runs a rare write of the one row that matches a condition, and counts its effect.
func counting(ctx context.Context, tx *store.Tx, from source, condition string, args []any, write func() error) error {
	var w store.Where
	w.And(condition, args...)
	if _, err := tx.Row(ctx, `SELECT 1 FROM `+from.table+w.SQL()+tx.ForUpdate(), args, new(int)); err != nil {
		return err
	}
	before, err := sum(ctx, tx, w, from)
	if err != nil {
		return err
	}
	if err := write(); err != nil {
		return err
	}
	after, err := sum(ctx, tx, w, from)
	if err != nil {
		return err
	}
	after.AddAll(before, -1)
	for c, a := range after {
		tx.Count(c, a, 1)
	}
	return nil
}

// execOnSnapshot runs a statement that may change a snapshot's state or size, and updates the tenant's counters.
func execOnSnapshot(ctx context.Context, tx *store.Tx, id sandbox.SnapshotID, query string, args ...any) (n int64, err error) {
	err = counting(ctx, tx, snapshots, "id = ?", []any{string(id)}, func() (err error) {
		n, err = tx.Exec(ctx, query, args...)
		return err
	})
	return n, err
}

// countingVolume is counting for a volume's row.
func countingVolume(ctx context.Context, tx *store.Tx, v sandbox.Volume, write func() error) error {
	return counting(ctx, tx, volumes, "tenant = ? AND name = ?", []any{[]byte(v.Tenant), []byte(v.Name)}, write)
}

// storedOf returns s.Stored for a row that is written with the state and the marks of s.
func storedOf(s sandbox.Sandbox) sandbox.Stored {
	stored := s.Stored
	stored.Idle = s.Idle()
	stored.Moving = s.Moving()
	return stored
}

// count adds n times a sandbox's row to its counter, as liveSandboxes and endedSandboxes do.
func count(tx *store.Tx, s sandbox.Sandbox, n int64) {
	name, a := string(s.State), store.Amount{Objects: 1}
	if s.State != sandbox.Terminated {
		if s.Stored.Idle {
			name += idleSuffix
		} else if s.Stored.Unconfirmed {
			name += unconfirmedSuffix
		}
		a.DiskBytes = s.Resources.DiskBytes
		if onlySpace := s.State == sandbox.Paused && (s.Stored.Idle || !s.Stored.Moving); !onlySpace && !s.Stored.EndedPaused {
			a.MilliCPU = s.Resources.MilliCPU
			a.MemBytes = s.Resources.MemBytes
			a.GPUs = s.Resources.GPUs
		}
	}
	tx.Count(store.Counter{Tenant: s.Tenant, Name: name}, a, n)
}

// recordChange updates the counters, the names and the index of labels after a write that turned one row of a sandbox
// into another. It is not for a change of the labels.
func recordChange(ctx context.Context, tx *store.Tx, was, now sandbox.Sandbox) error {
	count(tx, was, -1)
	count(tx, now, 1)
	if holdsName(was) && now.Ended() {
		if err := tx.DeleteLast(ctx, "sandbox_name", "entry", nameEntry(was.Tenant, was.Name)); err != nil {
			return err
		}
	}
	if was.Stored.Moving == now.Stored.Moving && now.State != sandbox.Terminated {
		return nil
	}
	return reindex(ctx, tx, was, now)
}

// countersOf returns the counters of some tenants.
func countersOf(ctx context.Context, tx *store.Tx, owners Owners) (store.Counts, error) {
	tenant, visible := owners.resolve(ctx)
	if !visible {
		return nil, nil
	}
	return tx.Counters(ctx, tenant)
}

// parseCounter returns the state of a sandbox counter's name, and its suffix. The state of any other is not valid.
func parseCounter(name string) (state sandbox.State, suffix string) {
	text, _, _ := strings.Cut(name, "/")
	return sandbox.State(text), name[len(text):]
}

// StoredBytes returns the size of a tenant's durable copies, without what they share.
func StoredBytes(ctx context.Context, tx *store.Tx, tenant string) (int64, error) {
	counts, err := countersOf(ctx, tx, allOf(tenant))
	return counts[store.Counter{Tenant: tenant, Name: CounterCopies}].DiskBytes, err
}

// Drift reads all rows, and returns what the counters lack. tx must be a View. The result stays right while other
// transactions commit, because they change the rows and the counters alike.
func Drift(ctx context.Context, tx *store.Tx) (store.Counts, error) {
	drift, err := sum(ctx, tx, store.Where{}, liveSandboxes, endedSandboxes, snapshots, volumes, copies)
	if err != nil {
		return nil, err
	}
	counters, err := tx.Counters(ctx, nil)
	for c, a := range counters {
		if c.Name != CounterTemplateChanges {
			drift.Add(c, a, -1)
		}
	}
	return drift, err
}
