package store

import "context"

// UpgradedFrom reports whether the database was once in the given released format.
func (s *Store) UpgradedFrom(ctx context.Context, format int) (bool, error) {
	return Read(ctx, s, func(tx *Tx) (bool, error) {
		return tx.Row(ctx, `SELECT format FROM upgraded_from WHERE format = ?`, []any{format}, new(int))
	})
}
