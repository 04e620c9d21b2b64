package chunks

import (
	"context"
	"errors"
	"io"
	"slices"
	"sort"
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

	mu    sync.Mutex
	cache []cachedChunk // least recently used first
}

type cachedChunk struct {
	sum  sum
	data []byte
}

// Open reads the manifest of a file. ctx also governs the file's reads.
func (s *Store) Open(ctx context.Context, name string) (*File, error) {
	m, err := s.readManifest(ctx, name+ManifestSuffix)
	if err != nil {
		return nil, err
	}
	f := &File{CacheChunks: 2, ctx: ctx, store: s, name: name, manifest: m}
	f.SectionReader = io.NewSectionReader(readerAtFunc(f.readAt), 0, m.size())
	return f, nil
}

type readerAtFunc func(b []byte, offset int64) (int, error)

func (f readerAtFunc) ReadAt(b []byte, offset int64) (int, error) { return f(b, offset) }

// Close does nothing.
func (f *File) Close() error { return nil }

// Check fails with the code Corrupt unless every chunk exists. It reads none.
func (f *File) Check() error {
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
	m, end := f.manifest, offset+int64(len(b))
	m = m[sort.Search(len(m), func(i int) bool { return m[i].end() > offset }):]
	m = m[:sort.Search(len(m), func(i int) bool { return m[i].offset >= end })]
	read := func(i int) error {
		from, to := max(offset, m[i].offset), min(end, m[i].end())
		return f.readPart(m[i], b[from-offset:to-offset], from-m[i].offset)
	}
	var err error
	if len(m) == 1 {
		err = read(0)
	} else {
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

// readChunk removes a chunk that is damaged in two reads, so that Check notices the loss in every file
// that shares it, and the next Put stores it again.
func (f *File) readChunk(c chunk, b []byte) error {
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
