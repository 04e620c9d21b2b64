package main

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/internal/store"
)

// history has the tables that a sandbox's life adds to.
var history = []string{"audit", "decision", "event_log", "sandbox", "sandbox_request", "submission", "usage_interval"}

// tableBytes returns the size of the leaf pages of each table of history, with its indexes.
func (c *cluster) tableBytes(ctx context.Context) map[string]int64 {
	bench.Check(c.DB.Update(ctx, func(tx *store.Tx) error {
		_, err := tx.Exec(ctx, "ANALYZE TABLE "+strings.Join(history, ", "))
		return err
	}))
	sizes := map[string]int64{}
	for _, table := range history {
		sizes[table] = c.number(ctx, `SELECT SUM(stat_value) * @@innodb_page_size FROM mysql.innodb_index_stats
			WHERE database_name = DATABASE() AND table_name = ? AND stat_name = 'n_leaf_pages'`, table)
	}
	return sizes
}

// added returns the bytes that each of n operations adds to the database.
func (c *cluster) added(ctx context.Context, name string, n int, operations func()) bench.Figure {
	before := c.tableBytes(ctx)
	operations()
	f, after := bench.Figure{Name: name, Unit: "B", N: n}, c.tableBytes(ctx)
	var parts []string
	for _, table := range slices.Sorted(maps.Keys(after)) {
		bytes := (after[table] - before[table]) / int64(n)
		f.Value, parts = f.Value+float64(bytes), append(parts, fmt.Sprint(table, " ", bytes))
	}
	f.Note = strings.Join(parts, ", ")
	return f
}
