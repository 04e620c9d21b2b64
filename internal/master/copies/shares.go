package copies

import (
	"context"
	"errors"

	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/durabledb"
)

// measureShare finds out how many bytes a copy shares with the copies that it is based on.
func (svc *Service) measureShare(ctx context.Context, s durabledb.Share) (_ durabledb.Share, err error) {
	s.Bases, err = store.Read(ctx, svc.DB, func(tx *store.Tx) ([]string, error) { return durabledb.BasesOf(ctx, tx, s) })
	if err != nil {
		return durabledb.Share{}, err
	}
	if s.Bytes, err = svc.Transfer.Shared(ctx, s.Tenant, s.Manifest, s.Bases); IsDamage(err) {
		err = nil // A damaged copy shares nothing, and the integrity checks report it.
	}
	return s, err
}

// Recount measures again what a page of copies share with others, because a copy that they were based on has gone. It
// returns where the next page begins, or "" after the last page.
func (svc *Service) Recount(ctx context.Context, after string) (next string, _ error) {
	page, err := store.Read(ctx, svc.DB, func(tx *store.Tx) ([]durabledb.Share, error) {
		return durabledb.ToRecount(ctx, tx, after, PageSize)
	})
	if len(page) == PageSize {
		next = page[PageSize-1].ID
	}
	for _, s := range page {
		s, failed := svc.measureShare(ctx, s)
		if failed == nil {
			failed = svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
				_, err := durabledb.SetShare(ctx, tx, s)
				return err
			})
		}
		if failed != nil {
			return next, errors.Join(err, failed)
		}
	}
	return next, err
}
