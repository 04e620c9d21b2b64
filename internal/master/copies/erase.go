package copies

import (
	"context"
	"errors"
	"log/slog"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/durabledb"
	"github.com/paddock-dev/paddock/internal/store/installdb"
)

// Erase is called after a user's delete has been committed. It frees the quota of the object's copies, and writes a
// tombstone to the store, so that no restored database adopts them. Package stategc finishes whatever fails here.
func (svc *Service) Erase(ctx context.Context, id string) {
	if err := svc.erase(ctx, id); err != nil {
		svc.Log.WarnContext(ctx, "failed to record a delete in the object store; will retry",
			slog.String("id", id), slog.String("error", err.Error()))
	}
}

func (svc *Service) erase(ctx context.Context, id string) error {
	ctx, cancel := svc.Tasks.Detach(ctx, briefTimeout)
	defer cancel()
	var stored bool
	needed, err := store.ReadShared(ctx, svc.DB, func(tx *store.Tx) (_ bool, err error) {
		if stored, err = durabledb.HasCopies(ctx, tx, id); stored || err != nil || id == "" {
			return stored, err
		}
		return mayLackCopies(ctx, tx)
	})
	if !needed || err != nil {
		return err
	}
	err = svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		if !stored { // No row knows a copy, so this one only asks for the tombstone.
			if _, err := durabledb.ClaimUnknown(ctx, tx, durabledb.Manifest{Name: id, Status: durabledb.Erased, Object: id}); err != nil {
				return err
			}
		}
		return durabledb.Erase(ctx, tx, id)
	})
	if err != nil {
		return err
	}
	return svc.PutTombstone(ctx, id)
}

// mayLackCopies reports whether the database is rewound, so that the store may have copies without a row.
func mayLackCopies(ctx context.Context, tx *store.Tx) (bool, error) {
	if err := installdb.CheckDelete(ctx, tx, ""); !errors.Is(err, fault.DeletionSuspended) {
		return false, err
	}
	pinned, err := durabledb.PinnedStore(ctx, tx)
	return pinned != "", err
}

// PutTombstone records an object's deletion in the store, and then lets the Collector remove its copies.
func (svc *Service) PutTombstone(ctx context.Context, id string) error {
	s, err := svc.OpenStore(ctx)
	if err != nil {
		return err
	}
	if err := svc.checkWritable(ctx); err != nil {
		return err
	}
	if err := s.PutTombstone(ctx, id); err != nil {
		return err
	}
	if err := s.Advance(ctx); err != nil {
		svc.advanced.Store(false) // The mark is advanced later, because a full store must still be able to free space.
	}
	return svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error { return durabledb.RetireErased(ctx, tx, id) })
}
