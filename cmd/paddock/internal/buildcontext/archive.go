package buildcontext

import (
	"archive/tar"
	"bufio"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"io"
	"io/fs"
	"math/bits"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
)

const (
	minArchive  = 4 << 20 // the average size of an archive, unless that would make too many
	maxArchives = 1000    // in a build request
	headerSize  = 512
)

// modTime is the time of every entry, so that a fresh checkout has the same archives. It is not
// zero, which the ZIP format cannot hold.
var modTime = time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)

// Archive is a part of a context. Its bytes depend only on names, modes and content.
type Archive struct {
	files   Files
	entries []entry
}

// Archives splits the context. Whether an archive ends after a file depends on that file's name
// and size alone, so that a change leaves the other archives as they were.
func (c *Context) Archives() []Archive {
	weight := uint64(c.Bytes) + headerSize*uint64(len(c.entries)) // sizes are not negative
	average := max(minArchive, uint64(1)<<bits.Len64(weight/256))
	var all []Archive
	start := 0
	for i, e := range c.entries {
		sum := sha256.Sum256([]byte(e.name))
		cut := binary.BigEndian.Uint64(sum[:])%average < uint64(e.size)+headerSize // as above
		last := i+1 == len(c.entries)
		if last || len(all) < maxArchives-1 && (cut || uint64(c.entries[i+1].size) >= average) { // as above
			all, start = append(all, Archive{c.files, c.entries[start : i+1]}), i+1
		}
	}
	return all
}

// PackedBytes returns a bound on the size of all archives.
func (c *Context) PackedBytes() int64 {
	size := c.Bytes
	for _, e := range c.entries {
		size += int64(4*headerSize + len(e.name) + len(e.link))
	}
	return size
}

// Write writes the archive to w in tar format, and returns its size.
func (a Archive) Write(ctx context.Context, w io.Writer) (int64, error) {
	c := &counter{w: w}
	err := a.write(ctx, c)
	return c.n, err
}

type counter struct {
	w io.Writer
	n int64
}

func (c *counter) Write(p []byte) (int, error) {
	n, err := c.w.Write(p)
	c.n += int64(n)
	return n, err
}

func (a Archive) write(ctx context.Context, w io.Writer) error {
	buffered := bufio.NewWriterSize(w, 256<<10)
	tw := tar.NewWriter(buffered)
	buf := make([]byte, 256<<10)
	for _, e := range a.entries {
		if err := tw.WriteHeader(e.header()); err != nil {
			return err
		}
		if e.size > 0 {
			if err := a.copyFile(ctx, tw, e, buf); err != nil {
				return err
			}
		}
	}
	if err := tw.Close(); err != nil {
		return err
	}
	return buffered.Flush()
}

func (e entry) header() *tar.Header {
	h := &tar.Header{Typeflag: tar.TypeReg, Name: e.name, Linkname: e.link, Size: e.size, Mode: int64(e.mode.Perm()), ModTime: modTime}
	for bit, value := range map[fs.FileMode]int64{fs.ModeSetuid: 0o4000, fs.ModeSetgid: 0o2000, fs.ModeSticky: 0o1000} {
		if e.mode&bit != 0 {
			h.Mode |= value
		}
	}
	if e.mode.IsDir() {
		h.Typeflag, h.Name = tar.TypeDir, e.name+"/"
	} else if e.link != "" {
		h.Typeflag = tar.TypeSymlink
	}
	return h
}

func (a Archive) copyFile(ctx context.Context, w io.Writer, e entry, buf []byte) error {
	f, err := a.files.Open(e.name)
	if err != nil {
		return fault.Wrap(fault.InvalidInput, err, "read the build context")
	}
	defer f.Close()
	for left := e.size; left > 0 && ctx.Err() == nil; {
		n, err := io.ReadFull(f, buf[:min(left, int64(len(buf)))])
		if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			return fault.New(fault.InvalidInput, "%q changed while the build context was read", e.name)
		}
		if err != nil {
			return fault.Wrap(fault.InvalidInput, err, "read the build context")
		}
		if _, err := w.Write(buf[:n]); err != nil {
			return err
		}
		left -= int64(n)
	}
	return ctx.Err()
}
