package copies

import (
	"context"
	"errors"
	"log/slog"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/installation"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/master/transfer"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/durabledb"
	"github.com/paddock-dev/paddock/internal/store/installdb"
)

// errOtherStore says that this master is configured with another store than the database names. Its text is the remedy,
// because it reaches logs and users only as the cause of other errors.
var errOtherStore = errors.New("all masters must share artifact_store.state_dir or the bucket; " +
	"if the store was lost or moved, run `paddock recover --take-over`")

// IsOtherStore reports whether err says that the database names another store than this master's.
func IsOtherStore(err error) bool { return errors.Is(err, errOtherStore) }

type anyStoreKey struct{}

// WithAnyStore makes SameStore accept every store, for the dry run of a change of stores.
func WithAnyStore(ctx context.Context) context.Context {
	return context.WithValue(ctx, anyStoreKey{}, true)
}

// SameStore returns a check that accepts only the first store that any master has used.
func SameStore(db *masterdb.DB) func(ctx context.Context, identity string) error {
	return func(ctx context.Context, identity string) error {
		if ctx.Value(anyStoreKey{}) != nil {
			return nil
		}
		pinned, err := pinnedStore(ctx, db)
		if err == nil && pinned != identity {
			err = db.UpdateWithRetry(ctx, func(tx *store.Tx) (err error) {
				if err := leaveForeignStore(ctx, tx, transfer.LocationOf(pinned)); err != nil {
					return err
				}
				pinned, err = durabledb.PinStore(ctx, tx, identity)
				return err
			})
		}
		if err != nil || pinned == identity {
			return err
		}
		return fault.Wrap(fault.StoreUnavailable, errOtherStore, "this master has the store %s, but durable copies are in %s",
			identity, pinned)
	}
}

// leaveForeignStore forgets a store that belongs to another installation, so that an operator who has configured it by
// mistake can choose another.
func leaveForeignStore(ctx context.Context, tx *store.Tx, name string) error {
	if l, err := installdb.GetLocation(ctx, tx, name); err != nil || l.Problem != installdb.Foreign {
		return err
	}
	if left, err := durabledb.LeaveStore(ctx, tx); !left || err != nil {
		return err
	}
	return installdb.Forget(ctx, tx, name)
}

func pinnedStore(ctx context.Context, db *masterdb.DB) (string, error) {
	return store.Read(ctx, db, func(tx *store.Tx) (string, error) { return durabledb.PinnedStore(ctx, tx) })
}

// StoreInUse reports whether this database or another has used the store. Until then nothing touches it, so
// an operator can still choose another.
func (svc *Service) StoreInUse(ctx context.Context) (bool, error) {
	if pinned, err := pinnedStore(ctx, svc.DB); err != nil || pinned != "" || !svc.Transfer.Exists() {
		return pinned != "", err
	}
	records, err := svc.Transfer.Records(ctx)
	if err != nil {
		return false, err
	}
	l, err := records.List(ctx)
	return len(l.Copies)+len(l.Tombstones) > 0, err
}

// GuardedStore is the store that the database names, with the guard that compares the two before anything is deleted.
type GuardedStore struct {
	transfer.Records
	*installation.Guard
}

// OpenStore returns the store of saved state. It fails if the database names another store.
func (svc *Service) OpenStore(ctx context.Context) (s GuardedStore, err error) {
	if s.Records, err = svc.Transfer.Records(ctx); err != nil {
		return s, err
	}
	identity, err := s.Identity(ctx)
	if err != nil {
		return s, err
	}
	svc.guard.CompareAndSwap(nil, &installation.Guard{DB: svc.DB.Store, Log: svc.Log, Store: s.Records, Recognize: svc.recognize})
	s.Guard = svc.guard.Load()
	return s, SameStore(svc.DB)(ctx, identity)
}

// recognize reports whether the store is empty, or has a copy that this database made.
func (svc *Service) recognize(ctx context.Context) (bool, error) {
	_, l, known, err := svc.list(ctx)
	for name := range l.Copies {
		if m, ok := known[name]; ok && m.Status != durabledb.Unknown {
			return true, err
		}
	}
	return len(l.Copies) == 0, err
}

// CompareStore compares the mark in the store with the database. If they disagree, it first gives every copy that the
// database lacks a row, so that nothing deletes it.
func (svc *Service) CompareStore(ctx context.Context) (installdb.Location, error) {
	s, err := svc.OpenStore(ctx)
	if err != nil {
		return installdb.Location{}, err
	}
	l, err := s.Check(ctx)
	if last := svc.surveyed.Load(); err == nil && l.Problem != "" && (last == nil || last.Seen != l.Seen || last.Counter != l.Counter) {
		err = svc.survey(ctx)
	}
	if err == nil {
		svc.surveyed.Store(&l)
	}
	return l, err
}

// checkWritable returns an error if the store belongs to another installation.
func (svc *Service) checkWritable(ctx context.Context) error {
	l, err := svc.CompareStore(ctx)
	if l.Problem == installdb.Foreign {
		return l.Err()
	}
	return err
}

// AdvanceStore raises the counter in the store's mark after a committed change. A database that is restored from an
// earlier backup is then recognized as older than the store.
func (svc *Service) AdvanceStore(ctx context.Context) {
	ctx, cancel := svc.Tasks.Detach(ctx, briefTimeout)
	defer cancel()
	s, err := svc.OpenStore(ctx)
	if err == nil {
		err = s.Advance(ctx)
	}
	svc.advanced.Store(err == nil)
	if err != nil {
		svc.Log.WarnContext(ctx, "failed to update the mark of the store of saved state; will retry", slog.String("error", err.Error()))
	}
}

// CheckStore returns an error unless the store of saved state responds at once.
func (svc *Service) CheckStore(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, briefTimeout)
	defer cancel()
	return svc.Transfer.Check(ctx)
}

// ProbeStore tries a write, because a store that can be read may still refuse writes.
func (svc *Service) ProbeStore(ctx context.Context) error {
	if err := svc.Transfer.Check(ctx); err != nil {
		return err
	}
	if err := svc.checkWritable(ctx); err != nil {
		return err
	}
	s, err := svc.OpenStore(ctx)
	if err != nil {
		return err
	}
	return s.CheckWrite(ctx)
}

// RefreshMark compares the store's mark with the database, if the store is in use. It then advances the mark if an
// earlier attempt to do so has failed.
func (svc *Service) RefreshMark(ctx context.Context) error {
	if err := svc.compareIfUsed(ctx); err != nil {
		return err
	}
	if svc.StoreCompared() && !svc.advanced.Load() {
		svc.AdvanceStore(ctx)
	}
	return nil
}

// StoreCompared reports whether this process has compared the store's mark with the database.
func (svc *Service) StoreCompared() bool { return svc.surveyed.Load() != nil }
