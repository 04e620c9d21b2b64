package chunks

import (
	"context"
	"errors"
	"io"
	"slices"
	"sync"

	"github.com/paddock-dev/paddock/internal/fault"
)

// ReadSize is a good size for sequential reads, because a read fetches its chunks concurrently.
const ReadSize = 2 << 20

// File reads a stored file. It checks each chunk against the CRC in the manifest, which detects damage but
// not forgery. It holds no resources, and ReadAt is safe for concurrent use.
type File struct {
	*io.SectionReader
	// CacheChunks is how many partly read chunks are kept. Raise it before many small, scattered reads.
	CacheChunks int

	ctx      context.Context
	store    *Store
	name     string
	manifest manifest
	packed   *packedFile // nil if its chunks are loose

	mu    sync.Mutex
	cache []cachedChunk // least recently used first
}

type cachedChunk struct {
	sum  sum
	data []byte
}

// Open reads the manifest of a file. ctx also governs the file's reads.
func (s *Store) Open(ctx context.Context, name string) (*File, error) {
	b, err := s.readEncoded(ctx, name+ManifestSuffix)
	if err != nil {
		return nil, err
	}
	if files := decodePointer(b); len(files) > 0 {
		p, err := s.openPacked(ctx, files)
		if err != nil {
			return nil, err
		}
		return s.newFile(ctx, name, p.manifest, p), nil
	}
	m, ok := decodeManifest(b)
	if !ok {
		return nil, s.errManifest(name + ManifestSuffix)
	}
	return s.newFile(ctx, name, m, nil), nil
}

func (s *Store) newFile(ctx context.Context, name string, m manifest, p *packedFile) *File {
	f := &File{CacheChunks: 2, ctx: ctx, store: s, name: name, manifest: m, packed: p}
	f.SectionReader = io.NewSectionReader(readerAtFunc(f.readAt), 0, m.size())
	return f
}

// Reopen is like Open, but makes no request, and shares what f knows of its packs.
func (f *File) Reopen(ctx context.Context) *File {
	return f.store.newFile(ctx, f.name, f.manifest, f.packed)
}

// InPacks reports whether the file is one of PutInPacks.
func (f *File) InPacks() bool { return f.packed != nil }

// Layout locates the chunks of a file in packs. It fails with the code Corrupt unless all of those exist.
func (f *File) Layout() (*Layout, error) { return f.packed.locate(f.ctx, nil) }

// Failed reports whether a read of a file in packs has found it damaged, removed or replaced.
func (f *File) Failed() bool { return f.packed.failed.Load() }

type readerAtFunc func(b []byte, offset int64) (int, error)

func (f readerAtFunc) ReadAt(b []byte, offset int64) (int, error) { return f(b, offset) }

// Close does nothing.
func (f *File) Close() error { return nil }

// Check fails with the code Corrupt unless every chunk exists. It reads none.
func (f *File) Check() error {
	if f.InPacks() {
		_, err := f.Layout()
		return err
	}
	missing, err := f.store.missing(f.ctx, f.manifest.distinct(), false)
	if err != nil || len(missing) == 0 {
		return err
	}
	return f.errChunk(missing[0], "missing")
}

func (f *File) errChunk(c chunk, state string) error {
	return fault.New(f.store.faults.Corrupt, "%s: the chunk at byte %d is %s (%s)", f.name, c.offset, state, c.sum.key())
}

// readAt fills b, which lies within the file.
func (f *File) readAt(b []byte, offset int64) (int, error) {
	end := offset + int64(len(b))
	_, m := f.manifest.within(offset, end)
	read := func(i int) error {
		from, to := max(offset, m[i].offset), min(end, m[i].end())
		return f.readPart(m[i], b[from-offset:to-offset], from-m[i].offset)
	}
	var err error
	switch {
	case len(m) == 1:
		err = read(0)
	case f.InPacks() && len(m) > 2:
		err = f.packed.read(f.ctx, b, offset)
	default:
		err = each(f.ctx, len(m), read)
	}
	if err != nil {
		return 0, err
	}
	return len(b), nil
}

// readPart fills b with the data of c after its first skip bytes.
func (f *File) readPart(c chunk, b []byte, skip int64) error {
	switch {
	case c.hole():
		clear(b)
		return nil
	case int64(len(b)) == c.size:
		return f.readChunk(c, b)
	}
	data := f.cached(c)
	if data == nil {
		data = make([]byte, c.size)
		if err := f.readChunk(c, data); err != nil {
			return err
		}
		f.mu.Lock()
		if f.cache = append(f.cache, cachedChunk{c.sum, data}); len(f.cache) > f.CacheChunks {
			f.cache = slices.Delete(f.cache, 0, 1)
		}
		f.mu.Unlock()
	}
	copy(b, data[skip:])
	return nil
}

func (f *File) cached(c chunk) []byte {
	f.mu.Lock()
	defer f.mu.Unlock()
	for i, entry := range slices.Backward(f.cache) {
		if entry.sum == c.sum && int64(len(entry.data)) == c.size {
			f.cache = append(slices.Delete(f.cache, i, i+1), entry)
			return entry.data
		}
	}
	return nil
}

// readChunk removes a loose chunk that is damaged in two reads, so that Check notices the loss in every file
// that shares it, and the next Put stores it again.
func (f *File) readChunk(c chunk, b []byte) error {
	if f.InPacks() {
		return f.packed.read(f.ctx, b, c.offset)
	}
	err := f.store.load(f.ctx, c, b)
	if errors.Is(err, errDamaged) {
		err = f.store.load(f.ctx, c, b)
	}
	switch {
	case errors.Is(err, errDamaged):
		_ = f.store.blobs.Remove(f.ctx, c.sum.key()) // the next read tries again
		return f.errChunk(c, "damaged")
	case errors.Is(err, f.store.faults.Missing):
		return f.errChunk(c, "missing")
	}
	return err
}
