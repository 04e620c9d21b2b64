package chunks

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"io"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/blob"
	"github.com/paddock-dev/paddock/internal/platform/id"
	"github.com/paddock-dev/paddock/internal/platform/secrets"
	"github.com/paddock-dev/paddock/internal/platform/sketch"
)

// A plain file can be in packs too. A packed file's name is never reused, so the plain file's manifest is
// a pointer: the magic, the names of packed files with the newest first, and the CRC-32C of both. The first of them
// that exists has the content. The pointer is written before that file, so that a removal finds every write.
const (
	pointerMagic = "paddock pointer 1"

	// A file with fewer than smallFile chunks is in the family of small files. For the others, the first
	// familyChunks decide, which in an image belong to its lowest layers.
	smallFile    = 256
	familyChunks = 128

	sketchBins = 64
)

// plainKeys has a key that is no secret. Plain files only reuse the format of packs.
var plainKeys = sync.OnceValues(func() (Keys, error) {
	key, err := secrets.Derive("public", "plain files")
	return Keys{key}, err
})

// packedPrefix begins the names of a plain file's packed files.
func packedPrefix(name string) string { return "file-" + digits(name, 16) + "-" }

func encodePointer(files []string) []byte {
	b := []byte(pointerMagic + strings.Join(files, " "))
	return binary.BigEndian.AppendUint32(b, checksum(b))
}

func decodePointer(b []byte) (files []string) {
	b, _ = unframe(b, pointerMagic)
	return strings.Fields(string(b))
}

func (m manifest) index() (x Index) {
	for _, c := range m {
		if c.hole() {
			x = x.AppendHole(c.size)
		} else {
			x = append(x, Ref{c.sum, uint32(c.size), c.crc})
		}
	}
	return x
}

func (x Index) manifest() manifest {
	m := make(manifest, 0, len(x))
	for _, r := range x {
		m = append(m, chunk{sum: r.Name, offset: m.size(), size: int64(r.Size), crc: r.CRC})
	}
	return m
}

// familyOf takes the lowest sum of the early chunks, which a change to a few of them rarely affects. It
// skips the first, which has the header.
func familyOf(distinct []chunk) string {
	if len(distinct) < smallFile {
		return "small"
	}
	lowest := slices.MinFunc(distinct[1:familyChunks], func(a, b chunk) int { return bytes.Compare(a.sum[:], b.sum[:]) })
	return hex.EncodeToString(lowest.sum[:])
}

func sketchOf(x Index) sketch.Sketch {
	return sketch.Of(func(yield func(Name) bool) {
		for _, r := range x {
			if !yield(r.Name) {
				return
			}
		}
	}, sketchBins)
}

// PutInPacks is like PutPlanned, but stores the chunks in packs. A file that
// exists with loose chunks keeps them. Use RemovePlain and CollectSealed for a store with such files.
func (s *Store) PutInPacks(ctx context.Context, name string, r io.ReaderAt, p Plan) error {
	keys, err := plainKeys()
	if err != nil {
		return err
	}
	old, err := s.readEncoded(ctx, name+ManifestSuffix)
	if err != nil && !s.isLoss(err) {
		return err
	}
	if _, loose := decodeManifest(old); loose {
		return s.PutPlanned(ctx, name, r, p)
	}
	replaced, err := s.dropUnfinished(ctx, decodePointer(old))
	if err != nil {
		return err
	}
	x := p.chunks.index()
	f := Packed{Sealed: Sealed{Name: id.New(packedPrefix(name)), Index: x}, Family: familyOf(p.chunks.distinct()), sketch: sketchOf(x)}
	if err := s.setDurably(ctx, name+ManifestSuffix, encodePointer(append([]string{f.Name}, replaced...))); err != nil {
		return err
	}
	m := x.manifest()
	_, err = s.PutPacked(ctx, keys, f, nil, Source{Repair: old != nil, Fetch: func(at int) (packed []byte, err error) {
		err = x[at].Pack(r, m[at].offset, func(lent []byte) error {
			packed = bytes.Clone(lent)
			return nil
		})
		if errors.Is(err, ErrMismatch) {
			err = fault.New(fault.StateConflict, "the file changed while it was being stored")
		}
		return packed, err
	}})
	if err != nil {
		cleanup, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
		defer cancel()
		_ = s.removePacked(cleanup, f.Name) // otherwise the pointer's next write or its removal does it
		return err
	}
	return s.removePacked(ctx, replaced...)
}

// dropUnfinished removes those of a pointer's files that have no manifest, and returns the others.
func (s *Store) dropUnfinished(ctx context.Context, files []string) (complete []string, _ error) {
	for _, file := range files {
		exists, err := s.blobs.Has(ctx, file+ManifestSuffix)
		if exists {
			complete = append(complete, file)
		} else if err == nil {
			err = s.removePacked(ctx, file)
		}
		if err != nil {
			return nil, err
		}
	}
	return complete, nil
}

