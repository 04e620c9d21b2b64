package store

import (
	"context"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
)

// Viewer is a Store, or a type that embeds one.
type Viewer interface {
	View(ctx context.Context, fn func(tx *Tx) error) error
}

// Read returns the result of fn, run in a read-only transaction.
func Read[T any](ctx context.Context, db Viewer, fn func(tx *Tx) (T, error)) (result T, err error) {
	err = db.View(ctx, func(tx *Tx) (err error) {
		result, err = fn(tx)
		return err
	})
	return result, err
}

// ReadShared is Read with ViewShared.
func ReadShared[T any](ctx context.Context, db interface {
	ViewShared(ctx context.Context, fn func(tx *Tx) error) error
}, fn func(tx *Tx) (T, error),
) (result T, err error) {
	err = db.ViewShared(ctx, func(tx *Tx) (err error) {
		result, err = fn(tx)
		return err
	})
	return result, err
}

// ExecVersioned runs a statement that is conditional on a row's version. It returns fault.VersionConflict
// if no row matches.
func (tx *Tx) ExecVersioned(ctx context.Context, query string, args ...any) error {
	n, err := tx.Exec(ctx, query, args...)
	if err == nil && n == 0 {
		return fault.VersionConflict
	}
	return err
}

// DeleteByID deletes rows by their integer primary key id, without waiting for locks on other rows. It returns
// ErrLostRace if one is missing.
func (tx *Tx) DeleteByID(ctx context.Context, table string, ids []any) error {
	in, args := In(ids)
	query := "DELETE FROM " + table + " WHERE id" + in
	if !tx.d.singleWriter { // for a list, MariaDB scans a small table despite any hint
		wanted := "(SELECT CAST(? AS SIGNED) AS id" + strings.Repeat(" UNION SELECT CAST(? AS SIGNED)", len(args)-1) + ") wanted"
		query = "DELETE t FROM " + wanted + " STRAIGHT_JOIN " + table + " t" + tx.ByKey(table) + " ON t.id = wanted.id"
	}
	return tx.ExecAll(ctx, len(ids), query, args...)
}

// DeleteKeys deletes the rows, if any, whose primary key begins with a column that has one of the given ASCII texts.
// Like DeleteByID, it does not wait for locks on other rows.
func (tx *Tx) DeleteKeys(ctx context.Context, table, column string, keys []string) error {
	for batch := range slices.Chunk(keys, 4*batchRows) {
		in, args := In(Strings(batch))
		query := "DELETE FROM " + table + " WHERE " + column + in
		if !tx.d.singleWriter && len(batch) > 1 {
			const key = "SELECT CONVERT(? USING ascii) COLLATE ascii_bin AS id"
			wanted := "(" + key + strings.Repeat(" UNION ALL "+key, len(batch)-1) + ") wanted"
			query, args = "DELETE t FROM "+wanted+" STRAIGHT_JOIN "+table+" t"+tx.ByKey(table)+" ON t."+column+" = wanted.id", args[:len(batch)]
		}
		if _, err := tx.Exec(ctx, query, args...); err != nil {
			return err
		}
	}
	return nil
}

// DeleteLast is DeleteKeys for one key, with ForKey.
func (tx *Tx) DeleteLast(ctx context.Context, table, column, key string) error {
	return tx.ForKey("delete from "+table, key, func(keys []string) error { return tx.DeleteKeys(ctx, table, column, keys) })
}

// ScanValue scans a row of one column.
func ScanValue[T any](r Scanner) (v T, err error) {
	err = r.Scan(&v)
	return v, err
}

// Strings returns values as the arguments of a statement, for columns of text.
func Strings[S ~string](values []S) []any {
	args := make([]any, len(values))
	for i, v := range values {
		args[i] = string(v)
	}
	return args
}

// Bytes is Strings for columns of bytes.
func Bytes[S ~string](values []S) []any {
	args := make([]any, len(values))
	for i, v := range values {
		args[i] = []byte(v)
	}
	return args
}

// NotNull returns b, or an empty value for nil, which would be stored as NULL.
func NotNull(b []byte) []byte {
	if b == nil {
		return []byte{}
	}
	return b
}
