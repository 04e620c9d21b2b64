package chunks

import (
	"context"
	"errors"
	"slices"

	"github.com/paddock-dev/paddock/internal/fault"
)

// Reader reads the chunks of a sealed file in either format. It never changes the store, because a wrong key
// looks like damage. It is safe for concurrent use.
type Reader struct {
	store   *Store
	ctx     context.Context
	cancel  context.CancelFunc
	keys    Keys
	file    Sealed
	limiter Limiter

	refs    []string // keys
	packs   []*packReader
	places  map[Name]place
	streams chan struct{} // has an element for each open stream
	ahead   stash
}

type place struct {
	pack *packReader
	slot int
}

func (s *Store) newReader(ctx context.Context, keys Keys, f Sealed) *Reader {
	r := &Reader{store: s, keys: keys, file: f, limiter: NewLimiter(), places: map[Name]place{}, streams: make(chan struct{}, maxStreams)}
	r.ctx, r.cancel = context.WithCancel(ctx)
	return r
}

// NewReader locates the chunks of a result of OpenSealed. The caller must close the Reader.
func (s *Store) NewReader(ctx context.Context, keys Keys, f Sealed) (*Reader, error) {
	r := s.newReader(ctx, keys, f)
	for _, id := range f.families {
		if err := r.locate(id); err != nil {
			r.Close()
			return nil, err
		}
	}
	return r, nil
}

func (r *Reader) locate(id string) error {
	s := r.store
	fam, err := s.listFamily(r.ctx, id)
	if err != nil {
		return err
	}
	var tables []*table
	own, found := fam.refs[r.file.Name]
	if found {
		tables, err = s.readRefs(r.ctx, own.key)
	}
	if !found || errors.Is(err, s.faults.Missing) {
		return fault.New(s.faults.Corrupt, "%s/%s.*.refs is missing", s.blobs.Location(fam.dir()), r.file.Name)
	}
	r.refs = append(r.refs, own.key)
	for _, t := range tables {
		p := r.newPack(fam, t)
		r.packs = append(r.packs, p)
		for i, c := range t.slots {
			if _, elsewhere := r.places[c.Name]; elsewhere {
				t.slots[i].Name = Name{}
			} else if !c.Hole() {
				r.places[c.Name] = place{p, i}
			}
		}
	}
	return err
}

// Close ends the reads in progress.
func (r *Reader) Close() {
	r.cancel()
	for _, p := range r.packs {
		p.close()
	}
}

// Order returns the first position of each packed chunk. If they are read in about this order, each pack
// takes one request.
func (r *Reader) Order() (positions []int32) {
	if len(r.packs) == 0 {
		return nil
	}
	first := r.firstPositions()
	for together := range slices.Chunk(r.packs, lanes) {
		for slot := range packSlots {
			for _, p := range together {
				if slot >= len(p.slots) {
					continue
				}
				if at, ok := first[p.slots[slot].Name]; ok {
					positions = append(positions, at)
				}
			}
		}
	}
	return positions
}

func (r *Reader) firstPositions() map[Name]int32 {
	first := map[Name]int32{}
	for i, c := range slices.Backward(r.file.Index) {
		first[c.Name] = int32(i)
	}
	delete(first, Name{})
	return first
}

// Read lends the result of Ref.Pack for the chunk at a position to use.
func (r *Reader) Read(position int, use func(packed []byte) error) error {
	defer r.limiter.Enter()()
	c := r.file.Index[position]
	if len(r.file.families) == 0 {
		return r.store.readLoose(r.ctx, r.keys, c, use)
	}
	at, ok := r.places[c.Name]
	if !ok {
		return r.errUnplaced()
	}
	return at.pack.read(at.slot, use)
}

func (r *Reader) errUnplaced() error {
	return fault.New(r.store.faults.Corrupt, "a chunk of %s is in no pack", r.file.Name)
}

func discard([]byte) error { return nil }

// CheckSealed fails with the code Corrupt unless every chunk of f exists. With read, it also decrypts them.
func (s *Store) CheckSealed(ctx context.Context, keys Keys, f Sealed, read bool) error {
	r, err := s.NewReader(ctx, keys, f)
	if err != nil {
		return err
	}
	defer r.Close()
	if len(f.families) == 0 {
		return r.checkLoose(read)
	}
	for _, c := range f.Index {
		if _, ok := r.places[c.Name]; !ok && !c.Hole() {
			return r.errUnplaced()
		}
	}
	return eachOf(ctx, len(r.packs), lanes, func(i int) error {
		p := r.packs[i]
		if read {
			return p.verify()
		}
		if _, err := p.key(); err != nil {
			return err
		}
		return p.withVersion(func(version) error { return nil })
	})
}

func (r *Reader) checkLoose(read bool) error {
	distinct := r.file.Index.Distinct()
	return each(r.ctx, len(distinct), func(i int) error {
		if read {
			return r.Read(int(distinct[i][0]), discard)
		}
		c := r.file.Index[distinct[i][0]]
		if has, err := r.store.blobs.Has(r.ctx, sum(c.Name).key()); has || err != nil {
			return err
		}
		return r.store.errSealedChunk(c, "missing")
	})
}

// EachObject calls do with the keys of the objects below PacksDir that a manifest needs. If do fails with the
// code Missing for a pack, a collector may have trimmed it, and do gets the new key. An object that is
// lost gives the code Corrupt, after all others.
func (s *Store) EachObject(ctx context.Context, name string, manifest []byte, do func(key string) error) error {
	r := s.newReader(ctx, nil, Sealed{Name: name})
	defer r.Close()
	var errs []error
	for _, id := range familiesOf(manifest) {
		errs = append(errs, r.locate(id))
	}
	for _, key := range r.refs {
		errs = append(errs, do(key))
	}
	for _, p := range r.packs {
		errs = append(errs, p.withVersion(func(v version) error { return do(v.key) }))
	}
	var lost error
	for _, err := range errs {
		if s.isLoss(err) {
			lost = err
		} else if err != nil {
			return err
		}
	}
	return lost
}
