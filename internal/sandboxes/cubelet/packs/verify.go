package packs

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"os"
	"slices"
)

// Verify reads the live pages of the area in dir, and the list of an area of files. With quick, it reads
// only suspect packs.
func Verify(ctx context.Context, dir string, ofFiles, quick bool) error {
	a, err := Open(dir)
	if err != nil {
		return err
	}
	defer a.Close()
	if ofFiles {
		list, err := a.intactList()
		if err != nil {
			return err
		}
		_ = list.Close() // it was only read
	}
	selected := slices.DeleteFunc(slices.Clone(a.packs), func(p *pack) bool { return quick && !p.suspect() })
	var tasks []extent
	for _, e := range a.extents {
		for page := e.page; page < e.end() && slices.Contains(selected, e.pack); page += taskPages {
			tasks = append(tasks, e.slice(page, page+taskPages))
		}
	}
	return parallel(ctx, len(tasks), func(i int, buffer *batch) error {
		for e := range a.between(tasks[i].page, tasks[i].end()) {
			if e.pack.read(buffer[:e.count*PageSize], e.at) != 0 {
				return e.pack.errDamaged()
			}
		}
		return nil
	})
}

// Repair rewrites damaged pages in their packs, which repairs every state and running sandbox that shares them.
// derived is a result of Image.Pages, Area.Pages or Area.Layer, and intact is a copy of it. A page stays damaged
// unless the copy matches its checksum.
func Repair(ctx context.Context, derived *io.SectionReader, intact io.ReaderAt) (err error) {
	outer, _, _ := derived.Outer()
	buffer, written := new(batch), map[*pack]*os.File{}
	for _, p := range outer.(*view).parts { // see view.reader
		a, ok := p.from.(*Area)
		if !ok || p.at%PageSize != 0 {
			continue
		}
		source := io.NewSectionReader(intact, p.start, p.length)
		for e := range a.between(p.at/PageSize, (p.at+p.length+PageSize-1)/PageSize) {
			if err = cmp.Or(err, ctx.Err()); err == nil && e.pack != nil {
				err = e.repair(buffer, source, e.page*PageSize-p.at, written)
			}
		}
	}
	for _, f := range written {
		err = errors.Join(err, f.Sync(), f.Close())
	}
	return err
}

// repair is Repair for at most a batch, which source has at offset. It adds the pack that it opens to written.
func (e extent) repair(buffer *batch, source io.ReaderAt, offset int64, written map[*pack]*os.File) (err error) {
	p, sum := e.pack, make([]byte, crc32.Size)
	damaged := p.read(buffer[:e.count*PageSize], e.at) // leaves those pages zero, as is the rest of a file's last one
	for i := range e.count {
		if !damaged.has(i) {
			continue
		}
		page := pageOf(buffer[:], i)
		_, _ = source.ReadAt(page, offset+i*PageSize) // the checksum decides
		if n, _ := p.file.ReadAt(sum, (e.at+i)*crc32.Size); n < len(sum) || p.sum(page) != binary.LittleEndian.Uint32(sum) {
			continue
		}
		if written[p] == nil {
			if written[p], err = os.OpenFile(p.path, os.O_WRONLY, 0); err != nil {
				return err
			}
		}
		if _, err := written[p].WriteAt(page, (e.at+i)*PageSize); err != nil {
			return err
		}
	}
	return nil
}
