package storetest

import (
	"context"
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"

	"modernc.org/sqlite"

	"github.com/paddock-dev/paddock/internal/store"
)

// Meter tells how much of a database some work reads, and gives details for a failure.
type Meter func(work func()) (read int64, details string)

// MeterMariaDB counts the rows that statements examine. The test must own the server, and connect afterward.
func MeterMariaDB(t *testing.T, dsn string) Meter {
	s := open(t, dsn)
	exec := func(statement string) {
		update(t, s, func(ctx context.Context, tx *store.Tx) error {
			_, err := tx.Exec(ctx, statement)
			return err
		})
	}
	// Entries that an index condition rejects would not count.
	exec(`SET GLOBAL log_output = 'TABLE', slow_query_log = 1, long_query_time = 0, min_examined_row_limit = 1, optimizer_switch = 'index_condition_pushdown=off'`)
	// The server updates its statistics in the background, some seconds after a table has grown. Until then
	// it may take a table that the test has just filled for an empty one, and scan it in place of an index.
	analyze := sync.OnceFunc(func() {
		var tables []string
		view(t, s, func(ctx context.Context, tx *store.Tx) (err error) {
			tables, err = store.Collect(ctx, tx, store.ScanValue[string], `SELECT table_name FROM information_schema.tables WHERE table_schema = DATABASE()`)
			return err
		})
		exec("ANALYZE TABLE `" + strings.Join(tables, "`, `") + "`")
	})
	return func(work func()) (read int64, details string) {
		analyze()
		exec(`TRUNCATE mysql.slow_log`)
		work()
		err := s.View(t.Context(), func(tx *store.Tx) error {
			top, err := store.Collect(t.Context(), tx, func(r store.Scanner) (line string, err error) {
				var rows int64
				err = r.Scan(&rows, &line)
				read += rows
				return fmt.Sprint(rows, " rows: ", line), err
			}, `SELECT SUM(rows_examined), MAX(RIGHT(sql_text, 400)) FROM mysql.slow_log GROUP BY REGEXP_REPLACE(sql_text, '[0-9]+|''[^'']*''', '') ORDER BY 1 DESC`)
			details = strings.Join(top[:min(len(top), 4)], "\n")
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
		return read, details
	}
}

// MeterSQLite counts the pages that the whole process reads, so no other test may run meanwhile. It takes the cache
// from the connections that the process opens afterward.
func MeterSQLite(t *testing.T) Meter {
	sqlite.RegisterConnectionHook(func(c sqlite.ExecQuerierContext, _ string) error {
		_, err := c.ExecContext(context.Background(), "PRAGMA cache_size = 0", nil)
		return err
	})
	pages := func() (n int64) {
		text, err := os.ReadFile("/proc/self/io")
		if err == nil {
			_, err = fmt.Sscanf(string(text), "rchar: %d", &n)
		}
		if err != nil {
			t.Fatal(err)
		}
		return n / 4096
	}
	return func(work func()) (int64, string) {
		before := pages()
		work()
		return pages() - before, ""
	}
}
