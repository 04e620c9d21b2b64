package chunks

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"sync"

	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/secrets"
)

// maxGuesses covers 16 GiB of distinct data, in about 5 MB.
const maxGuesses = 1 << 16

// guesses maps a cheap description of recently stored chunks to their sums.
type guesses[K comparable] struct {
	mu   sync.Mutex
	sums map[K]sum
}

func (g *guesses[K]) get(key K) sum {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.sums[key]
}

func (g *guesses[K]) add(key K, s sum) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.sums == nil || len(g.sums) == maxGuesses {
		g.sums = map[K]sum{}
	}
	g.sums[key] = s
}

// fingerprinter has a key that never leaves the process, so nobody can construct a collision.
var fingerprinter = sync.OnceValues(func() (func([]byte) [sha256.Size]byte, error) {
	key, err := secrets.Derive(config.Secret(rand.Text()), "fingerprints")
	if err != nil {
		return nil, err
	}
	return key.Fingerprinter()
})

// identify sets the sum of a chunk that has its CRC. In a directory it first compares the data with the stored chunk
// that it probably is, which is quicker than SHA-256 and verifies that chunk too.
func (s *Store) identify(ctx context.Context, c *chunk, data []byte) {
	if !s.local() {
		c.sum = s.recall(data)
		return
	}
	key := [2]uint32{uint32(c.size), c.crc}
	if c.sum = s.guesses.get(key); !c.hole() {
		buf := buffers.Get().(*buffer)
		defer buffers.Put(buf)
		stored := buf[:c.size]
		if c.verified = s.loadUnchecked(ctx, *c, stored) == nil && bytes.Equal(stored, data); c.verified {
			return
		}
	}
	c.sum = sha256.Sum256(data)
	s.guesses.add(key, c.sum)
}

// recall returns the SHA-256 of data. If it has seen the data recently, it needs only a far quicker hash.
func (s *Store) recall(data []byte) sum {
	fingerprint, err := fingerprinter()
	if err != nil {
		return sha256.Sum256(data)
	}
	key := fingerprint(data)
	known := s.recent.get(key)
	if known == (sum{}) {
		known = sha256.Sum256(data)
		s.recent.add(key, known)
	}
	return known
}
