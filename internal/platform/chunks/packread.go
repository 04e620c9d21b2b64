package chunks

import (
	"cmp"
	"context"
	"errors"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/secrets"
)

const (
	maxStreams = 2 * workers // of one Reader
	maxLookups = 3           // of a pack that a collector may be trimming
)

// sealedChunk is a chunk in a borrowed buffer.
type sealedChunk struct {
	place
	data    []byte
	release func()
}

// stash holds the chunks that a stream has passed before their concurrent readers arrived.
type stash struct {
	mu     sync.Mutex
	chunks []sealedChunk
}

func (s *stash) put(c sealedChunk) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.chunks = append(s.chunks, c); len(s.chunks) > workers {
		s.chunks[0].release()
		s.chunks = slices.Delete(s.chunks, 0, 1)
	}
}

func (s *stash) take(at place) (c sealedChunk, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	i := slices.IndexFunc(s.chunks, func(c sealedChunk) bool { return c.place == at })
	if i >= 0 {
		c = s.chunks[i]
		s.chunks = slices.Delete(s.chunks, i, i+1)
	}
	return c, i >= 0
}

// stream is the response to a request for some slots of a pack.
type stream struct {
	version
	body      io.ReadCloser
	cancel    context.CancelFunc
	next, end int // slots
}

func (st *stream) close() {
	_ = st.body.Close() // it was only read
	st.cancel()
}

// packReader reads the used slots of a pack, with one request if they are wanted in about their order.
type packReader struct {
	*table
	r      *Reader
	family *family
	key    func() (*secrets.Key, error)

	mu       sync.Mutex
	versions []version
	stream   *stream // or nil
	passed   int     // the slots that streams have read
}

func (r *Reader) newPack(fam *family, t *table) *packReader {
	p := &packReader{table: t, r: r, family: fam, versions: fam.packs[t.pack]}
	p.key = sync.OnceValues(p.findKey)
	return p
}

func (p *packReader) errLost(state string) error {
	return fault.New(p.r.store.faults.Corrupt, "pack %s/%s is %s", p.r.store.blobs.Location(p.family.dir()), p.pack, state)
}

func (p *packReader) findKey() (*secrets.Key, error) {
	if root := p.r.keys.find(p.keyID); root != nil {
		return p.table.key(root)
	}
	return nil, p.errLost("sealed with an unknown encryption key")
}

// withVersion calls do with the stored pack, and follows a collector that trims it.
func (p *packReader) withVersion(do func(version) error) error {
	for lookups := 1; ; lookups++ {
		v, whole := p.choose(p.versions, p.used())
		if whole {
			if err := do(v); !errors.Is(err, p.r.store.faults.Missing) {
				return err
			}
		}
		if lookups == maxLookups {
			if !whole && len(p.versions) > 0 {
				return p.errLost("incomplete")
			}
			return p.errLost("missing")
		}
		fam, err := p.r.store.listFamily(p.r.ctx, p.family.id)
		if err != nil {
			return err
		}
		p.versions = fam.packs[p.pack]
	}
}

// open requests the used slots in a range, which must have one.
func (p *packReader) open(from, end int) (*stream, error) {
	for p.slots[from].Hole() {
		from++
	}
	for p.slots[end-1].Hole() {
		end--
	}
	ctx, cancel := context.WithCancel(p.r.ctx)
	st := &stream{cancel: cancel, next: from, end: end}
	err := p.withVersion(func(v version) (err error) {
		offset := p.offset(v, from)
		st.version = v
		st.body, err = p.r.store.blobs.GetRange(ctx, v.key, offset, p.offset(v, end)-offset)
		return err
	})
	if err != nil {
		cancel()
		return nil, err
	}
	return st, nil
}

// advance reads a stream up to a slot. It returns errDamaged unless that chunk's CRC matches.
func (p *packReader) advance(st *stream, slot int) (sealedChunk, error) {
	for {
		at := st.next
		if st.next++; !st.slots.has(at) {
			continue
		}
		buf, release := borrow(int(p.slots[at].Size))
		c := sealedChunk{place{p, at}, buf[:p.size(at)], release}
		stalled := time.AfterFunc(chunkTimeout, st.cancel)
		err := p.r.store.readFull(p.r.ctx, st.key, st.body, c.data)
		stalled.Stop()
		good := err == nil && !p.slots[at].Hole() && checksum(c.data) == p.slots[at].CRC
		switch {
		case good && at == slot:
			return c, nil
		case good:
			p.r.ahead.put(c)
			continue
		}
		if release(); err != nil || at == slot {
			return sealedChunk{}, cmp.Or(err, errDamaged)
		}
	}
}

// load returns a used slot. If the shared stream cannot supply it, it gets a request of its own.
func (p *packReader) load(slot int) (c sealedChunk, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := p.r.ctx.Err(); err != nil {
		return c, err
	}
	if c, ok := p.r.ahead.take(place{p, slot}); ok {
		return c, nil
	}
	if p.stream == nil && slot >= p.passed {
		select {
		case p.r.streams <- struct{}{}:
			if p.stream, err = p.open(p.passed, len(p.slots)); err != nil {
				<-p.r.streams
				return c, err
			}
		default:
		}
	}
	if st := p.stream; st != nil && slot >= p.passed {
		c, err = p.advance(st, slot)
		if p.passed = slot + 1; err != nil || st.next == st.end {
			p.closeStream()
		}
		if err == nil {
			return c, nil
		}
	}
	st, err := p.open(slot, slot+1)
	if err != nil {
		return c, err
	}
	defer st.close()
	if c, err = p.advance(st, slot); errors.Is(err, errDamaged) {
		err = p.errLost("damaged")
	}
	return c, err
}

func (p *packReader) closeStream() {
	if p.stream != nil {
		p.stream.close()
		p.stream = nil
		<-p.r.streams
	}
}

func (p *packReader) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closeStream()
}

func (p *packReader) read(slot int, use func(packed []byte) error) error {
	key, err := p.key()
	if err != nil {
		return err
	}
	c, err := p.load(slot)
	if err != nil {
		return err
	}
	defer c.release()
	packed, ok := key.OpenBytes(c.data[:0], c.data, p.slots[slot].Name[:])
	if !ok {
		return p.errLost("damaged")
	}
	return use(packed)
}

// eachUsed calls do for the used slots in order, and then closes p.
func (p *packReader) eachUsed(do func(slot int) error) error {
	defer p.close()
	for slot, c := range p.slots {
		if c.Hole() {
			continue
		}
		if err := do(slot); err != nil {
			return err
		}
	}
	return nil
}

func (p *packReader) verify() error {
	return p.eachUsed(func(slot int) error { return p.read(slot, discard) })
}
