// Package workspacedb persists the records of package workspace.
//
// A Unit is a unit of work. It reads each record once, lets the rules modify it in memory, and finally
// writes the changed rows by compare-and-set under the caller's fence. Units in a RunGroup share their
// statements. This package must not contain domain logic, and only Flush writes.
package workspacedb

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"maps"
	"slices"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

// Unit tracks the records of one call. Reading a record twice returns the same pointer.
type Unit struct {
	tx     *store.Tx
	rows   []*row       // in the order read or added
	byKey  map[key]*row // a nil value means that the row does not exist
	member *member      // nil outside a group
	cache  *Cache

	damaged map[key]error // rows that cannot be decoded
}

type key struct{ table, id string }

// row is a record and its stored state.
type row struct {
	key
	schema  anyTable
	record  any
	rev     int64    // 0 for a new row
	stored  *decoded // nil for a new row; its record aliases record unless the unit has a Cache
	removed bool

	progress runProgress // when it was read
}

type column struct {
	name  string
	value any // comparable
}

// NewUnit begins a unit of work in tx.
func NewUnit(tx *store.Tx) *Unit { return &Unit{tx: tx, byKey: map[key]*row{}} }

func (u *Unit) track(r *row) { u.rows, u.byKey[r.key] = append(u.rows, r), r }

// add tracks a new record.
func (u *Unit) add(record any) error {
	for _, t := range tables {
		if k, match := t.identify(record); match {
			u.track(&row{key: k, schema: t, record: record})
			return nil
		}
	}
	return fault.New(fault.Internal, "no table stores a %T", record)
}

// read decodes and tracks a database row.
func (u *Unit) read(t anyTable, id string, rev int64, body []byte) error {
	k := key{t.String(), id}
	if r := u.byKey[k]; r != nil {
		if r.rev != rev { // the row changed after an earlier unlocked read
			return store.ErrLostRace
		}
		return nil
	}
	stored, err := u.cache.decode(t, id, body)
	if err != nil {
		if u.damaged == nil {
			u.damaged = map[key]error{}
		}
		u.damaged[k] = fault.Wrap(fault.RecordDamaged, err, "%s %q", t, id)
		return u.damaged[k]
	}
	r := &row{key: k, schema: t, record: stored.record, rev: rev, stored: stored, progress: progressOf(stored.record)}
	if u.cache != nil {
		r.record = clone(r.record)
	}
	u.track(r)
	return nil
}

// Damage returns a fault.RecordDamaged for each row that the unit could not decode, including skipped rows.
func (u *Unit) Damage() iter.Seq[error] { return maps.Values(u.damaged) }

// IgnoreDamaged returns nil if err is fault.RecordDamaged, and err otherwise. A damaged row must not block
// the rest of a list or queue.
func IgnoreDamaged(err error) error {
	return ignore.Error(err, fault.RecordDamaged)
}

// Table stores records of type T under IDs of type I.
type Table[I ~string, T any] struct {
	name    string
	id      func(*T) I
	columns func(*T) []column
}

// anyTable is a type-erased Table.
type anyTable interface {
	fmt.Stringer
	identify(record any) (k key, match bool)
	derive(record any) []column
	decode(body []byte) (*decoded, error)
}

func (t *Table[I, T]) identify(record any) (key, bool) {
	if match, ok := record.(*T); ok {
		return key{t.name, string(t.id(match))}, true
	}
	return key{}, false
}

func (t *Table[I, T]) derive(record any) []column { return t.columns(record.(*T)) }

func (t *Table[I, T]) decode(body []byte) (*decoded, error) {
	record := new(T)
	if err := store.DecodeBody(body, record); err != nil {
		return nil, err
	}
	return &decoded{body, record, t.columns(record)}, nil
}

func (t *Table[I, T]) String() string { return t.name }

// list reads the records that the SQL clauses in rest select. The table's alias is t.
func (t *Table[I, T]) list(ctx context.Context, u *Unit, rest string, args ...any) ([]*T, error) {
	return store.Collect(ctx, u.tx, func(s store.Scanner) (*T, error) {
		var got lookup
		err := s.Scan(&got.id, &got.rev, &got.value)
		if err == nil {
			err = u.read(t, got.id, got.rev, got.value)
		}
		return t.Loaded(u, I(got.id)), err
	}, `SELECT t.id, t.rev, t.body FROM `+t.name+` t `+rest, args...)
}

func (t *Table[I, T]) first(ctx context.Context, u *Unit, rest string, args ...any) (*T, error) {
	list, err := t.list(ctx, u, rest, args...)
	if err != nil || len(list) == 0 {
		return nil, err
	}
	return list[0], nil
}

// maxKey is the maximum length of an ID in bytes. A longer ID cannot match a row and might not fit in a
// query.
const maxKey = 400

// Find returns a record, or nil if it does not exist or id is empty.
func (t *Table[I, T]) Find(ctx context.Context, u *Unit, id I) (*T, error) {
	err := u.Load(ctx, t.Ref(id))
	return t.Loaded(u, id), err
}

