package templatedb

import (
	"context"
	"database/sql"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

const (
	// MaxLogLines limits the lines of a job's log. One further line reports the truncation.
	MaxLogLines = 5000
	// MaxLogLine limits the bytes of a line.
	MaxLogLine = 2048
)

// LogLine is one line of a job's log.
type LogLine struct {
	Seq    int64
	At     time.Time
	Source string // the role that wrote it
	Line   string
}

// AddLog appends lines to a job's log. If another transaction takes the same sequence number, it returns
// fault.VersionConflict and the caller must retry.
func AddLog(ctx context.Context, tx *store.Tx, id template.JobID, lines ...LogLine) error {
	if len(lines) == 0 {
		return nil
	}
	var first, last sql.NullInt64
	if _, err := tx.Row(ctx, `SELECT (SELECT MIN(seq) FROM job_log WHERE job_id = ?), (SELECT MAX(seq) FROM job_log WHERE job_id = ?)`, []any{string(id), string(id)}, &first, &last); err != nil {
		return err
	}
	// Pruned lines do not count.
	maxSeq := max(first.Int64-1, 0) + MaxLogLines
	for _, l := range lines {
		last.Int64++
		if last.Int64 > maxSeq+1 {
			return nil
		}
		if last.Int64 == maxSeq+1 {
			l.Line = "log truncated: the line limit was reached"
		}
		err := tx.Insert(ctx, fault.VersionConflict, `INSERT INTO job_log (job_id, seq, at_us, source, line) VALUES (?, ?, ?, ?, ?)`,
			string(id), last.Int64, l.At.UnixMicro(), l.Source, []byte(fault.Clip(l.Line, MaxLogLine)))
		if err != nil {
			return err
		}
	}
	return nil
}

// PruneLog deletes up to limit lines from between since and before, because a job can last as long as its
// template. It keeps the last line of each existing job, from which sequence numbers continue.
func PruneLog(ctx context.Context, tx *store.Tx, since, before time.Time, limit int) (int, error) {
	type line struct {
		job template.JobID
		seq int64
	}
	old, err := store.Collect(ctx, tx, func(r store.Scanner) (l line, err error) { return l, r.Scan(&l.job, &l.seq) },
		`SELECT job_id, seq FROM job_log WHERE at_us >= ? AND at_us < ?
			AND NOT (seq = (SELECT MAX(l.seq) FROM job_log l WHERE l.job_id = job_log.job_id) AND EXISTS (SELECT 1 FROM job j WHERE j.id = job_log.job_id)) ORDER BY at_us, job_id, seq LIMIT ?`, since.UnixMicro(), before.UnixMicro(), limitOf(limit))
	for _, l := range old {
		if err == nil {
			_, err = tx.Exec(ctx, `DELETE FROM job_log WHERE job_id = ? AND seq = ?`, string(l.job), l.seq)
		}
	}
	return len(old), err
}

// JobLog returns up to limit lines of a job's log with sequence numbers greater than after.
func JobLog(ctx context.Context, tx *store.Tx, id template.JobID, after int64, limit int) ([]LogLine, error) {
	return store.Collect(ctx, tx, func(r store.Scanner) (l LogLine, err error) {
		var at int64
		err = r.Scan(&l.Seq, &at, &l.Source, &l.Line)
		l.At = time.UnixMicro(at)
		return l, err
	}, `SELECT seq, at_us, source, line FROM job_log WHERE job_id = ? AND seq > ? ORDER BY seq LIMIT ?`, string(id), after, limitOf(limit))
}
