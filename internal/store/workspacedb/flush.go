package workspacedb

import (
	"bytes"
	"context"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/lease"
	"github.com/paddock-dev/paddock/internal/store"
)

// Write is the new content of one row.
type Write struct {
	row     *row
	body    []byte
	columns []column
}

// Writes ends the unit, and returns the added records and those that changed.
func (u *Unit) Writes(added []any) (writes []Write, _ error) {
	if u.member != nil && !u.guessesConfirmed() {
		return nil, errNeedsOwnTx
	}
	for _, record := range added {
		if err := u.add(record); err != nil {
			return nil, err
		}
	}
	size := 0
	for _, r := range u.rows {
		if r.removed {
			writes = append(writes, Write{row: r})
			continue
		}
		if u.cache != nil && r.stored != nil && reflect.DeepEqual(r.record, r.stored.record) { // cheaper than encoding it
			continue
		}
		body, err := store.EncodeBody(r.record)
		if err != nil {
			return nil, fault.Wrap(fault.Internal, err, "%s %q", r.table, r.id)
		}
		if r.stored != nil && bytes.Equal(body, r.stored.body) {
			continue
		}
		if size += len(body); u.member != nil && size > maxMemberBytes {
			return nil, errNeedsOwnTx
		}
		writes = append(writes, Write{r, body, r.schema.derive(r.record)})
	}
	return writes, nil
}

// Flush stores the writes of any number of units in multi-row statements. If fence is not nil, every
// statement checks it. A concurrent write or a stale fence returns store.ErrLostRace; the retry then finds
// the specific cause in the normal order of checks.
func Flush(ctx context.Context, tx *store.Tx, writes []Write, fence *lease.Fence) error {
	fenceExpr := statement{text: []byte("1")}
	if fence != nil {
		if len(writes) == 0 { // no statement would check the fence, but a response may still be stored
			return tx.Guard(ctx, *fence)
		}
		text, args := tx.Fence(*fence)
		fenceExpr = statement{[]byte(text), args}
	}
	removed, changed, added := map[string][]Write{}, map[string][]Write{}, map[string][]Write{}
	for _, w := range writes {
		to := changed
		if w.row.removed {
			to = removed
		} else if w.row.rev == 0 {
			to = added
		}
		to[w.row.table] = append(to[w.row.table], w)
	}
	if err := execute(ctx, tx, removed, remove, fenceExpr); err != nil {
		return err
	}
	// Update before inserting, so that a row releases its unique keys before its successor needs them.
	if err := execute(ctx, tx, changed, update, fenceExpr); err != nil {
		return err
	}
	if err := execute(ctx, tx, added, insert, fenceExpr); err != nil {
		return err
	}
	return addEvents(ctx, tx, writes)
}

// statementBuilder builds the statement for a batch of writes to one table.
type statementBuilder func(tx *store.Tx, writes []Write, fence statement) statement

func execute(ctx context.Context, tx *store.Tx, byTable map[string][]Write, build statementBuilder, fence statement) error {
	for _, t := range tables {
		for batch := range store.Batches(byTable[t.String()], func(w Write) int { return len(w.body) }) {
			s := build(tx, batch, fence)
			if err := tx.ExecAll(ctx, len(batch), string(s.text), s.args...); err != nil {
				return fmt.Errorf("%s %q: %w", t, batch[0].row.id, err)
			}
		}
	}
	return nil
}

// statement is SQL with its arguments.
type statement struct {
	text []byte
	args []any
}

// reserve preallocates capacity for a typical statement.
func (s *statement) reserve(writes []Write) {
	s.text, s.args = make([]byte, 0, 256+64*len(writes)), make([]any, 0, 4+9*len(writes))
}

func (s *statement) add(text string, args ...any) {
	s.text, s.args = append(s.text, text...), append(s.args, args...)
}

// byRow appends an expression that evaluates to value(w) for each write's row.
func (s *statement) byRow(writes []Write, value func(Write) any) {
	if len(writes) == 1 {
		s.add(`?`, value(writes[0]))
		return
	}
	s.add(`CASE id` + strings.Repeat(` WHEN ? THEN ?`, len(writes)) + ` END`)
	for _, w := range writes {
		s.args = append(s.args, w.row.id, value(w))
	}
}

func update(tx *store.Tx, writes []Write, fence statement) (s statement) {
	s.reserve(writes)
	s.add(`UPDATE ` + writes[0].row.table + tx.ByKey(writes[0].row.table) + ` SET rev = rev + 1, body = `)
	s.byRow(writes, func(w Write) any { return w.body })
	for i, c := range writes[0].columns {
		// Skip unchanged columns to avoid index maintenance.
		if slices.ContainsFunc(writes, func(w Write) bool { return w.columns[i] != w.row.stored.columns[i] }) {
			s.add(`, ` + c.name + ` = `)
			s.byRow(writes, func(w Write) any { return w.columns[i].value })
		}
	}
	s.whereUnchanged(writes, fence)
	return s
}

func remove(_ *store.Tx, writes []Write, fence statement) (s statement) {
	s.add(`DELETE FROM ` + writes[0].row.table)
	s.whereUnchanged(writes, fence)
	return s
}

// whereUnchanged selects the rows of writes that still have the rev at which they were read.
func (s *statement) whereUnchanged(writes []Write, fence statement) {
	s.add(` WHERE id IN (` + store.Placeholders(len(writes)) + `) AND rev = `)
	for _, w := range writes {
		s.args = append(s.args, w.row.id)
	}
	s.byRow(writes, func(w Write) any { return w.row.rev })
	s.add(` AND `+string(fence.text), fence.args...)
}

// insert uses the fence as the first row's rev. It evaluates to 1, or to NULL, which fails the statement.
func insert(_ *store.Tx, writes []Write, fence statement) (s statement) {
	s.reserve(writes)
	s.add(`INSERT INTO ` + writes[0].row.table + ` (rev, id, body`)
	for _, c := range writes[0].columns {
		s.add(`, ` + c.name)
	}
	s.add(`) VALUES (`+string(fence.text), fence.args...)
	for i, w := range writes {
		if i > 0 {
			s.add(`, (1`)
		}
		s.add(`, ?, ?`, w.row.id, w.body)
		for _, c := range w.columns {
			s.add(`, ?`, c.value)
		}
		s.add(`)`)
	}
	return s
}