// Loaded returns a record that the unit has read, or nil.
func (t *Table[I, T]) Loaded(u *Unit, id I) *T {
	if r := u.byKey[key{t.name, string(id)}]; r != nil {
		return r.record.(*T)
	}
	return nil
}

// Size returns the stored size in bytes of a record that the unit has read.
func (t *Table[I, T]) Size(u *Unit, id I) int { return len(u.byKey[t.Ref(id).key()].stored.body) }

// All returns the existing records with the given IDs, in the same order.
func (t *Table[I, T]) All(ctx context.Context, u *Unit, ids []I) (all []*T, err error) {
	refs := make([]Ref, len(ids))
	for i, id := range ids {
		refs[i] = t.Ref(id)
	}
	err = u.Load(ctx, refs...)
	for _, id := range ids {
		if record := t.Loaded(u, id); record != nil {
			all = append(all, record)
		}
	}
	return all, err
}

// Ref identifies a record in any table.
type Ref struct {
	table anyTable
	id    string
}

func (r Ref) key() key { return key{r.table.String(), r.id} }

// Ref returns a reference for Unit.Load.
func (t *Table[I, T]) Ref(id I) Ref { return Ref{t, string(id)} }

// Load reads the records that the unit has not looked up yet, in batches that span tables. A damaged row
// does not prevent the others from loading.
func (u *Unit) Load(ctx context.Context, refs ...Ref) (err error) {
	var lookups []*lookup
	for i, r := range refs {
		k := r.key()
		if _, known := u.byKey[k]; !known && r.id != "" && len(r.id) <= maxKey {
			u.byKey[k] = nil
			lookups = append(slices.Grow(lookups, len(refs)-i), &lookup{source: source{r.table, "body"}, id: r.id})
		}
	}
	if u.member != nil && len(lookups) > 0 {
		err = u.member.await(lookups...)
	} else {
		err = fetch(ctx, u.tx, u.cache, lookups, "")
	}
	if err == nil {
		err = u.readFound(lookups)
	}
	for i := 0; i < len(refs) && err == nil && u.damaged != nil; i++ {
		err = u.damaged[refs[i].key()]
	}
	return err
}

// readFound decodes and tracks the rows that lookups found.
func (u *Unit) readFound(lookups []*lookup) (err error) {
	for _, l := range lookups {
		if l.found() {
			err = cmp.Or(err, u.read(l.table, l.id, l.rev, l.value))
		}
	}
	return err
}

// Get returns a record, or fault.NotFound.
func (t *Table[I, T]) Get(ctx context.Context, u *Unit, id I) (*T, error) {
	record, err := t.Find(ctx, u, id)
	if err == nil && record == nil {
		err = t.Missing(id)
	}
	return record, err
}

// Remove marks a loaded record for deletion.
func (t *Table[I, T]) Remove(u *Unit, id I) { u.byKey[t.Ref(id).key()].removed = true }

// Missing returns the error for a record that does not exist or is hidden from the caller.
func (t *Table[I, T]) Missing(id I) error {
	return fault.New(fault.NotFound, "%s %.64q", t.name, id)
}

// Lock is like Get, but also locks the row until the transaction ends.
func (t *Table[I, T]) Lock(ctx context.Context, u *Unit, id I) (*T, error) {
	if u.member != nil {
		return t.lockInGroup(u, id)
	}
	record, err := t.first(ctx, u, `WHERE t.id = ?`+u.tx.ForUpdate(), bounded(id))
	if err == nil && record == nil {
		err = t.Missing(id)
	}
	return record, err
}

// LockAll is a batched Lock for existing records. ids must be sorted, which is the lock order.
func (t *Table[I, T]) LockAll(ctx context.Context, u *Unit, ids []I) ([]*T, error) {
	if u.member != nil { // maxMemberRounds limits how many locks one unit can take
		for _, id := range ids {
			if _, err := t.lockInGroup(u, id); err != nil {
				return nil, err
			}
		}
		return t.All(ctx, u, ids)
	}
	lookups := make([]*lookup, len(ids))
	for i, id := range ids {
		lookups[i] = &lookup{source: source{t, "body"}, id: string(id)}
	}
	if err := fetch(ctx, u.tx, u.cache, lookups, ` ORDER BY id`+u.tx.ForUpdate()); err != nil {
		return nil, err
	}
	if err := u.readFound(lookups); err != nil {
		return nil, err
	}
	return t.All(ctx, u, ids)
}

// LockWorkspace locks the Workspace that owns a record. That lock also guards the record, so read the
// record afterwards.
func (t *Table[I, T]) LockWorkspace(ctx context.Context, u *Unit, id I) (*workspace.Workspace, error) {
	if u.member != nil {
		return t.lockWorkspaceInGroup(u, id)
	}
	w, err := Workspaces.first(ctx, u, `WHERE t.id = (SELECT workspace_id FROM `+t.name+` WHERE id = ?)`+u.tx.ForUpdate(), bounded(id))
	if err == nil && w == nil {
		err = t.Missing(id)
	}
	return w, err
}

// bounded truncates id to maxKey+1 bytes, so that an overlong ID still matches no row.
func bounded[I ~string](id I) string { return string(id[:min(len(id), maxKey+1)]) }
