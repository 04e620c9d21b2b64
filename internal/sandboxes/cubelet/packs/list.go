package packs

import (
	"archive/tar"
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/layer"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
)

// The list describes the upper directory of a sandbox's root, parents first. The sandbox's kernel writes it, so
// it is untrusted. Numbers are varints, and a text is its length and its bytes. An entry has:
//
//   - its tar type, the number of bytes that its name shares with the previous one, and the rest of its name;
//   - its link target, mode, user, group, modification and access time in nanoseconds, device numbers and size;
//   - the number of its PAX records, and the key and value of each;
//   - for each span of data, its length, its offset in the file and its offset in the area; then a zero.

const (
	maxSpans  = 4<<20 - 1 // what a layer can hold
	tarBlock  = 512
	maxHeader = 4096 // the longest name or target that surely fits in a tar header
)

type entry struct {
	*tar.Header
	spans []span
}

type span struct {
	layer.Span
	at int64
}

func (d *decoder) entry(previous string) entry {
	h := &tar.Header{Typeflag: byte(d.upTo(tar.TypeFifo))}
	h.Name = previous[:d.upTo(int64(len(previous)))]
	h.Name += d.text()
	h.Linkname, h.Mode, h.Uid, h.Gid = d.text(), d.upTo(math.MaxUint16), int(d.upTo(math.MaxUint32)), int(d.upTo(math.MaxUint32))
	h.ModTime, h.AccessTime = time.Unix(0, d.number()), time.Unix(0, d.number())
	h.Devmajor, h.Devminor, h.Size = d.upTo(math.MaxUint32), d.upTo(math.MaxUint32), d.upTo(math.MaxInt64)
	d.require(h.Typeflag == tar.TypeReg || h.Typeflag > tar.TypeReg && h.Size == 0)
	d.require(len(h.Name) <= maxText && !strings.ContainsRune(h.Name, 0) && !strings.ContainsRune(h.Linkname, 0))
	for n, size := d.upTo(maxText), 0; n > 0 && d.err == nil; n-- {
		if h.PAXRecords == nil {
			h.PAXRecords = map[string]string{}
		}
		key, value := d.text(), d.text()
		h.PAXRecords[key], size = value, size+len(key)+len(value)
		d.require(size <= maxText)
	}
	e := entry{Header: h}
	for end := int64(0); ; {
		var s span
		if s.Length = d.upTo(h.Size); s.Length == 0 {
			return e
		}
		s.Offset, s.at = d.upTo(h.Size-s.Length), d.upTo(maxPages*PageSize-s.Length)
		d.require(s.Offset >= end && len(e.spans) < maxSpans)
		e.spans, end = append(e.spans, s), s.Offset+s.Length
	}
}

func readList(ctx context.Context, list io.Reader, visit func(entry) error) error {
	d := decoder{in: bufio.NewReaderSize(list, 64<<10)}
	for name := ""; ; {
		if _, err := d.in.Peek(1); errors.Is(err, io.EOF) {
			return nil
		}
		e := d.entry(name)
		if err := cmp.Or(d.err, ctx.Err()); err != nil {
			return fmt.Errorf("the file list: %w", err)
		}
		name = e.Name
		if err := visit(e); err != nil {
			return fmt.Errorf("%.200q: %w", "/"+layer.Clean(name), err)
		}
	}
}

// checkList returns an error unless a layer can be derived from the list, of about limit bytes at most.
func checkList(ctx context.Context, list io.Reader, limit int64) error {
	remaining, zeros := limit, &Area{}
	add := layer.Converter(func(h *tar.Header, _ io.Reader) error {
		remaining -= 2*tarBlock + int64(len(h.Name)+len(h.Linkname)) + h.Size
		for key, value := range h.PAXRecords {
			remaining -= int64(len(key) + len(value))
		}
		if remaining < 0 {
			return errTooLarge(limit)
		}
		// Encoding is slow, and cannot fail for an ordinary entry.
		if len(h.PAXRecords) == 0 && h.Devmajor|h.Devminor == 0 && len(h.Name)+len(h.Linkname) <= maxHeader {
			return nil
		}
		return tar.NewWriter(io.Discard).WriteHeader(h)
	})
	return readList(ctx, list, func(e entry) error {
		var stored int64 // at most e.Size
		for _, s := range e.spans {
			stored += s.Length
		}
		if stored > remaining {
			return errTooLarge(limit)
		}
		return add(e.Header, zeros.bodyOf(e))
	})
}

func errTooLarge(limit int64) error {
	return fault.Wrap(fault.ArchiveRefused, layer.ErrTooLarge, "the saved state takes more than %d MiB", limit>>20)
}

// eachEntry reads an intact copy of the list.
func (a *Area) eachEntry(ctx context.Context, visit func(entry) error) error {
	f, err := a.intactList()
	if err != nil {
		return err
	}
	defer f.Close()
	return readList(ctx, f, visit)
}

func (a *Area) intactList() (*os.File, error) {
	f, err := a.openList(savedstate.ListFile)
	if err != nil {
		f, err = a.openList(savedstate.ListFile + copySuffix)
	}
	if err != nil {
		return nil, savedstate.Damaged(savedstate.ListFile, err)
	}
	return f, nil
}

func (a *Area) openList(name string) (*os.File, error) {
	f, err := os.Open(filepath.Join(a.dir, name))
	if err != nil {
		return nil, err
	}
	sum := crc32.New(castagnoli())
	if _, err := io.Copy(sum, io.NewSectionReader(f, 0, math.MaxInt64)); err != nil || sum.Sum32() != a.listSum {
		return nil, errors.Join(cmp.Or(err, errChecksum), f.Close())
	}
	return f, nil
}