func (s *Store) removePacked(ctx context.Context, files ...string) error {
	for _, file := range files {
		if err := s.RemoveSealed(ctx, file, false); err != nil {
			return err
		}
	}
	return nil
}

// RemovePlain is like Remove, for a store that may have files of PutInPacks. loose is as for RemoveSealed.
func (s *Store) RemovePlain(ctx context.Context, name string, loose bool) error {
	old, err := s.readEncoded(ctx, name+ManifestSuffix)
	if err != nil && !s.isLoss(err) {
		return err
	}
	files := decodePointer(old)
	if !loose || len(files) > 0 { // a listing also finds the files of a pointer that was lost
		err := s.blobs.List(ctx, packedPrefix(name)+"*", func(key string, _ blob.Info) error {
			if file, ok := strings.CutSuffix(key, ManifestSuffix); ok && !slices.Contains(files, file) {
				files = append(files, file)
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	if err := s.removePacked(ctx, files...); err != nil {
		return err
	}
	if err := s.Remove(ctx, name); err != nil || loose || old == nil || len(files) > 0 {
		return err
	}
	return s.enqueue(ctx, id.New("loose-"), anyFamily) // asks for a scan
}

// openPacked opens the first of a pointer's files that exists.
func (s *Store) openPacked(ctx context.Context, files []string) (p *packedFile, err error) {
	keys, err := plainKeys()
	if err != nil {
		return nil, err
	}
	for _, file := range files {
		var f Sealed
		if f, err = s.OpenSealed(ctx, keys, file); err == nil {
			return &packedFile{store: s, keys: keys, file: f, manifest: f.Index.manifest()}, nil
		} else if !errors.Is(err, s.faults.Missing) {
			break
		}
	}
	return nil, err
}

// packedFile reads a plain file in packs. It is safe for concurrent use.
type packedFile struct {
	store    *Store
	keys     Keys
	file     Sealed
	manifest manifest

	failed atomic.Bool // a read has found the file damaged or gone

	mu     sync.Mutex
	layout *Layout // nil until it is needed
}

// locate returns the file's layout. It lists the packs if there is no layout other than stale yet.
func (p *packedFile) locate(ctx context.Context, stale *Layout) (*Layout, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.layout != nil && p.layout != stale {
		return p.layout, nil
	}
	for lookups := 1; ; lookups++ { // a listing can miss a pack that a collector trims meanwhile
		l, err := p.list(ctx)
		if err == nil {
			p.layout = l
		}
		if !errors.Is(err, p.store.faults.Corrupt) || lookups == maxLookups {
			return l, err
		}
	}
}

func (p *packedFile) list(ctx context.Context) (*Layout, error) {
	r, err := p.store.NewReader(ctx, p.keys, p.file)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	l, spots := &Layout{manifest: p.manifest}, map[Name]spot{}
	for _, pack := range r.packs {
		v, whole := pack.choose(pack.versions, pack.used())
		if !whole {
			return nil, pack.errLost("missing or incomplete")
		}
		var offset uint32
		for slot, c := range pack.slots {
			size := uint32(pack.size(slot))
			if spots[c.Name] = (spot{uint32(len(l.Packs)), offset, size}); v.slots.has(slot) {
				offset += size
			}
		}
		l.Packs = append(l.Packs, v.key)
	}
	for _, c := range p.file.Index {
		at, placed := spots[c.Name]
		if c.Hole() {
			at = spot{}
		} else if !placed {
			return nil, r.errUnplaced()
		}
		l.spots = append(l.spots, at)
	}
	return l, nil
}

// read fills b. It follows a collector that trims a pack, and reads a damaged chunk again.
func (p *packedFile) read(ctx context.Context, b []byte, offset int64) (err error) {
	s, l := p.store, (*Layout)(nil)
	defer func() {
		if s.isLoss(err) {
			p.failed.Store(true)
		}
	}()
	for lookups := 1; ; lookups++ {
		if l, err = p.locate(ctx, l); err != nil {
			return err
		}
		err = l.Copy(bytes.NewBuffer(b[:0]), offset, int64(len(b)), func(key string, offset, size int64) (io.ReadCloser, error) {
			return s.blobs.GetRange(ctx, key, offset, size)
		})
		lost := errors.Is(err, ErrMismatch) || errors.Is(err, s.faults.Missing)
		switch {
		case err == nil || errors.Is(err, ctx.Err()):
			return err
		case !lost:
			return fault.New(s.faults.Unavailable, "read %s: %v", s.blobs.Location(p.file.Name), err) // callers must not see io.EOF
		case lookups == maxLookups:
			if bad, ok := errors.AsType[packError](err); ok {
				pack, _, _ := strings.Cut(path.Base(l.Packs[bad.pack]), ".")
				s.damaged.Store(pack, true)
			}
			return fault.New(s.faults.Corrupt, "a pack of %s is damaged near byte %d: %v", s.blobs.Location(p.file.Name), offset, err)
		}
	}
}
