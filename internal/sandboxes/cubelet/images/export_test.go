package images

import (
	"context"
	"io"
	"os"
	"time"

	"github.com/paddock-dev/paddock/internal/templates/artifact"
)

// SetStallTimeouts sets how long transfers wait for data.
func (s *Store) SetStallTimeouts(origin, peer time.Duration) { s.stall = stallTimeouts{origin, peer} }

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
