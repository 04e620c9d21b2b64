package chunks

import (
	"bytes"
	"context"
	"crypto/sha256"
	"sync"
)

// maxGuesses covers 16 GiB of distinct data, in about 5 MB.
const maxGuesses = 1 << 16

// guesses maps the size and CRC of recently stored chunks to their sums.
type guesses struct {
	mu   sync.Mutex
	sums map[[2]uint32]sum
}

func (g *guesses) get(c chunk) sum {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.sums[[2]uint32{uint32(c.size), c.crc}]
}

func (g *guesses) add(c chunk) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.sums == nil || len(g.sums) == maxGuesses {
		g.sums = map[[2]uint32]sum{}
	}
	g.sums[[2]uint32{uint32(c.size), c.crc}] = c.sum
}

// identify sets the sum of a chunk that has its CRC. In a directory it first compares the data with the stored chunk
// that it probably is, which is quicker than SHA-256 and verifies that chunk too.
func (s *Store) identify(ctx context.Context, c *chunk, data []byte) {
	if c.sum = s.guesses.get(*c); !c.hole() {
		buf := buffers.Get().(*buffer)
		defer buffers.Put(buf)
		stored := buf[:c.size]
		if c.verified = s.loadUnchecked(ctx, *c, stored) == nil && bytes.Equal(stored, data); c.verified {
			return
		}
	}
	if c.sum = sha256.Sum256(data); s.local() {
		s.guesses.add(*c)
	}
}
