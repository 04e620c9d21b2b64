package keyring

import (
	"slices"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
)

// State is a Ring as of one transaction.
type State struct {
	Pinned    string    // the ID that the database records; empty before the first use
	RotatedAt time.Time // when the database got that key's history; zero if it has none

	Current    *Root // encrypts new data; nil if this process lacks it
	Configured *Root // workspace_api.encryption_key
	Own        *Root // what this process uses unless the database names a key

	Known      []*Root
	Histories  map[*Root][]*Root // the roots that each one replaced, the original last
	Unrecorded []*Root           // whose histories the database lacks
}

// Err returns fault.EncryptionKeyMismatch if the process lacks the current key.
func (s State) Err() error {
	switch {
	case s.Current != nil:
		return nil
	case s.Configured == nil:
		return fault.New(fault.EncryptionKeyMismatch, "this process has no encryption key")
	}
	return fault.New(fault.EncryptionKeyMismatch, "this process's encryption key has ID %s, but the stored data needs key %s", s.Configured.ID, s.Pinned)
}

// Rotated reports whether a rotation led to the current key. Every process then had that key.
func (s State) Rotated() bool { return !s.RotatedAt.IsZero() }

// Successor returns the newest root that has replaced old, or nil.
func (s State) Successor(old *Root) (newest *Root) {
	for _, root := range s.Known {
		history := s.Histories[root]
		if slices.Contains(history, old) && !slices.Contains(s.Histories[old], root) && len(history) > len(s.Histories[newest]) {
			newest = root
		}
	}
	return newest
}

// Roots returns every known root, the current one first and the installation's original last, even if
// that lists one twice. Err must be nil.
func (s State) Roots() []*Root {
	original := s.Current
	if history := s.Histories[s.Current]; len(history) > 0 {
		original = history[len(history)-1]
	}
	others := slices.DeleteFunc(slices.Clone(s.Known), func(k *Root) bool { return k == s.Current || k == original })
	return slices.Compact(slices.Concat([]*Root{s.Current}, others, []*Root{original}))
}
