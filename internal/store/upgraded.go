package store

import "context"

// UpgradedFrom reports whether the database was once in the given released format.
func (s *Store) UpgradedFrom(ctx context.Context, format int) (upgraded bool, err error) {
	err = s.View(ctx, func(tx *Tx) (err error) {
		upgraded, err = tx.Row(ctx, `SELECT format FROM upgraded_from WHERE format = ?`, []any{format}, new(int))
		return err
	})
	return upgraded, err
}
