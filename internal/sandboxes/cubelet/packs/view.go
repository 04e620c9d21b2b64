package packs

import (
	"io"
	"os"
	"sort"
)

// view is a file that consists of parts of others.
type view struct {
	parts []part
	size  int64
}

type part struct {
	from              io.ReaderAt
	start, at, length int64 // start is in the view, and at in from
}

func (v *view) add(from io.ReaderAt, at, length int64) {
	if n := len(v.parts) - 1; n >= 0 && v.parts[n].from == from && v.parts[n].at+v.parts[n].length == at {
		v.parts[n].length += length
	} else if length > 0 {
		v.parts = append(v.parts, part{from, v.size, at, length})
	}
	v.size += length
}

func (v *view) reader() *io.SectionReader { return io.NewSectionReader(v, 0, v.size) }

// ReadAt relies on reader to stay within the view.
func (v *view) ReadAt(p []byte, offset int64) (done int, err error) {
	i := sort.Search(len(v.parts), func(i int) bool { return v.parts[i].start > offset }) - 1
	var n int
	for ; done < len(p) && err == nil; i, done = i+1, done+n {
		part := v.parts[i]
		skip := offset + int64(done) - part.start
		n, err = part.from.ReadAt(p[done:][:min(int64(len(p)-done), part.length-skip)], part.at+skip)
	}
	return done, err
}

// spool collects bytes in memory, and moves them to an unnamed file in dir if they are many.
type spool struct {
	dir     string
	file    *os.File
	flushed int64
	tail    []byte
}

const maxSpoolMemory = 4 << 20

func (s *spool) size() int64 { return s.flushed + int64(len(s.tail)) }

func (s *spool) Write(p []byte) (_ int, err error) {
	if s.tail = append(s.tail, p...); len(s.tail) < maxSpoolMemory {
		return len(p), nil
	}
	if s.file == nil {
		if s.file, err = os.CreateTemp(s.dir, "*.tmp"); err == nil {
			err = os.Remove(s.file.Name())
		}
	}
	if err == nil {
		_, err = s.file.Write(s.tail)
	}
	s.flushed, s.tail = s.size(), s.tail[:0]
	return len(p), err
}

func (s *spool) ReadAt(p []byte, offset int64) (n int, err error) {
	if offset < s.flushed {
		if n, err = s.file.ReadAt(p[:min(int64(len(p)), s.flushed-offset)], offset); err != nil {
			return n, err
		}
	}
	return n + copy(p[n:], s.tail[max(0, offset-s.flushed):]), nil
}
