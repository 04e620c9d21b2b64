package packs

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"maps"
	"math"
	"os"
	"slices"
	"sort"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
)

// Packs have deleted data, so they never leave their host. An area travels as its live pages, one after another, and an
// outline. That is varints: the length of the owner, followed by its bytes; the checksum of the list; and for each
// range of pages, their number and their distance from the previous range. A zero ends it. It is a stored format.

// Pages returns the live pages in order.
func (a *Area) Pages() *io.SectionReader { return pagesOf(a) }

// Outline says where the result of Pages belongs.
func (a *Area) Outline() []byte {
	b := appendNumbers(append(appendNumbers(nil, int64(len(a.owner))), a.owner...), int64(a.listSum))
	var end int64
	for i := 0; i < len(a.extents); {
		first := a.extents[i]
		for i++; i < len(a.extents) && a.extents[i].page == a.extents[i-1].end(); {
			i++
		}
		b, end = appendNumbers(b, a.extents[i-1].end()-first.page, first.page-end), a.extents[i-1].end()
	}
	return append(b, 0)
}

// List opens an intact copy of the list of an area of files.
func (a *Area) List() (*os.File, error) { return a.intactList() }

// Arrival writes an area from another host, and shares the pages that areas on this host have too. Each part of its
// pages must be passed to Reuse or to WriteAt, whose calls may be concurrent. The caller must call Close.
type Arrival struct {
	d       *draft
	ofFiles bool
	ranges  []extent // in staged
	// staged has room for all pages, and holes where they were reused.
	staged pack
	header int64

	mu      sync.Mutex
	written atomic.Int64 // pages
}

// Expect prepares the area of t.Dir for size bytes of pages. t.Base is the area that most likely has the same pages,
// and t.Origin another.
func Expect(t Target, outline []byte, size int64, ofFiles bool) (*Arrival, error) {
	a := &Arrival{d: newDraft(t), ofFiles: ofFiles, staged: newPack(t.Dir, size/PageSize), header: headerPages(size / PageSize)}
	in := decoder{in: bufio.NewReader(bytes.NewReader(outline))}
	a.d.result.owner, a.d.result.listSum = in.text(), uint32(in.upTo(math.MaxUint32))
	at := a.header
	for end := int64(0); ; {
		e := extent{count: in.upTo(maxPages), at: at, pack: &a.staged}
		if e.count == 0 {
			break
		}
		e.page = end + in.upTo(maxPages-end-e.count)
		a.ranges, end, at = append(a.ranges, e), e.end(), at+e.count
	}
	if in.require(size%PageSize == 0 && at == a.staged.pages); in.err != nil {
		return nil, fmt.Errorf("the outline of an area: %w", in.err)
	}
	a.staged.path += savedstate.DraftSuffix
	err := cmp.Or(os.MkdirAll(t.Dir, 0o700), a.d.open(a.d.result.owner))
	if err == nil {
		a.staged.file, err = os.OpenFile(a.staged.path, os.O_CREATE|os.O_EXCL|os.O_RDWR, 0o600)
	}
	if err == nil {
		err = a.staged.file.Truncate(a.staged.pages * PageSize)
	}
	if err != nil {
		a.Close()
		return nil, err
	}
	return a, nil
}

// Close releases the files of a.
func (a *Arrival) Close() {
	a.d.base.Close()
	a.d.origin.Close()
	_, _ = a.staged.file.Close(), a.d.fresh.file.Close() // those that stay are synced by name
}

// covering yields the pages that a part of the arriving bytes holds.
func (a *Arrival) covering(offset, size int64) iter.Seq[extent] {
	return func(yield func(extent) bool) {
		from, to := a.header+offset/PageSize, a.header+(offset+size)/PageSize
		for _, r := range a.ranges[sort.Search(len(a.ranges), func(i int) bool { return a.ranges[i].at+a.ranges[i].count > from }):] {
			if r.at >= to || !yield(r.slice(r.page+from-r.at, r.page+to-r.at)) {
				return
			}
		}
	}
}

func (a *Arrival) check(offset int64, data []byte) error {
	if size := int64(len(data)); (offset|size)%PageSize != 0 || a.header+(offset+size)/PageSize > a.staged.pages {
		return fmt.Errorf("a part of an area: %w", errFormat)
	}
	return nil
}

