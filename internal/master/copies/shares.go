package copies

import (
	"context"
	"errors"

	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/master/transfer"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/durabledb"
	"github.com/paddock-dev/paddock/internal/store/installdb"
)

// FormatOf returns a function that says which format new copies may have. That depends on the upgrades that have been
// finalized.
func FormatOf(db *masterdb.DB) func(context.Context) (transfer.Format, error) {
	return func(ctx context.Context) (transfer.Format, error) {
		return store.Read(ctx, db, func(tx *store.Tx) (transfer.Format, error) { return formatIn(ctx, tx) })
	}
}

func formatIn(ctx context.Context, tx *store.Tx) (transfer.Format, error) {
	switch i, err := installdb.Get(ctx, tx); {
	case i.Format < installdb.Format4:
		return transfer.Loose, err
	case i.FinalizedStep < installdb.StepSharedCopies:
		return transfer.Packed, err
	default:
		return transfer.Areas, err
	}
}

// measureShare finds out how many bytes a copy shares with the copies that it is based on. It returns the zero Share if
// the installation's format still counts every copy in full.
func (svc *Service) measureShare(ctx context.Context, s durabledb.Share) (_ durabledb.Share, err error) {
	var format transfer.Format
	err = svc.DB.View(ctx, func(tx *store.Tx) (err error) {
		if format, err = formatIn(ctx, tx); err == nil {
			s.Bases, err = durabledb.BasesOf(ctx, tx, s)
		}
		return err
	})
	if err != nil || format < transfer.Areas {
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
		if format, err := formatIn(ctx, tx); format < transfer.Areas {
			return nil, err
		}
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
