package backup

import (
	"archive/tar"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"github.com/klauspost/compress/zstd"
	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/platform/ctxio"
)

// writer writes an archive.
type writer struct {
	ctx    context.Context
	out    io.Writer
	sum    hash.Hash
	zstd   *zstd.Encoder
	tar    *tar.Writer
	linked map[inode]string // the first name of each file that has several
}

// inode includes the modification time, because the number of a deleted file is reused.
type inode struct {
	device, number uint64
	modified       int64
}

func inodeOf(info fs.FileInfo) inode {
	st := info.Sys().(*syscall.Stat_t)
	return inode{st.Dev, st.Ino, info.ModTime().UnixNano()}
}

func newWriter(ctx context.Context, out io.Writer) (*writer, error) {
	w := &writer{ctx: ctx, out: out, sum: sha256.New(), linked: map[inode]string{}}
	var err error
	w.zstd, err = zstd.NewWriter(io.MultiWriter(out, w.sum), zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1))
	w.tar = tar.NewWriter(w.zstd)
	return w, err
}

// finish completes the archive. Without it, no restore accepts what was written.
func (w *writer) finish() error {
	if err := errors.Join(w.tar.Close(), w.zstd.Close()); err != nil {
		return err
	}
	_, err := w.out.Write(w.sum.Sum([]byte(trailerHeader)))
	return err
}

func (w *writer) json(name string, v any) error {
	text, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return w.data(name, text)
}

func (w *writer) data(name string, content []byte) error {
	err := w.tar.WriteHeader(&tar.Header{Name: name, Mode: 0o600, Size: int64(len(content)), ModTime: time.Now()})
	if err == nil {
		_, err = w.tar.Write(content)
	}
	return err
}

// file adds an open file, which may be deleted meanwhile but must not change.
func (w *writer) file(name string, f *os.File) error {
	info, err := f.Stat()
	if err != nil {
		return err
	}
	if info.Sys().(*syscall.Stat_t).Nlink > 1 {
		return w.linkOrCopy(name, f, info, info.Size())
	}
	return w.copy(name, f, info, info.Size(), extentsOf(f, info.Size()))
}

// linkOrCopy adds the first size bytes of a file that may have several names.
func (w *writer) linkOrCopy(name string, f *os.File, info fs.FileInfo, size int64) error {
	if first := w.linked[inodeOf(info)]; first != "" {
		return w.tar.WriteHeader(&tar.Header{Name: name, Mode: int64(info.Mode().Perm()), ModTime: info.ModTime(), Typeflag: tar.TypeLink, Linkname: first})
	}
	w.linked[inodeOf(info)] = name
	return w.copy(name, f, info, size, extentsOf(f, size))
}

// copy adds a file of the given size, which has data only in the extents.
func (w *writer) copy(name string, f io.ReaderAt, info fs.FileInfo, size int64, extents []extent) error {
	h := &tar.Header{Name: name, Mode: int64(info.Mode().Perm()), ModTime: info.ModTime(), Size: dataBytes(extents)}
	sparse := h.Size < size
	if sparse {
		h.Name, h.PAXRecords = name+sparseSuffix, map[string]string{sizeRecord: strconv.FormatInt(size, 10)}
		h.Size += int64(len(extents) * binary.Size(extent{}))
	}
	err := w.tar.WriteHeader(h)
	for _, e := range extents {
		if err == nil && sparse {
			err = binary.Write(w.tar, binary.BigEndian, e)
		}
		if err == nil {
			_, err = io.CopyN(w.tar, ctxio.Reader(w.ctx, io.NewSectionReader(f, e.Offset, e.Length)), e.Length)
		}
	}
	if err != nil {
		return fmt.Errorf("copy %s: %w", name, err)
	}
	return nil
}

func dataBytes(extents []extent) (n int64) {
	for _, e := range extents {
		n += e.Length
	}
	return n
}

// extentsOf returns the parts of f that are not holes, or all of it if the file system cannot tell.
func extentsOf(f *os.File, size int64) (list []extent) {
	for end := int64(0); end < size; {
		start, err := f.Seek(end, unix.SEEK_DATA)
		if errors.Is(err, unix.ENXIO) || err == nil && start >= size {
			break
		}
		if err == nil {
			end, err = f.Seek(start, unix.SEEK_HOLE)
		}
		if err != nil || end <= start {
			return []extent{{0, size}}
		}
		list = append(list, extent{start, min(end, size) - start})
	}
	return list
}

// path adds the regular file at from, following links. A missing one is no error: a running
// server deletes files at any time.
func (w *writer) path(name, from string) error {
	f, err := openRegular(from)
	if f == nil {
		return err
	}
	defer f.Close()
	return w.file(name, f)
}

// openRegular returns nil if there is no regular file at path.
func openRegular(path string) (*os.File, error) {
	info, err := os.Stat(path)
	var f *os.File
	if err == nil && info.Mode().IsRegular() {
		f, err = os.Open(path)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return f, err
}

// tree adds the files below dir whose base names keep accepts.
func (w *writer) tree(name, dir string, keep func(base string) bool) error {
	return walk(dir, func(relative string) error {
		if !keep(path.Base(relative)) {
			return nil
		}
		return w.path(path.Join(name, relative), filepath.Join(dir, relative))
	})
}

// walk calls each for everything below dir that is not a directory. dir may be a link, or missing.
func walk(dir string, each func(relative string) error) error {
	return fs.WalkDir(os.DirFS(dir), ".", func(relative string, d fs.DirEntry, err error) error {
		switch {
		case errors.Is(err, fs.ErrNotExist):
			return nil
		case err != nil:
			return fmt.Errorf("%s: %w", dir, err)
		case d.IsDir() && relative == lostAndFound:
			return fs.SkipDir
		case d.IsDir():
			return nil
		}
		return each(relative)
	})
}
