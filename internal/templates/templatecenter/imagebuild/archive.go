package imagebuild

import (
	"archive/tar"
	"bufio"
	"bytes"
	"compress/bzip2"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"strings"

	"github.com/therootcompany/xz"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/compression"
	"github.com/paddock-dev/paddock/internal/platform/paxattr"
	"github.com/paddock-dev/paddock/internal/templates/rootfs/source"
	"github.com/paddock-dev/paddock/internal/templates/rootfs/tarfile"
)

const (
	bufferSize = 256 << 10
	blockSize  = 512
)

// archiveKind determines how the names in an archive are interpreted.
type archiveKind int

const (
	layerArchive archiveKind = iota // whiteouts remove files
	plainArchive                    // all names are files
)

// ingest stores an uncompressed tar archive and applies it to t, in one pass.
func (b *builder) ingest(ctx context.Context, t *tree, r io.Reader, kind archiveKind) (Layer, error) {
	out, err := b.spool.createFor(ctx, r)
	if err != nil {
		return Layer{}, err
	}
	limits := b.Limits.Archive()
	limits.AbsoluteNames = limits.AbsoluteNames || kind == plainArchive
	archive := tarfile.NewReaderAt(out.file, out.size, limits)
	if !out.verified {
		archive = tarfile.NewReader(io.TeeReader(bufio.NewReaderSize(r, bufferSize), out), limits)
	}
	t.layer++
	for {
		e, err := archive.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return Layer{}, out.explain(err)
		}
		if err := t.apply(e, out.file, archive.Offset(), kind); err != nil {
			return Layer{}, fmt.Errorf("entry %.200q: %w", e.Name, err)
		}
	}
	if err := archive.Finish(); err != nil {
		return Layer{}, out.explain(err)
	}
	return out.finish()
}

// apply adds an entry whose contents are at offset in blob.
func (t *tree) apply(e *tarfile.Entry, blob *os.File, offset int64, kind archiveKind) error {
	dir, base := path.Split(e.Name)
	if kind == layerArchive && strings.Contains("/"+e.Name, "/"+whiteout) {
		_, n, err := t.resolve(dir, true)
		if err == nil && n != nil && strings.HasPrefix(base, whiteout) {
			t.hide(n, base)
		}
		return err
	}
	at, _, err := t.resolve(e.Name, false)
	if err != nil {
		return err
	}
	i := &inode{Entry: *e, blob: blob, offset: offset}
	i.Name = ""
	if e.Type == tarfile.Link {
		_, target, err := t.resolve(e.Linkname, false)
		if err != nil || target == nil || target.isDir() {
			return fault.New(fault.LayerLink, "hard link target %.200q is missing or a directory", e.Linkname)
		}
		i = target.inode
	}
	if err := t.budget.addHoles(e); err != nil {
		return err
	}
	return t.put(file{at, i})
}

// decompress returns the data of r, which may be compressed in any format that ADD knows.
func (b *builder) decompress(r io.Reader) (io.ReadCloser, error) {
	in := bufio.NewReader(r)
	switch format := compression.Peek(in); format {
	case compression.Gzip, compression.Zstd:
		return source.Decompress(in, format, b.Limits.Source)
	case compression.Bzip2:
		return io.NopCloser(bzip2.NewReader(in)), nil
	case compression.XZ:
		plain, err := xz.NewReader(in, xz.DefaultDictMax)
		return io.NopCloser(plain), err
	default:
		return io.NopCloser(in), nil
	}
}

// unpack returns the tree of a file that is a tar archive, or nil for any other file.
func (b *builder) unpack(ctx context.Context, i *inode) (*tree, error) {
	plain, err := b.decompress(i.open())
	if err != nil {
		return nil, nil //nolint:nilerr // ADD copies a file that it cannot decompress
	}
	defer plain.Close()
	in := bufio.NewReader(plain)
	if head, _ := in.Peek(blockSize); len(head) < blockSize || !isTarHeader(head) {
		return nil, nil
	}
	t := newTree(b.budget)
	_, err = b.ingest(ctx, t, in, plainArchive)
	return t, err
}

func isTarHeader(block []byte) bool {
	_, err := tar.NewReader(bytes.NewReader(block)).Next()
	// An extended header continues beyond the block.
	return err == nil || errors.Is(err, tar.ErrInsecurePath) || errors.Is(err, io.ErrUnexpectedEOF)
}

var typeflags = map[tarfile.Type]byte{
	tarfile.Regular: tar.TypeReg, tarfile.Symlink: tar.TypeSymlink, tarfile.Directory: tar.TypeDir,
	tarfile.FIFO: tar.TypeFifo, tarfile.CharDevice: tar.TypeChar, tarfile.BlockDevice: tar.TypeBlock,
}

// writeArchive writes files as a tar archive. Those that share an inode become hard links.
func writeArchive(w io.Writer, files []file) error {
	out, buffer := tar.NewWriter(w), make([]byte, bufferSize)
	first, at := map[*inode]string{}, map[string]*inode{}
	write := func(f file) error {
		h := &tar.Header{
			Typeflag: typeflags[f.Type], Name: f.path, Linkname: f.Linkname, Mode: int64(f.Mode), Uid: int(f.UID), Gid: int(f.GID),
			ModTime: f.ModTime, Devmajor: int64(f.Major), Devminor: int64(f.Minor),
		}
		if old, ok := at[f.path]; ok { // it can no longer be the target of a link
			delete(first, old)
			delete(at, f.path)
		}
		if name, ok := first[f.inode]; ok {
			h.Typeflag, h.Linkname = tar.TypeLink, name
			return out.WriteHeader(h)
		}
		if f.Type == tarfile.Regular {
			h.Size, first[f.inode], at[f.path] = f.Size, f.path, f.inode
		}
		for _, x := range f.Xattrs {
			if h.PAXRecords == nil {
				h.PAXRecords = map[string]string{}
			}
			key, record := paxattr.Encode(x.Name, x.Value)
			h.PAXRecords[key] = record
		}
		if err := out.WriteHeader(h); err != nil || h.Size == 0 {
			return err
		}
		_, err := io.CopyBuffer(out, f.open(), buffer)
		return err
	}
	for _, f := range files {
		if err := write(f); err != nil {
			return err
		}
	}
	return out.Close()
}
