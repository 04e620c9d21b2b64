package store

import (
	"sync"
	"time"
)

const (
	// maxCached bounds the entries of a cache, which would otherwise keep those of removed hosts and tenants.
	maxCached = 20_000

	// Recent keeps the result of at least minCostlyRows for keepPerRow each, and for at least minKeep.
	minCostlyRows = 500
	keepPerRow    = 100 * time.Microsecond
	minKeep       = time.Second
)

// cache holds results of reads for the later transactions of one Store.
type cache struct {
	mu      sync.Mutex
	entries map[any]cached
}

type cached struct {
	value   any
	version string
	until   time.Time
}

func (c *cache) get(key any) cached {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.entries[key]
}

func (c *cache) put(key any, e cached) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.entries == nil || len(c.entries) >= maxCached {
		c.entries = map[any]cached{}
	}
	c.entries[key] = e
}

// Cached returns what read last returned for key in any transaction, if that had the wanted version, and otherwise
// calls read. Callers share the result, and must not modify it.
func Cached[K comparable, V any](tx *Tx, key K, wanted string, read func() (v V, version string, err error)) (V, error) {
	if e := tx.cache.get(key); e.value != nil && e.version == wanted {
		return e.value.(V), nil // each type of key has one type of value
	}
	v, version, err := read()
	if err == nil {
		tx.cache.put(key, cached{value: v, version: version})
	}
	return v, err
}

// Recent is like Cached, for a summary that may be a little outdated. It reuses a result for a time that grows with
// the rows that it took, so that polling costs a constant share of the database. A cheap result is never reused.
func Recent[K comparable, V any](tx *Tx, key K, read func() (v V, rows int, err error)) (V, error) {
	if e := tx.cache.get(key); time.Now().Before(e.until) {
		return e.value.(V), nil // as in Cached
	}
	v, rows, err := read()
	if err == nil && rows >= minCostlyRows {
		tx.cache.put(key, cached{value: v, until: time.Now().Add(max(minKeep, time.Duration(rows)*keepPerRow))})
	}
	return v, err
}
