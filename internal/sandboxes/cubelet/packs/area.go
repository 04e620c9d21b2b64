package packs

import (
	"context"
	"errors"
	"io"
	"iter"
	"os"
	"path/filepath"
	"slices"
	"sort"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
)

// Area is an open area. Its pages stay readable if its directory is removed. Errors that its
// contents cause are fault.MemoryImageDamaged.
type Area struct {
	dir     string
	owner   string // a tenant
	listSum uint32
	packs   []*pack
	extents []extent // sorted
	spool   spool    // see Layer
}

// Open opens the area in dir. A missing pack only makes its pages damaged.
func Open(dir string) (a *Area, err error) {
	for _, name := range []string{indexFile, indexFile + copySuffix} {
		var b []byte
		if b, err = os.ReadFile(filepath.Join(dir, name)); err == nil {
			a, err = decodeIndex(b)
		}
		if err == nil {
			break
		}
	}
	if err != nil {
		return nil, savedstate.Damaged(indexFile, err)
	}
	a.dir = dir
	for _, p := range a.packs {
		p.path = filepath.Join(dir, packName(p.id))
		if p.file, err = os.Open(p.path); err != nil && !errors.Is(savedstate.Damaged(p.path, err), fault.MemoryImageDamaged) {
			a.Close()
			return nil, err
		}
	}
	return a, nil
}

// Close releases the area's files.
func (a *Area) Close() {
	for _, p := range a.packs {
		_ = p.file.Close() // it was only read
	}
	_ = a.spool.file.Close() // it is temporary
}

// Bytes returns the size of the live pages.
func (a *Area) Bytes() (n int64) {
	for _, e := range a.extents {
		n += e.count * PageSize
	}
	return n
}

// between divides a range of pages into extents of at most a batch. Those that a lacks have no pack.
func (a *Area) between(from, to int64) iter.Seq[extent] {
	return func(yield func(extent) bool) {
		rest := a.extents[sort.Search(len(a.extents), func(i int) bool { return a.extents[i].end() > from }):]
		for page := from; page < to; {
			e := extent{page: page, count: min(to-page, batchPages)}
			if len(rest) > 0 && rest[0].page > page {
				e.count = min(e.count, rest[0].page-page)
			} else if len(rest) > 0 {
				if e = rest[0].slice(page, e.end()); e.end() == rest[0].end() {
					rest = rest[1:]
				}
			}
			if page = e.end(); !yield(e) {
				return
			}
		}
	}
}

// ReadAt reads verified bytes at their offset in the sandbox's kernel. Pages that were not saved are zero.
func (a *Area) ReadAt(p []byte, offset int64) (n int, _ error) {
	buffer := batches.Get().(*batch)
	defer batches.Put(buffer)
	for e := range a.between(offset/PageSize, (offset+int64(len(p))+PageSize-1)/PageSize) {
		data := buffer[:e.count*PageSize]
		inPlace := offset+int64(n) == e.page*PageSize && len(p)-n >= len(data)
		if inPlace {
			data = p[n:][:len(data)]
		}
		if e.pack == nil {
			clear(data)
		} else if e.pack.read(data, e.at) != 0 {
			return n, e.pack.errDamaged()
		}
		if inPlace {
			n += len(data)
		} else {
			n += copy(p[n:], data[max(0, offset-e.page*PageSize):])
		}
	}
	return n, nil
}

// verify reads the live pages of some packs.
func (a *Area) verify(ctx context.Context, packs []*pack) error {
	buffer := batches.Get().(*batch)
	defer batches.Put(buffer)
	for _, whole := range a.extents {
		for page := whole.page; page < whole.end() && ctx.Err() == nil && slices.Contains(packs, whole.pack); page += batchPages {
			if e := whole.slice(page, page+batchPages); e.pack.read(buffer[:e.count*PageSize], e.at) != 0 {
				return e.pack.errDamaged()
			}
		}
	}
	return ctx.Err()
}

// Layout tells gVisor where the pages of an area are.
type Layout struct {
	Paths   []string
	Salts   []uint32
	Extents []byte // varints: offset, length, pack, and offset there
}

// Layout describes a for a restore, which verifies pages as it uses them. It reads only suspect packs.
func (a *Area) Layout(ctx context.Context) (l Layout, _ error) {
	var suspect []*pack
	for _, p := range a.packs {
		if l.Paths, l.Salts = append(l.Paths, p.path), append(l.Salts, uint32(p.id)); p.suspect() {
			suspect = append(suspect, p)
		}
	}
	for _, e := range a.extents {
		l.Extents = appendNumbers(l.Extents, e.page*PageSize, e.count*PageSize, int64(slices.Index(a.packs, e.pack)), e.at*PageSize)
	}
	return l, a.verify(ctx, suspect)
}

// Image is the two areas of a saved state with memory.
type Image struct{ Memory, Files *Area }

// OpenImage opens the saved state in dir.
func OpenImage(dir string) (i Image, err error) {
	if i.Memory, err = Open(filepath.Join(dir, savedstate.MemoryDir)); err != nil {
		return i, err
	}
	if i.Files, err = Open(filepath.Join(dir, savedstate.FilesDir)); err != nil {
		i.Memory.Close()
	}
	return i, err
}

// Close closes both areas.
func (i Image) Close() {
	i.Memory.Close()
	i.Files.Close()
}

// Verify reads all live pages.
func (i Image) Verify(ctx context.Context) error {
	return errors.Join(i.Memory.verify(ctx, i.Memory.packs), i.Files.verify(ctx, i.Files.packs))
}

// Distrust makes restores verify the packs of i first.
func (i Image) Distrust() {
	for _, p := range slices.Concat(i.Memory.packs, i.Files.packs) {
		p.distrust()
	}
}

// Pages returns the live pages in order, which is gVisor's pages file.
func (i Image) Pages() *io.SectionReader { return pagesOf(i.Memory, i.Files) }

func pagesOf(areas ...*Area) *io.SectionReader {
	var v view
	for _, a := range areas {
		for _, e := range a.extents {
			v.add(a, e.page*PageSize, e.count*PageSize)
		}
	}
	return v.reader()
}

// IsPart reports whether a file name is that of an index or a pack.
func IsPart(name string) bool {
	return name == indexFile || name == indexFile+copySuffix || filepath.Ext(name) == savedstate.PackSuffix
}
