package workspacedb

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/paddock-dev/paddock/internal/store"
)

// source is a column of a table.
type source struct{ table, column string }

func (s source) compare(o source) int {
	return cmp.Or(strings.Compare(s.table, o.table), strings.Compare(s.column, o.column))
}

// lookup asks for one column of one row, and takes the answer.
type lookup struct {
	source
	id   string
	lock bool // for Together: it is found only if its lock is free

	rev   int64
	value []byte // shared by lookups of the same row
}

func (l *lookup) found() bool { return l.rev != 0 }

// fetchAtOnce is the most lookups of one round trip.
const fetchAtOnce = 256

// fetch answers lookups. locking ends the query, and needs them to have one source.
func fetch(ctx context.Context, tx *store.Tx, lookups []*lookup, locking string) error {
	for some := range slices.Chunk(lookups, fetchAtOnce) {
		ids, byID := map[source][]any{}, make(map[string][]*lookup, len(some))
		for _, l := range some {
			ids[l.source], byID[l.id] = append(ids[l.source], l.id), append(byID[l.id], l)
		}
		sources := slices.SortedFunc(maps.Keys(ids), source.compare)
		var selects []string
		var args []any
		for i, s := range sources {
			in, more := store.In(ids[s])
			selects = append(selects, `SELECT `+strconv.Itoa(i)+`, id, rev, `+s.column+` FROM `+s.table+tx.ByKey()+` WHERE id`+in)
			args = append(args, more...)
		}
		_, err := store.Collect(ctx, tx, func(s store.Scanner) (i int64, err error) {
			var got lookup
			err = s.Scan(&i, &got.id, &got.rev, &got.value)
			for _, l := range byID[got.id] {
				if l.source == sources[i] {
					l.rev, l.value = got.rev, got.value
				}
			}
			return i, err
		}, strings.Join(selects, ` UNION ALL `)+locking, args...)
		if err != nil {
			return err
		}
	}
	return nil
}
