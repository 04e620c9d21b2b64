package packs

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"iter"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/fail"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
)

// Target names the directories for saving one area. Only Dir must exist.
type Target struct {
	Dir    string
	Base   string // the area that most likely has the same pages
	Origin string // the area from which the sandbox reads the pages that it has not changed
}

// Save is the runtime.Sink that writes areas. After the export, the sandbox may run again, and Finish
// completes them. The caller must call Close.
type Save struct {
	Memory Target // without Dir, only the files are saved
	Files  Target
	Owner  string // a tenant; packs have deleted data, so those of another are not reused
	Limit  int64  // bounds each area and the layer, in bytes
	// Room returns an error unless so many more bytes may be written.
	Room func(bytes int64) error

	memory, files *draft
	listSum       uint32
	pending       int64 // the bytes that Finish will write
}

// draft is an area that is being written.
type draft struct {
	Target
	base, origin *Area
	pieces       []piece
	places       []int64 // of each piece in fresh
	fresh        pack
	result       Area
	damaged      atomic.Pointer[pack]
}

// List implements runtime.Sink.
func (s *Save) List(list io.Reader) (err error) {
	first, firstErr := create(filepath.Join(s.Files.Dir, savedstate.ListFile))
	second, secondErr := create(filepath.Join(s.Files.Dir, savedstate.ListFile+copySuffix))
	defer func() { err = cmp.Or(err, first.Close(), second.Close()) }()
	if err := cmp.Or(firstErr, secondErr); err != nil {
		return err
	}
	var part bytes.Buffer
	for total := int64(0); total <= s.Limit; {
		n, err := part.ReadFrom(io.LimitReader(list, 1<<20))
		if err != nil || n == 0 {
			return err
		}
		if err := s.Room(2 * n); err != nil {
			return err
		}
		total, s.listSum = total+n, crc32.Update(s.listSum, castagnoli(), part.Bytes())
		if _, err := part.WriteTo(io.MultiWriter(first, second)); err != nil {
			return err
		}
	}
	return errTooLarge(s.Limit)
}

func create(path string) (*os.File, error) {
	return os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
}

// Pages implements runtime.Sink. It writes only the pages that nothing but the sandbox has.
func (s *Save) Pages(ctx context.Context, ofFiles bool, runs iter.Seq2[runtime.Run, error]) error {
	slot, target := &s.memory, s.Memory
	if ofFiles {
		slot, target = &s.files, s.Files
	}
	if *slot != nil || target.Dir == "" {
		return fmt.Errorf("unexpected pages: %w", errFormat)
	}
	d := newDraft(target)
	*slot = d
	if err := d.open(s.Owner); err != nil {
		return err
	}
	pieces, err := d.locate(runs, s.Limit)
	if err != nil {
		return err
	}
	if err := d.compare(ctx, pieces); err != nil {
		return err
	}
	if d.retirePacks(); !ofFiles {
		d.defragment()
	}
	d.linkPacks()
	later := d.place()
	if err := s.Room(s.pending + d.fresh.pages*PageSize); err != nil || d.fresh.pages == 0 {
		return err
	}
	s.pending += later * PageSize
	if d.fresh.file, err = create(d.fresh.path); err != nil {
		return err
	}
	if err := d.transfer(ctx, func(p piece) bool { return p.live != nil }); err != nil {
		return err
	}
	return fail.Point("cubelet.save.pages")
}

func newDraft(t Target) *draft { return &draft{Target: t, base: &Area{}, origin: &Area{}} }

// open leaves an area empty if it is missing or unusable.
func (d *draft) open(owner string) (err error) {
	open := func(dir string) *Area {
		if dir == "" {
			return &Area{}
		}
		a, failed := Open(dir)
		switch {
		case failed == nil && a.owner == owner:
			return a
		case failed == nil:
			a.Close()
		case !errors.Is(failed, fault.MemoryImageDamaged):
			err = failed
		}
		return &Area{}
	}
	d.origin, d.base = open(d.Origin), open(d.Base)
	// A pack of both must have one identity.
	for n, e := range d.base.extents {
		if i := slices.IndexFunc(d.origin.packs, func(p *pack) bool { return p.id == e.pack.id }); i >= 0 {
			d.base.extents[n].pack = d.origin.packs[i]
		}
	}
	return err
}

