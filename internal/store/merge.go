package store

import (
	"cmp"
	"context"
	"reflect"
	"slices"
	"strings"
)

// group is the state of a transaction that several shared calls use.
type group struct {
	ctx      context.Context // of all statements, so that a canceled call does not fail the others
	caller   context.Context // of the running call
	calls    []*sharedCall
	pending  []*pendingRows // in order of first use
	deferred []*deferredKeys
	memoized map[any]any
	reading  bool  // within Memoize
	apart    bool  // within Apart
	failed   error // of a flush or a Memoize; no statement is sent after it
}

// pendingRows are unsent writes of the same shape.
type pendingRows struct {
	shape   string // an INSERT statement, or an update's table and column names
	inserts [][]any
	updates []RowUpdate
}

func (g *group) rows(shape string) *pendingRows {
	i := slices.IndexFunc(g.pending, func(p *pendingRows) bool { return p.shape == shape })
	if i < 0 {
		i, g.pending = len(g.pending), append(g.pending, &pendingRows{shape: shape})
	}
	return g.pending[i]
}

// InsertRow is Insert for a statement that ends in one list with a placeholder for each argument.
// In a group it is sent later, with the other rows of the same statement.
func (tx *Tx) InsertRow(ctx context.Context, errDuplicate error, query string, args ...any) error {
	if tx.group == nil {
		return tx.Insert(ctx, errDuplicate, query, args...)
	}
	tx.effects++
	p := tx.group.rows(query)
	p.inserts = append(p.inserts, args)
	return nil
}

// Column is a column's name and a value.
type Column struct {
	Name  string
	Value any
}

// RowUpdate changes the row with the primary key ID, if it has the values of Where.
type RowUpdate struct {
	Table      string
	Key        string // the column of the primary key; empty: id
	ID         any
	Set, Where []Column
}

// UpdateRow applies u and reports whether the row matched. In a group it is sent later, with the
// other updates of the same columns.
func (tx *Tx) UpdateRow(ctx context.Context, u RowUpdate) (matched bool, err error) {
	if tx.group == nil {
		query, args := tx.updateStatement([]RowUpdate{u})
		n, err := tx.Exec(ctx, query, args...)
		return n > 0, err
	}
	if tx.effects++; tx.group.updates(u) { // one statement can change a row only once
		if err := tx.flush(); err != nil {
			return false, err
		}
	}
	shape := []string{u.Table}
	for _, c := range slices.Concat(u.Set, []Column{{Name: "WHERE"}}, u.Where) {
		shape = append(shape, c.Name)
	}
	p := tx.group.rows(strings.Join(shape, " "))
	p.updates = append(p.updates, u)
	return true, nil
}

// updates reports whether a pending update changes the row of u.
func (g *group) updates(u RowUpdate) bool {
	return slices.ContainsFunc(g.pending, func(p *pendingRows) bool {
		return slices.ContainsFunc(p.updates, func(o RowUpdate) bool { return o.Table == u.Table && reflect.DeepEqual(o.ID, u.ID) })
	})
}

// updateStatement merges updates of one shape. A value that differs between rows becomes a CASE.
func (tx *Tx) updateStatement(rows []RowUpdate) (query string, args []any) {
	key := cmp.Or(rows[0].Key, "id")
	terms := func(columns func(RowUpdate) []Column) (list []string) {
		for i, first := range columns(rows[0]) {
			if !slices.ContainsFunc(rows[1:], func(r RowUpdate) bool { return !reflect.DeepEqual(columns(r)[i].Value, first.Value) }) {
				list, args = append(list, first.Name+" = ?"), append(args, first.Value)
				continue
			}
			list = append(list, first.Name+" = CASE "+key+strings.Repeat(" WHEN ? THEN ?", len(rows))+" END")
			for _, r := range rows {
				args = append(args, r.ID, columns(r)[i].Value)
			}
		}
		return list
	}
	set := terms(func(r RowUpdate) []Column { return r.Set })
	for _, r := range rows {
		args = append(args, r.ID)
	}
	where := append([]string{key + " IN (" + Placeholders(len(rows)) + ")"}, terms(func(r RowUpdate) []Column { return r.Where })...)
	return "UPDATE " + rows[0].Table + tx.ByKey(rows[0].Table) + " SET " + strings.Join(set, ", ") + " WHERE " + strings.Join(where, " AND "), args
}

