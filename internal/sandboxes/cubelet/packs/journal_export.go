package packs

import (
	"archive/tar"
	"bytes"
	"cmp"
	"context"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
)

// maxDepth bounds the recursion. Deeper directories would have names that no list can hold.
const maxDepth = maxText / 2

// Export passes the files to a sink, as the sandbox's kernel would have done. contents is the file with their pages.
func (j *Journal) Export(ctx context.Context, contents io.ReaderAt, to runtime.Sink) error {
	w := walk{Journal: j, ctx: ctx, record: newRecord(), names: map[int64]string{}, links: map[int64]int{}}
	for _, children := range j.children {
		for _, child := range children {
			w.links[child]++
		}
	}
	if err := w.add(j.root, []byte("."), 0, 0); err != nil {
		return cmp.Or(ctx.Err(), errJournal(err))
	}
	if err := to.List(bytes.NewReader(w.list)); err != nil {
		return err
	}
	slices.SortFunc(w.runs, func(a, b runtime.Run) int { return cmp.Compare(a.Offset, b.Offset) })
	return to.Pages(ctx, true, func(yield func(runtime.Run, error) bool) {
		end := int64(0)
		for _, r := range w.runs {
			if r.From != nil {
				r.From = contents
			}
			if r.Offset < end {
				yield(r, errJournal(errFormat))
				return
			}
			end = r.Offset + r.Length
			if !yield(r, nil) {
				return
			}
		}
	})
}

// walk derives the list and the runs of pages from a journal.
type walk struct {
	*Journal
	ctx    context.Context
	record *record
	links  map[int64]int
	names  map[int64]string // of the inodes that are in the list; empty unless they have several links
	list   []byte
	runs   []runtime.Run
}

// inContents stands for the file with the pages during a walk.
var inContents io.ReaderAt = strings.NewReader("")

// add appends an inode and its descendants. The first common bytes of path are its parent's.
func (w *walk) add(number int64, path []byte, common, depth int) error {
	d, whole := w.record, w.inodes[number]
	d.reset(whole)
	e := d.entry("")
	first, listed := w.names[number]
	d.require(e.Name == "" && e.Typeflag != tar.TypeLink && len(path) <= maxText && depth < maxDepth)
	d.require(!listed || e.Typeflag != tar.TypeDir && first != "")
	d.require(int64(len(w.list)+len(w.runs)*recordCost) <= w.limit)
	// An entry without a name begins with its type and two zeros.
	const nameEnd = 3
	d.require(bytes.HasPrefix(whole, []byte{e.Typeflag, 0, 0}))
	if err := cmp.Or(d.err, w.ctx.Err()); err != nil {
		return err
	}
	if listed {
		w.list = appendText(appendText(appendNumbers(w.list, tar.TypeLink, int64(common)), string(path[common:])), first)
		w.list = appendNumbers(w.list, e.Mode, int64(e.Uid), int64(e.Gid), e.ModTime.UnixNano(), e.AccessTime.UnixNano(), 0, 0, 0, 0, 0)
		return nil
	}
	w.names[number] = ""
	if w.links[number] > 1 {
		w.names[number] = string(path)
		w.limit -= int64(len(path))
	}
	w.list = appendText(appendNumbers(w.list, int64(e.Typeflag), int64(common)), string(path[common:]))
	w.list = append(w.list, whole[nameEnd:len(whole)-len(d.rest())]...)
	w.addRuns(e.spans)
	if d.err != nil || e.Typeflag != tar.TypeDir {
		return d.err
	}
	children := w.children[number]
	for _, name := range slices.Sorted(maps.Keys(children)) {
		if name == "" || name == "." || name == ".." || strings.ContainsAny(name, "/\x00") {
			return errFormat
		}
		if err := w.add(children[name], append(append(path, '/'), name...), len(path), depth+1); err != nil {
			return err
		}
	}
	return nil
}

// addRuns divides the pages of a file between the contents and the runs in packs, which are the rest of its record.
func (w *walk) addRuns(spans []span) {
	d := w.record
	next := func() (r runtime.Run) {
		r.Length = d.upTo(maxPages * PageSize)
		if r.Length > 0 {
			r.Offset = d.upTo(maxPages * PageSize)
		}
		return r
	}
	packed := next()
	for _, s := range spans {
		for at, end := s.at, s.at+(s.Length+PageSize-1)&^(PageSize-1); at < end && d.err == nil; {
			r := runtime.Run{Offset: at, Length: end - at, From: inContents, At: at}
			if packed.Length > 0 && packed.Offset == at {
				r, packed = packed, next()
			} else if packed.Length > 0 && at < packed.Offset && packed.Offset < end {
				r.Length = packed.Offset - at
			}
			at += r.Length
			d.require(at <= end && (r.Offset|r.Length)%PageSize == 0 && at <= maxPages*PageSize/2)
			w.runs = append(w.runs, r)
		}
	}
	d.require(packed.Length == 0)
}

func appendText(b []byte, text string) []byte {
	return append(appendNumbers(b, int64(len(text))), text...)
}
