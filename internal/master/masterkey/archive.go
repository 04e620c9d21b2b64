package masterkey

import (
	"context"
	"time"

	"github.com/paddock-dev/paddock/internal/keyring"
)

// archiveTimeout keeps an unreachable store from holding up work that can do without it.
const archiveTimeout = 5 * time.Second

// Archive keeps the history of each key beside the durable copies, where a restore of the database does
// not lose it. Each key has its own entry, so a master with a wrong key overwrites nothing.
type Archive interface {
	KeyHistory(ctx context.Context, keyID string) ([]byte, error)
	PutKeyHistory(ctx context.Context, keyID string, sealed []byte) error
}

// Recall reads the archived histories of the configured keys, unless it has done so before.
func (k *Keys) Recall(ctx context.Context) error {
	for _, root := range k.Ring.Configured() {
		if _, done := k.recalled.Load(root); !done {
			if _, err := k.fetch(ctx, root); err != nil {
				return err
			}
			k.recalled.Store(root, true)
		}
	}
	return nil
}

func (k *Keys) recallBriefly(ctx context.Context) (ok bool) {
	ctx, cancel := context.WithTimeout(ctx, archiveTimeout)
	defer cancel()
	return k.Recall(ctx) == nil
}

func (k *Keys) fetch(ctx context.Context, root *keyring.Root) (complete bool, _ error) {
	sealed, err := k.Archive.KeyHistory(ctx, root.ID)
	if err != nil {
		return false, err
	}
	return k.Ring.Learn(root, sealed)
}

// RepairArchive stores the current key's history again if it is missing or damaged.
func (k *Keys) RepairArchive(ctx context.Context, s keyring.State) error {
	history := s.Histories[s.Current]
	if len(history) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, archiveTimeout)
	defer cancel()
	if complete, err := k.fetch(ctx, s.Current); complete || err != nil {
		return err
	}
	return k.Archive.PutKeyHistory(ctx, s.Current.ID, s.Current.SealHistory(history))
}

// replacedSuffix names the entry of an Archive that holds the ID of a key's successor.
const replacedSuffix = "-replaced"

// MarkReplaced lets ReplacedBy recognize a key that was restored together with its database.
func (k *Keys) MarkReplaced(ctx context.Context, old, next *keyring.Root) error {
	return k.Archive.PutKeyHistory(ctx, old.ID+replacedSuffix, []byte(next.ID))
}

// ReplacedBy returns the ID of the key that replaced the current one, if this master lacks that key.
func (k *Keys) ReplacedBy(ctx context.Context, s keyring.State) string {
	if s.Current == nil || s.Successor(s.Current) != nil {
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, archiveTimeout)
	defer cancel()
	id, _ := k.Archive.KeyHistory(ctx, s.Current.ID+replacedSuffix) // the next scan tries again
	if len(id) != len(s.Current.ID) || string(id) == s.Configured.ID {
		return ""
	}
	return string(id)
}
