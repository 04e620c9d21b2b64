package keyring

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/datadir"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/secretdb"
)

// Ring holds every root that a process was given or has found in a history. It is safe for concurrent use.
type Ring struct {
	dir *datadir.Dir // nil unless the key is generated

	mu            sync.Mutex
	key, previous *Root // as configured; either may be nil
	known         []*Root
	histories     map[*Root][]*Root
}

// New returns the ring of a configuration.
func New(key, previous config.Secret) (*Ring, error) {
	r := &Ring{histories: map[*Root][]*Root{}}
	return r, r.configure(key, previous)
}

// Open is New, but without a key it generates one in dir, and follows later changes of that file.
func Open(c config.WorkspaceAPI, dir *datadir.Dir) (*Ring, error) {
	r, err := New(c.EncryptionKey, c.PreviousEncryptionKey)
	if err != nil || c.EncryptionKey != "" {
		return r, err
	}
	if _, err := dir.EncryptionKey(); err != nil {
		return nil, err
	}
	r.dir = dir
	return r, r.Reload()
}

// Generated reports whether the key is a file of the data directory.
func (r *Ring) Generated() bool { return r.dir != nil }

// Reload reads a generated key again. After an error, the ring is unchanged.
func (r *Ring) Reload() error {
	if r.dir == nil {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	key, previous, err := r.dir.EncryptionKeys()
	if err != nil || key == "" {
		return cmp.Or(err, fault.New(fault.DataDirUnusable, "secret encryption-key is empty"))
	}
	return r.configure(key, previous)
}

// Generate replaces a generated key's file. The new key then awaits its rotation.
func (r *Ring) Generate(current *Root) error {
	if err := r.dir.ReplaceEncryptionKey(current.text); err != nil {
		return err
	}
	return r.Reload()
}

func (r *Ring) configure(key, previous config.Secret) error {
	var errKey, errPrevious error
	r.key, errKey = r.add(key)
	r.previous, errPrevious = r.add(previous)
	return errors.Join(errKey, errPrevious)
}

// add returns the same Root for the same text, so pointers can be compared.
func (r *Ring) add(text config.Secret) (*Root, error) {
	if root := r.find(func(k *Root) bool { return k.text == text }); root != nil || text == "" {
		return root, nil
	}
	root, err := newRoot(text)
	if err == nil {
		r.known = append(r.known, root)
	}
	return root, err
}

func (r *Ring) find(match func(*Root) bool) *Root {
	if i := slices.IndexFunc(r.known, match); i >= 0 {
		return r.known[i]
	}
	return nil
}

// Configured returns the key and the previous key, if they are set.
func (r *Ring) Configured() []*Root {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.DeleteFunc([]*Root{r.key, r.previous}, func(k *Root) bool { return k == nil })
}

// Learn adds the roots in a sealed history, and reports whether it has all that the ring knows for that key.
func (r *Ring) Learn(of *Root, sealed []byte) (complete bool, _ error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.learn(of, sealed)
}

func (r *Ring) learn(of *Root, sealed []byte) (complete bool, _ error) {
	texts := of.openHistory(sealed)
	for _, text := range slices.Backward(texts) {
		root, err := r.add(text)
		if err != nil {
			return false, err
		}
		if !slices.Contains(r.histories[of], root) {
			r.histories[of] = append([]*Root{root}, r.histories[of]...)
		}
	}
	return len(texts) == len(r.histories[of]), nil
}

// Read compares the ring with the database. Do not keep the result: another process may rotate the key, and
// a restore may replace the database.
func (r *Ring) Read(ctx context.Context, tx *store.Tx) (State, error) {
	pinned, err := secretdb.PinnedKey(ctx, tx)
	if err != nil {
		return State{}, err
	}
	rows, err := secretdb.Histories(ctx, tx)
	if err != nil {
		return State{}, err
	}
	s, err := r.compare(pinned, rows)
	if newest := s.Successor(s.Current); newest != nil { // the database is from before a rotation
		s.Current = newest
	}
	return s, err
}

func (r *Ring) compare(pinned string, rows map[string]secretdb.History) (State, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := State{Pinned: pinned, RotatedAt: rows[pinned].Written, Configured: r.key}
	for i := 0; i < len(r.known); i++ { // learn appends
		root := r.known[i]
		complete, err := r.learn(root, rows[root.ID].Sealed)
		if err != nil {
			return State{}, err
		}
		if !complete {
			s.Unrecorded = append(s.Unrecorded, root)
		}
	}
	s.Known, s.Histories, s.Own = slices.Clone(r.known), maps.Clone(r.histories), r.key
	// Other processes may lack a new key. But after any rotation, a previous key without a history is a leftover.
	if r.previous != nil && (len(rows) == 0 || r.histories[r.previous] != nil) {
		s.Own = r.previous
	}
	if s.Current = s.Own; pinned != "" {
		s.Current = r.find(func(k *Root) bool { return k.ID == pinned })
	}
	return s, nil
}
