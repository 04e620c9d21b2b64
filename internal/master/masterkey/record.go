package masterkey

import (
	"cmp"
	"context"

	"github.com/paddock-dev/paddock/internal/keyring"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/durabledb"
	"github.com/paddock-dev/paddock/internal/store/secretdb"
)

// Use returns a state whose current key this master has and the database records.
func (k *Keys) Use(ctx context.Context) (keyring.State, error) {
	s, err := k.sync(ctx, true)
	if err == nil && s.Current == nil && k.recallBriefly(ctx) {
		s, err = k.sync(ctx, true)
	}
	return s, cmp.Or(err, s.Err())
}

// forCopies is Use, except on a database without copies. A master then only reads what it finds in the
// store, and must not record a key that may be the wrong one.
func (k *Keys) forCopies(ctx context.Context) (keyring.State, error) {
	s, err := k.sync(ctx, false)
	if err = cmp.Or(err, s.Err()); err != nil || s.Pinned != "" {
		return s, err
	}
	if needed, err := store.Read(ctx, k.DB, func(tx *store.Tx) (bool, error) { return durabledb.NeedsKey(ctx, tx) }); !needed {
		return s, err
	}
	return k.Use(ctx)
}

// Load returns the state, also if the key is wrong. It does not count as a use, so a master that merely
// starts on an empty database does not choose the key.
func (k *Keys) Load(ctx context.Context) (keyring.State, error) {
	k.recallBriefly(ctx)
	s, err := k.sync(ctx, false)
	if err == nil && s.Current == nil {
		k.recalled.Clear() // the store may still be being restored
	}
	return s, err
}

// sync reads the state, and first writes what the database lacks after a restore or before the first use.
func (k *Keys) sync(ctx context.Context, use bool) (s keyring.State, _ error) {
	var pin bool
	var orphans int
	read := func(tx *store.Tx) (err error) {
		s, err = k.Ring.Read(ctx, tx)
		pin, orphans = s.Current != nil && s.Current.ID != s.Pinned && (use || s.Pinned != ""), 0
		if err == nil && s.Pinned == "" { // version 0.3.0 documented emptying master_key after a key's loss
			orphans, err = durabledb.CountEncrypted(ctx, tx)
		}
		return err
	}
	if err := k.DB.View(ctx, read); err != nil || s.Current == nil || !pin && orphans+len(s.Unrecorded) == 0 {
		return s, err
	}
	err := k.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		err := read(tx)
		if err == nil && pin {
			err = secretdb.PinKey(ctx, tx, s.Pinned, s.Current.ID)
		}
		if err == nil && orphans > 0 {
			err = durabledb.MarkKeyLost(ctx, tx)
		}
		if err != nil {
			return err
		}
		for _, root := range s.Unrecorded {
			if err := secretdb.PutHistory(ctx, tx, root.ID, root.SealHistory(s.Histories[root])); err != nil {
				return err
			}
		}
		return read(tx)
	})
	return s, err
}