// Memoize returns the result of read. In a group, calls with an equal key share one result, which
// they must not modify, and pending rows are not sent first. So read must use only rows that no call
// of UpdateShared changes, and key must cover all that the result depends on.
func Memoize[K comparable, V any](tx *Tx, key K, read func() (V, error)) (V, error) {
	g := tx.group
	if g == nil {
		return read()
	}
	if v, ok := g.memoized[key].(V); ok {
		return v, nil
	}
	defer func(old bool) { g.reading = old }(g.reading)
	g.reading = true
	v, err := read()
	if err != nil {
		// After a deadlock the server has rolled back, and would commit each pending row on its own.
		g.failed = err
		return v, err
	}
	g.memoized[key] = v
	return v, nil
}

// GroupValues returns the values that the contexts of a group's calls have under key, so that one
// Memoize can read for all of them. It returns nil outside a group.
func GroupValues[V any](tx *Tx, key any) (values []V) {
	if tx.group == nil {
		return nil
	}
	for _, c := range tx.group.calls {
		if v, ok := c.ctx.Value(key).(V); ok {
			values = append(values, v)
		}
	}
	return values
}

// prepare precedes each statement and returns its context. It sends a group's pending rows, so that
// the statement sees them.
func (tx *Tx) prepare(ctx context.Context) (context.Context, error) {
	switch {
	case tx.group == nil:
		return ctx, nil
	case tx.group.reading:
		return tx.group.ctx, tx.group.failed
	}
	if tx.effects++; tx.group.apart {
		return tx.group.ctx, tx.group.failed
	}
	return tx.group.ctx, tx.flush()
}

// flush sends a group's pending rows. A failure is final even if the running call ignores it,
// because the rows may be another call's.
func (tx *Tx) flush() error {
	g := tx.group
	if g.failed != nil {
		return g.failed
	}
	pending := g.pending
	g.pending = nil
	for _, p := range pending {
		for rows := range Batches(p.inserts, argBytes) {
			query := p.shape + strings.Repeat(", ("+Placeholders(len(rows[0]))+")", len(rows)-1)
			if err := tx.ExecAll(g.ctx, len(rows), query, slices.Concat(rows...)...); err != nil {
				g.failed = err
				return err
			}
		}
		for rows := range slices.Chunk(p.updates, batchRows) {
			query, args := tx.updateStatement(rows)
			if err := tx.ExecAll(g.ctx, len(rows), query, args...); err != nil {
				g.failed = err
				return err
			}
		}
	}
	return nil
}

// Apart runs statements that touch none of a group's pending rows, and leaves those pending.
func (tx *Tx) Apart(run func() error) error {
	if g := tx.group; g != nil {
		defer func(old bool) { g.apart = old }(g.apart)
		g.apart = true
	}
	return run()
}

// deferredKeys are the calls of ForKey with one name.
type deferredKeys struct {
	name string
	keys []string
	run  func(keys []string) error
}

// ForKey calls run with key. A group instead calls it once, just before the commit, with the keys of all calls
// that have the same name. So nothing else in the transaction may depend on its effect.
func (tx *Tx) ForKey(name, key string, run func(keys []string) error) error {
	g := tx.group
	if g == nil {
		return run([]string{key})
	}
	i := slices.IndexFunc(g.deferred, func(d *deferredKeys) bool { return d.name == name })
	if i < 0 {
		i, g.deferred = len(g.deferred), append(g.deferred, &deferredKeys{name: name, run: run})
	}
	tx.effects++
	g.deferred[i].keys = append(g.deferred[i].keys, key)
	return nil
}

// finishGroup sends all that a group has left.
func (tx *Tx) finishGroup() error {
	if err := tx.flush(); err != nil {
		return err
	}
	for _, d := range tx.group.deferred {
		if err := d.run(d.keys); err != nil {
			return err
		}
	}
	return tx.writeCounters(tx.group.ctx)
}

func argBytes(args []any) (n int) {
	for _, a := range args {
		if b, ok := a.([]byte); ok {
			n += len(b)
		}
	}
	return n
}