func (a *Arrival) add(pieces []piece) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.d.pieces = append(a.d.pieces, pieces...)
}

// Reuse reports whether this host has the part at an offset. It reads each candidate into buffer, which has the part's
// size, and asks matches.
func (a *Arrival) Reuse(offset int64, buffer []byte, matches func() bool) bool {
	if a.check(offset, buffer) != nil {
		return false
	}
	for _, local := range []*Area{a.d.base, a.d.origin} {
		if pieces := a.readFrom(local, offset, buffer); pieces != nil && matches() {
			a.add(pieces)
			return true
		}
	}
	return false
}

// readFrom returns nothing unless local has all of the pages, intact.
func (a *Arrival) readFrom(local *Area, offset int64, buffer []byte) (pieces []piece) {
	for wanted := range a.covering(offset, int64(len(buffer))) {
		for e := range local.between(wanted.page, wanted.end()) {
			if e.pack == nil || e.pack.read(buffer[:e.count*PageSize], e.at) != 0 {
				return nil
			}
			pieces, buffer = appendPiece(pieces, piece{extent: e, verified: true}), buffer[e.count*PageSize:]
		}
	}
	return pieces
}

// WriteAt stores a part.
func (a *Arrival) WriteAt(data []byte, offset int64) (int, error) {
	if err := a.check(offset, data); err != nil {
		return 0, err
	}
	at := a.header + offset/PageSize
	for part := range slices.Chunk(data, batchPages*PageSize) {
		if err := a.staged.write(part, at, 0); err != nil {
			return 0, err
		}
		at += batchPages
	}
	var pieces []piece
	for e := range a.covering(offset, int64(len(data))) {
		pieces = append(pieces, piece{extent: e, verified: true})
	}
	a.add(pieces)
	const flushPages = 4096
	if n := int64(len(data) / PageSize); a.written.Add(n)%flushPages < n && len(a.d.base.extents) == 0 { // so that the disk works meanwhile
		_ = unix.SyncFileRange(int(a.staged.file.Fd()), a.header*PageSize, 0, unix.SYNC_FILE_RANGE_WRITE) // the sync reports errors
	}
	return len(data), nil
}

// Finish writes the index, and for an area of files checks and copies the list. It does not sync.
func (a *Arrival) Finish(ctx context.Context) error {
	d := a.d
	slices.SortFunc(d.pieces, func(x, y piece) int { return cmp.Compare(x.page, y.page) })
	var pieces []piece
	pages := a.header
	for _, p := range d.pieces {
		pieces, pages = appendPiece(pieces, p), pages+p.count
	}
	if pages != a.staged.pages {
		return fmt.Errorf("pages are missing: %w", errFormat)
	}
	if err := cmp.Or(os.Chtimes(a.staged.path, time.Time{}, time.Unix(0, a.staged.modified)), d.compare(ctx, pieces)); err != nil {
		return err
	}
	if live, _ := d.usage(); 8*live[&a.staged] < 7*a.written.Load() { // the base has much of what has arrived
		delete(live, &a.staged)
		d.keepOnly(slices.Collect(maps.Keys(live)))
	}
	if d.retirePacks(); !a.ofFiles {
		d.defragment()
	}
	draft := a.staged.path
	d.linkPacks()
	err := os.Remove(draft)
	if d.place(); err == nil && d.fresh.pages > 0 {
		d.fresh.file, err = create(d.fresh.path)
	}
	if err == nil && a.ofFiles {
		err = a.copyList(ctx)
	}
	if err == nil {
		err = d.finish(ctx)
	}
	if p := d.damaged.Load(); p != nil && err == nil {
		return p.errDamaged()
	}
	return err
}

func (a *Arrival) copyList(ctx context.Context) error {
	list, err := (&Area{dir: a.d.Dir, listSum: a.d.result.listSum}).openList(savedstate.ListFile)
	if err != nil {
		return fmt.Errorf("the file list: %w", err)
	}
	return errors.Join(WriteFile(ctx, list.Name()+copySuffix, list), list.Close())
}
