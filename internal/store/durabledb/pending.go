package durabledb

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// idleUploadInterval keeps a sandbox that pauses after each step from being uploaded after each.
const idleUploadInterval = 5 * time.Minute

// Pending is a paused sandbox, a lasting snapshot or a free volume that is not durable.
type Pending struct {
	sandbox.Object
	DueAt time.Time // for its next upload

	failures int
	asOfUS   int64
}

// Compare orders uploads: those with the fewest failures first, and then the oldest copies.
func (p Pending) Compare(o Pending) int {
	return cmp.Or(cmp.Compare(p.failures, o.failures), cmp.Compare(p.asOfUS, o.asOfUS), cmp.Compare(p.ID, o.ID))
}

// pendingKind selects the Pending objects o of one kind, with their copies c.
type pendingKind struct {
	kind                              sandbox.Kind
	table, name, join, where, current string
	idleSince                         string // the time from which an idle sandbox's interval counts, or else 0
}

var (
	pendingSandboxes = pendingKind{
		kind: sandbox.KindSandbox, table: "sandbox", name: "''", where: `o.state = 'paused'`, current: `c.generation = o.generation`,
		idleSince: `CASE WHEN ` + sandboxdb.HasIdleMark + ` THEN COALESCE(NULLIF(c.as_of_us, 0), o.created_us) ELSE 0 END`,
	}
	pendingSnapshots = pendingKind{kind: sandbox.KindSnapshot, table: "snapshot", name: "''", where: `o.state = 'ready' AND o.expires_us = 0`, current: `1 = 1`, idleSince: "0"}
	pendingVolumes   = pendingKind{
		kind: sandbox.KindVolume, table: "volume", name: "o.name", join: ` LEFT JOIN sandbox s ON s.id = o.sandbox_id`,
		where: `o.state = 'ready' AND COALESCE(s.state, 'terminated') = 'terminated'`, current: `c.writer = o.sandbox_id AND (c.generation = 0 OR ` + sandboxCurrent + `)`, idleSince: "0",
	}
)

// ListPending returns the Pending objects of a host among those that have changed since a time, and among again.
// An object can appear twice.
func ListPending(ctx context.Context, tx *store.Tx, on host.ID, since time.Time, again []sandbox.Object) (list []Pending, err error) {
	find := func(k pendingKind, index, condition string, args ...any) {
		if err != nil {
			return
		}
		var some []Pending
		some, err = store.Collect(ctx, tx, func(r store.Scanner) (p Pending, err error) {
			var idleSince, retry int64
			err = r.Scan(&p.ID, &p.Tenant, &p.Name, &idleSince, &retry, &p.failures, &p.asOfUS)
			p.Kind, p.DueAt = k.kind, time.UnixMicro(max(retry, idleSince+idleUploadInterval.Microseconds()))
			return p, err
		}, `SELECT o.id, o.tenant, `+k.name+`, `+k.idleSince+`, COALESCE(c.retry_us, 0), COALESCE(c.failures, 0), COALESCE(c.as_of_us, 0)
			FROM `+k.table+` o`+index+` LEFT JOIN durable_copy c ON c.id = o.id`+k.join+` WHERE o.host_id = ? AND `+k.where+` AND `+condition+`
			AND (c.manifest <> '' AND LENGTH(c.damage) = 0 AND `+k.current+`) IS NOT TRUE`, append([]any{[]byte(on)}, args...)...)
		list = append(list, some...)
	}
	ids := map[sandbox.Kind][]string{}
	for _, o := range again {
		ids[o.Kind] = append(ids[o.Kind], o.ID)
	}
	// A volume has no time of change. It becomes free when a sandbox terminates.
	var changed struct{ sandboxes, snapshots, ended bool }
	const exists = `EXISTS (SELECT 1 FROM %s WHERE host_id = ? AND state = '%s' AND changed_us >= ?)`
	sandboxes, snapshots := "sandbox"+tx.ByIndex("sandbox_host_state"), "snapshot"+tx.ByIndex("snapshot_host_state")
	_, err = tx.Row(ctx, fmt.Sprintf(`SELECT `+exists+`, `+exists+`, `+exists, sandboxes, sandbox.Paused, snapshots, sandbox.SnapReady, sandboxes, sandbox.Terminated),
		slices.Repeat([]any{[]byte(on), since.UnixMicro()}, 3), &changed.sandboxes, &changed.snapshots, &changed.ended)
	if changed.sandboxes {
		find(pendingSandboxes, tx.ByIndex("sandbox_host_state"), `o.changed_us >= ?`, since.UnixMicro())
	}
	if changed.snapshots {
		find(pendingSnapshots, tx.ByIndex("snapshot_host_state"), `o.changed_us >= ?`, since.UnixMicro())
	}
	if changed.ended || since.IsZero() || len(ids[sandbox.KindVolume]) > 0 {
		find(pendingVolumes, tx.ByIndex("volume_host"), `1 = 1`)
	}
	for _, k := range []pendingKind{pendingSandboxes, pendingSnapshots} {
		for part := range slices.Chunk(ids[k.kind], maxIDs) {
			in, args := store.In(store.Strings(part))
			find(k, tx.ByKey(k.table), `o.id`+in, args...)
		}
	}
	return list, err
}

// ended matches the copies of objects that were deleted, given the snapshot n.
const ended = `(c.kind = 'sandbox' AND COALESCE(s.state, 'terminated') IN ('terminating', 'terminated')
	OR c.kind = 'snapshot' AND COALESCE(n.state, 'gone') <> 'ready'
	OR c.kind = 'volume' AND COALESCE(v.state, 'deleting') = 'deleting')`

// Ended returns the copies of objects that were deleted, among these objects.
func Ended(ctx context.Context, tx *store.Tx, ids []string) (list []sandbox.Copy, _ error) {
	for part := range slices.Chunk(ids, maxIDs) {
		in, args := store.In(store.Strings(part))
		some, err := store.Collect(ctx, tx, scanCopy, selectCopies+` LEFT JOIN snapshot n ON n.id = c.id WHERE c.id`+in+` AND `+ended, args...)
		if err != nil {
			return nil, err
		}
		list = append(list, some...)
	}
	return list, nil
}

// EndedSince returns the IDs of the sandboxes and snapshots whose deletion has begun or ended since a time.
func EndedSince(ctx context.Context, tx *store.Tx, since time.Time) ([]string, error) {
	return store.Collect(ctx, tx, store.ScanValue[string], `SELECT id FROM sandbox`+tx.ByIndex("sandbox_changed")+` WHERE state IN ('terminating', 'terminated') AND changed_us >= ?
		UNION ALL SELECT id FROM snapshot`+tx.ByIndex("snapshot_changed")+` WHERE state IN ('failed', 'deleting', 'gone') AND changed_us >= ?`, since.UnixMicro(), since.UnixMicro())
}
