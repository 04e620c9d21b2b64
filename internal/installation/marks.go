package installation

import (
	"context"
	"encoding/json"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/paddock-dev/paddock/internal/platform/blob"
	"github.com/paddock-dev/paddock/internal/platform/periodic"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/installdb"
)

// Peek returns the mark of a store, or the zero Mark, and whether it is another installation's. It records
// nothing.
func Peek(ctx context.Context, db *store.Store, s blob.Owned) (m installdb.Mark, foreign bool, _ error) {
	note, err := s.Owner(ctx)
	if err != nil || note == nil {
		return m, false, err
	}
	own, err := Get(ctx, db)
	damaged := json.Unmarshal(note, &m) != nil
	return m, damaged || m.Installation != own.ID, err
}

// Get reads the installation.
func Get(ctx context.Context, db *store.Store) (installdb.Installation, error) {
	return store.Read(ctx, db, func(tx *store.Tx) (installdb.Installation, error) { return installdb.Get(ctx, tx) })
}

// advanceInterval bounds the rewind that a store misses while the database changes and the store does not.
const advanceInterval = 10 * time.Minute

// Writer is the Guard of a role that writes many small objects. It advances the counter in the background,
// at most once a second, because some object stores allow no more writes to one key.
type Writer struct {
	Guard
	compared, written atomic.Bool
}

// BeforeWrite ensures that the store was compared once, because the write could make an unmarked store of
// another installation look familiar.
func (w *Writer) BeforeWrite(ctx context.Context) error {
	if w.compared.Load() {
		return nil
	}
	_, err := w.Check(ctx)
	w.compared.Store(err == nil)
	return err
}

// AfterWrite notes that the database has recorded a write.
func (w *Writer) AfterWrite() { w.written.Store(true) }

// Run advances the counter until ctx is done: at once, after writes and periodically.
func (w *Writer) Run(ctx context.Context) {
	var due time.Time
	advance := func(ctx context.Context) {
		if !w.written.Swap(false) && time.Now().Before(due) {
			return
		}
		due = time.Now().Add(advanceInterval)
		if err := w.Advance(ctx); err != nil && ctx.Err() == nil {
			w.Log.WarnContext(ctx, "failed to update the store's mark; will retry", slog.String("error", err.Error()))
			due = time.Now().Add(time.Minute)
		}
	}
	advance(ctx)
	periodic.Run(ctx, time.Second, advance)
}
