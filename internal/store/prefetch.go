package store

import "context"

// wanted is the context key of WillRead.
type wanted[K comparable] struct{}

// WillRead returns the context for a shared call that will pass key to Prefetch. A context has one key of each type.
func WillRead[K comparable](ctx context.Context, key K) context.Context {
	return context.WithValue(ctx, wanted[K]{}, key)
}

// prefetchKey identifies the rows that a group has read for all of its calls.
type prefetchKey string

type prefetched[K comparable, V any] struct {
	rows   map[K]V
	unused map[K]bool // includes the keys that have no row
}

// Prefetch returns the row of a key. read returns those of several keys that exist, and name identifies it.
//
// In a group, one call of read serves all keys of WillRead, and pending rows are not sent first. Each result is used
// once, so a later Prefetch of the same key sees the writes that followed the first.
func Prefetch[K comparable, V any](tx *Tx, name string, key K, read func(keys []K) (map[K]V, error)) (row V, found bool, err error) {
	if tx.group != nil && tx.group.caller.Value(wanted[K]{}) == any(key) {
		p, err := Memoize(tx, prefetchKey(name), func() (p prefetched[K, V], err error) {
			var keys []K
			p.unused = map[K]bool{}
			for _, k := range GroupValues[K](tx, wanted[K]{}) {
				if !p.unused[k] {
					keys, p.unused[k] = append(keys, k), true
				}
			}
			p.rows, err = read(keys)
			return p, err
		})
		if err != nil {
			return row, false, err
		}
		if p.unused[key] {
			delete(p.unused, key)
			row, found = p.rows[key]
			return row, found, nil
		}
	}
	rows, err := read([]K{key})
	row, found = rows[key]
	return row, found && err == nil, err
}

// CollectByKey is Collect for the function that Prefetch takes. key returns a row's key.
func CollectByKey[K comparable, V any](ctx context.Context, tx *Tx, scan func(Scanner) (V, error), key func(V) K, query string, args ...any) (map[K]V, error) {
	list, err := Collect(ctx, tx, scan, query, args...)
	rows := make(map[K]V, len(list))
	for _, row := range list {
		rows[key(row)] = row
	}
	return rows, err
}
