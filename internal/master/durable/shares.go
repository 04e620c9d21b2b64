package durable

import (
	"context"
	"errors"

	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/master/transfer"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/durabledb"
	"github.com/paddock-dev/paddock/internal/store/installdb"
)

// FormatOf returns the transfer.Config.Format of a database.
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

// measureShare compares a copy with its bases. It returns the zero Share while copies count in full.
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
	if s.Bytes, err = svc.Transfer.Shared(ctx, s.Tenant, s.Manifest, s.Bases); isDamage(err) {
		err = nil // it shares nothing, and the checks report it
	}
	return s, err
}

// recount updates what a page of copies share, after a base of each has gone.
func (gc *Collector) recount(ctx context.Context) error {
	svc := gc.Service
	page, err := store.Read(ctx, svc.DB, func(tx *store.Tx) ([]durabledb.Share, error) {
		if format, err := formatIn(ctx, tx); format < transfer.Areas {
			return nil, err
		}
		return durabledb.ToRecount(ctx, tx, gc.recounted, pageSize)
	})
	if gc.recounted = ""; len(page) == pageSize {
		gc.recounted = page[pageSize-1].ID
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
			return errors.Join(err, failed)
		}
	}
	return err
}
