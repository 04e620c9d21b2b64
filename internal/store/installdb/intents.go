package installdb

import (
	"context"
	"database/sql"
	"time"

	"github.com/paddock-dev/paddock/internal/store"
)

// LacksHistory reports whether there has been a recovery, and no discard since.
func (i Installation) LacksHistory() bool { return i.DiscardBefore.Before(i.RecoveredAt) }

// VoidUntil returns the time up to which an intent to delete may be that of a backup, and overtaken by a
// history that the database lacks. It is the start of 1970 once an operator has discarded that history.
func (i Installation) VoidUntil() time.Time {
	if i.LacksHistory() {
		return i.RecoveredAt
	}
	return time.UnixMicro(0)
}

// Voids reports whether an intent from the given time must not be executed.
func (i Installation) Voids(recorded time.Time) bool { return !recorded.After(i.VoidUntil()) }

// Cutoff returns the time before which a retention period must have begun to be over. A recovery restarts
// every period.
func (i Installation) Cutoff(now time.Time, retention time.Duration) time.Time {
	if cutoff := now.Add(-retention); !i.Voids(cutoff) {
		return cutoff
	}
	return time.UnixMicro(0)
}

// LastCompared returns when a location whose name begins with prefix was last compared, or the zero time.
func LastCompared(ctx context.Context, tx *store.Tx, prefix string) (time.Time, error) {
	var at sql.NullInt64
	_, err := tx.Row(ctx, `SELECT MAX(compared_us) FROM installation_location WHERE name BETWEEN ? AND ?`, []any{[]byte(prefix), []byte(prefix + "\xff")}, &at)
	if err != nil || !at.Valid {
		return time.Time{}, err
	}
	return time.UnixMicro(at.Int64), nil
}
