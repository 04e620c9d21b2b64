package workspacedb

import (
	"cmp"
	"context"
	"database/sql"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/paddock-dev/paddock/internal/store"
)

// source is a column of a table.
type source struct {
	table  anyTable
	column string
}

func (s source) compare(o source) int {
	return cmp.Or(strings.Compare(s.table.String(), o.table.String()), strings.Compare(s.column, o.column))
}

// lookup is a request for one column of one row, and its result.
type lookup struct {
	source
	id   string
	lock bool // in RunGroup, lock the row; a row locked elsewhere is not found

	rev   int64
	value []byte // shared with other lookups, and with the Cache
}

func (l *lookup) found() bool { return l.rev != 0 }

// fetchBatchSize is the maximum number of lookups per round trip.
const fetchBatchSize = 256

// fetch executes lookups. locking is appended to the query; if it is set, all lookups must have the same
// source.
func fetch(ctx context.Context, tx *store.Tx, cache *Cache, lookups []*lookup, locking string) error {
	for batch := range slices.Chunk(lookups, fetchBatchSize) {
		ids, byID := map[source][]any{}, make(map[string][]*lookup, len(batch))
		for _, l := range batch {
			ids[l.source], byID[l.id] = append(ids[l.source], l.id), append(byID[l.id], l)
		}
		sources := slices.SortedFunc(maps.Keys(ids), source.compare)
		var selects []string
		var args []any
		for i, s := range sources {
			in, more := store.In(ids[s])
			selects = append(selects, `SELECT `+strconv.Itoa(i)+`, id, rev, `+s.column+` FROM `+s.table.String()+tx.ByKey(s.table.String())+` WHERE id`+in)
			args = append(args, more...)
		}
		var i, rev int64
		var id, value sql.RawBytes // valid only until the next row
		into := []any{&i, &id, &rev, &value}
		_, err := store.Collect(ctx, tx, func(s store.Scanner) (none struct{}, err error) {
			if err = s.Scan(into...); err != nil {
				return none, err
			}
			for _, l := range byID[string(id)] {
				if l.source == sources[i] {
					l.rev, l.value = rev, cache.intern(key{l.table.String(), l.id}, value)
				}
			}
			return none, nil
		}, strings.Join(selects, ` UNION ALL `)+locking, args...)
		if err != nil {
			return err
		}
	}
	return nil
}
