package durabledb

import (
	"context"
	"math"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
)

// The copies of a sandbox and of its snapshots are a family, in the order in which they were stored. A copy does not
// count the bytes that its bases have too: the copy before it and, if both have memory, the last one with memory.
// When a base goes, the copy is marked for a recount.

// Share is the position of a copy in its family, and what it shares there.
type Share struct {
	ID, Tenant, Manifest, Family string
	WithMemory                   bool
	Bases                        []string // manifests
	Bytes                        int64

	storedUS int64 // 0 for a copy that is about to be stored
}

// familyOf returns "" for a copy that shares nothing.
func familyOf(ctx context.Context, tx *store.Tx, c sandbox.Copy) (family string, err error) {
	switch {
	case c.Manifest == "":
	case c.Kind == sandbox.KindSandbox:
		family = c.ID
	case c.Kind == sandbox.KindSnapshot:
		_, err = tx.Row(ctx, `SELECT sandbox_id FROM snapshot WHERE id = ?`, []any{c.ID}, &family)
	}
	return family, err
}

// BasesOf returns the manifests with which a copy is compared.
func BasesOf(ctx context.Context, tx *store.Tx, s Share) (bases []string, _ error) {
	before := s.storedUS
	if before == 0 {
		before = math.MaxInt64
	}
	for _, condition := range []string{"", " AND with_memory = 1"} {
		var manifest string
		var withMemory bool
		found, err := tx.Row(ctx, `SELECT manifest, with_memory FROM durable_copy`+tx.ByIndex("durable_copy_family")+`
			WHERE family = ? AND stored_us <= ? AND (stored_us < ? OR id < ?) AND id <> ?`+condition+` ORDER BY stored_us DESC, id DESC LIMIT 1`,
			[]any{s.Family, before, before, s.ID, s.ID}, &manifest, &withMemory)
		if !found {
			return bases, err
		}
		if bases = append(bases, manifest); withMemory || !s.WithMemory {
			break
		}
	}
	return bases, nil
}

// SetShare records what a copy shares, and reports whether it did. If the copy has other bases by now, it stays marked
// for a recount.
func SetShare(ctx context.Context, tx *store.Tx, s Share) (bool, error) {
	var size, shared int64
	found, err := tx.Row(ctx, `SELECT size_bytes, shared_bytes, stored_us FROM durable_copy WHERE id = ? AND manifest = ?`+tx.ForUpdate(), []any{s.ID, s.Manifest}, &size, &shared, &s.storedUS)
	if !found {
		return false, err
	}
	bases, err := BasesOf(ctx, tx, s)
	if err != nil || !slices.Equal(bases, s.Bases) {
		return false, err
	}
	for _, base := range bases { // a concurrent Delete has either come first, or will mark this copy
		if found, err := tx.Row(ctx, `SELECT 1 FROM durable_manifest WHERE name = ? AND status = ?`+tx.ForUpdate(), []any{base, string(Published)}, new(int)); !found {
			return false, err
		}
	}
	s.Bytes = min(s.Bytes, size)
	countCopy(tx, s.Tenant, size-shared, -1)
	countCopy(tx, s.Tenant, size-s.Bytes, 1)
	_, err = tx.Exec(ctx, `UPDATE durable_copy SET shared_bytes = ?, bases = ?, recount = 0 WHERE id = ?`, s.Bytes, strings.Join(bases, " "), s.ID)
	return err == nil, err
}

// bequeath passes the bytes that counted for a removed copy to those that have it as a base, as far as they may
// share them. Their recount then frees the rest.
func bequeath(ctx context.Context, tx *store.Tx, tenant, family, base string, bytes int64) error {
	heirs, err := heirsOf(ctx, tx, family, base)
	for i := 0; i < len(heirs) && err == nil; i++ {
		var size, shared int64
		var found bool
		if found, err = tx.Row(ctx, `SELECT size_bytes, shared_bytes FROM durable_copy WHERE id = ?`+tx.ForUpdate(), []any{heirs[i].ID}, &size, &shared); !found {
			continue
		}
		part := min(bytes, shared)
		bytes -= part
		countCopy(tx, tenant, size-shared, -1)
		countCopy(tx, tenant, size-shared+part, 1)
		_, err = tx.Exec(ctx, `UPDATE durable_copy SET shared_bytes = ?, recount = 1 WHERE id = ?`, shared-part, heirs[i].ID)
	}
	return err
}

func heirsOf(ctx context.Context, tx *store.Tx, family, base string) ([]Share, error) {
	return store.Collect(ctx, tx, func(r store.Scanner) (s Share, err error) {
		err = r.Scan(&s.ID, &s.Bytes)
		return s, err
	}, `SELECT id, shared_bytes FROM durable_copy`+tx.ByIndex("durable_copy_family")+` WHERE family = ? AND INSTR(bases, ?) > 0`, family, base)
}

// Freed returns by how much the removal of an object's copy lowers its tenant's storage at once.
func Freed(ctx context.Context, tx *store.Tx, id string) (bytes int64, _ error) {
	var family, manifest string
	if found, err := tx.Row(ctx, `SELECT size_bytes - shared_bytes, family, manifest FROM durable_copy WHERE id = ?`, []any{id}, &bytes, &family, &manifest); !found || family == "" {
		return bytes, err
	}
	heirs, err := heirsOf(ctx, tx, family, manifest)
	for _, heir := range heirs {
		bytes -= heir.Bytes
	}
	return max(0, bytes), err
}

// ToRecount returns copies that are marked for a recount, after an ID.
func ToRecount(ctx context.Context, tx *store.Tx, after string, limit int) ([]Share, error) {
	return store.Collect(ctx, tx, func(r store.Scanner) (s Share, err error) {
		err = r.Scan(&s.ID, &s.Tenant, &s.Manifest, &s.Family, &s.WithMemory, &s.storedUS)
		return s, err
	}, `SELECT id, tenant, manifest, family, with_memory, stored_us FROM durable_copy`+tx.ByIndex("durable_copy_recount")+` WHERE recount = 1 AND id > ? ORDER BY id LIMIT ?`, after, limit)
}

// HostsOfFamily returns the hosts that hold a sandbox or one of its snapshots.
func HostsOfFamily(ctx context.Context, tx *store.Tx, family string) ([]host.ID, error) {
	return store.Collect(ctx, tx, store.ScanValue[host.ID], `SELECT host_id FROM snapshot`+tx.ByIndex("snapshot_sandbox")+` WHERE sandbox_id = ? AND state = 'ready' AND host_id > x''
		UNION SELECT host_id FROM sandbox WHERE id = ? AND state IN ('running', 'paused') AND host_id > x''`, family, family)
}