// place lays out the new pack and the index. It returns the number of pages that come from other packs.
func (d *draft) place() (copied int64) {
	_, written := d.usage()
	at := headerPages(written)
	if written > 0 {
		d.fresh = newPack(d.Dir, written)
		d.result.packs = append(d.result.packs, &d.fresh)
	}
	for _, p := range d.pieces {
		if d.places = append(d.places, at); p.write {
			p.pack, p.at, at = &d.fresh, at, at+p.count
		}
		if p.write && p.live == nil {
			copied += p.count
		}
		if n := len(d.result.extents) - 1; n >= 0 && d.result.extents[n].continuesWith(p.extent) {
			d.result.extents[n].count += p.count
		} else {
			d.result.extents = append(d.result.extents, p.extent)
		}
	}
	return copied
}

// transfer reads the selected pieces, and writes those that belong in the new pack.
func (d *draft) transfer(ctx context.Context, selected func(piece) bool) error {
	return parallel(ctx, len(d.pieces), func(i int, buffer *batch) error {
		p := d.pieces[i]
		for done := int64(0); done < p.count && selected(p); done += batchPages {
			data, damaged, err := p.slice(p.page+done, p.page+done+batchPages).read(buffer)
			if err == nil && p.write {
				err = d.fresh.write(data, d.places[i]+done, damaged)
			}
			if err != nil {
				return err
			}
			if damaged != 0 {
				d.damaged.Store(p.pack)
			}
		}
		return nil
	})
}

// Finish validates the list, verifies the pages that were taken over unread, and writes the rest. It does not sync.
// After fault.MemoryImageDamaged the areas are complete too, and the pages that were lost are marked as damaged.
func (s *Save) Finish(ctx context.Context) (damage error) {
	list, err := os.Open(filepath.Join(s.Files.Dir, savedstate.ListFile))
	if err != nil {
		return err
	}
	defer list.Close()
	if s.files == nil || s.memory == nil && s.Memory.Dir != "" {
		return fmt.Errorf("pages are missing: %w", errFormat)
	}
	if err := checkList(ctx, list, s.Limit); err != nil {
		return err
	}
	s.files.result.listSum = s.listSum
	for _, d := range s.drafts() {
		d.result.owner = s.Owner
		if err := d.finish(ctx); err != nil {
			return err
		}
		if p := d.damaged.Load(); p != nil {
			damage = p.errDamaged()
		}
	}
	return damage
}

func (d *draft) finish(ctx context.Context) error {
	err := d.transfer(ctx, func(p piece) bool { return p.live == nil && (p.write || !p.verified) })
	if err == nil && d.fresh.file != nil {
		if err = d.fresh.file.Close(); err == nil && d.damaged.Load() == nil { // otherwise it stays suspect
			err = os.Chtimes(d.fresh.path, time.Time{}, time.Unix(0, d.fresh.modified))
		}
	}
	if err != nil {
		return err
	}
	index, path := d.result.encode(), filepath.Join(d.Dir, indexFile)
	return errors.Join(os.WriteFile(path, index, 0o600), os.WriteFile(path+copySuffix, index, 0o600))
}

func (s *Save) drafts() []*draft {
	return slices.DeleteFunc([]*draft{s.memory, s.files}, func(d *draft) bool { return d == nil })
}

// Close releases the files of the save.
func (s *Save) Close() {
	for _, d := range s.drafts() {
		d.base.Close()
		d.origin.Close()
		_ = d.fresh.file.Close() // Finish has closed it, unless the save failed
	}
}
