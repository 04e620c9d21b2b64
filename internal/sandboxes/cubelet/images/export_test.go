package images

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"os"
	"time"

	"github.com/paddock-dev/paddock/internal/templates/artifact"
)

// SetStallTimeouts sets how long transfers wait for data.
func (s *Store) SetStallTimeouts(origin, peer time.Duration) { s.stall = stallTimeouts{origin, peer} }

// AgeVerification moves the time at which a stored image was verified into the past.
func (s *Store) AgeVerification(id string, by time.Duration) error {
	var m localManifest
	b, err := os.ReadFile(s.manifestPath(id))
	if err == nil {
		err = json.Unmarshal(b, &m)
	}
	sums, invalid := m.Sums()
	info, missing := os.Stat(s.Path(id))
	if err = errors.Join(err, invalid, missing); err != nil {
		return err
	}
	m.Verified -= int64(by.Seconds())
	m.Stamp = m.stamp(sums, info.ModTime())
	if b, err = json.Marshal(m); err != nil {
		return err
	}
	return os.WriteFile(s.manifestPath(id), b, 0o600)
}

// CopyChunks writes the chunks of a stored artifact to w, as for another artifact with the same contents.
func (s *Store) CopyChunks(ctx context.Context, id string, w io.WriterAt) error {
	b, err := os.ReadFile(s.manifestPath(id))
	if err != nil {
		return err
	}
	man, sums, err := artifact.ReadManifest(b)
	if err != nil {
		return err
	}
	held, _ := s.lookup(id)
	a := &assembly{store: s, want: metadata{Size: held.Size}, chunk: man.ChunkBytes, have: make([]bool, len(sums)), crcs: make([]uint32, len(sums)), pending: map[artifact.Sum][]int{}}
	for i, sum := range sums {
		if !sum.Zero() {
			a.pending[sum] = append(a.pending[sum], i)
		}
	}
	return a.copyFrom(ctx, id, w)
}

// HasSearched reports whether a download has searched the stored images for blocks to share.
func (s *Store) HasSearched(id string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.flights[id] != nil && s.flights[id].blocks.tag != 0
}
