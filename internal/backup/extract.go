package backup

import (
	"archive/tar"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/klauspost/compress/zstd"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/ctxio"
)

const (
	maxWindow   = 64 << 20 // bytes of memory that decompression may take
	maxMetaSize = 64 << 20 // of a file in metaDir, some of which are read into memory
)

// extract unpacks only regular files and hard links to them, and only below dir.
func extract(ctx context.Context, body io.Reader, dir string) error {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	plain, err := zstd.NewReader(body, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(maxWindow))
	if err != nil {
		return err
	}
	defer plain.Close()
	for archive := tar.NewReader(ctxio.Reader(ctx, plain)); ; {
		h, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err == nil {
			err = extractEntry(root, h, archive)
		}
		var onDisk *fs.PathError
		switch {
		case err == nil:
		case errors.As(err, &onDisk) && !errors.Is(err, fs.ErrExist), isFull(err):
			return err
		default:
			return coded(err, fault.BackupInvalid, "unpack the archive")
		}
	}
}

// allowed reports whether name is a clean path in a part of the data directory that backups cover.
func allowed(name string) bool {
	top, _, nested := strings.Cut(name, "/")
	return fs.ValidPath(name) && (name == databaseName || nested && slices.Contains([]string{metaDir, durableDir, "secrets", "artifacts", "objects", "cubelet"}, top))
}

func extractEntry(root *os.Root, h *tar.Header, content io.Reader) (err error) {
	name, size := h.Name, h.Size
	record, sparse := h.PAXRecords[sizeRecord]
	if sparse {
		name = strings.TrimSuffix(name, sparseSuffix)
		size, err = strconv.ParseInt(record, 10, 64)
	}
	link, meta := h.Typeflag == tar.TypeLink, strings.HasPrefix(name, metaDir+"/")
	switch {
	case !allowed(name), link && (!allowed(h.Linkname) || name == manifestName || name == settingsName || name == configName):
		return invalid("entry %.200q has an unsafe path", h.Name)
	case !link && h.Typeflag != tar.TypeReg:
		return invalid("entry %.200q is not a regular file", h.Name)
	case err != nil, size < 0, meta && size > maxMetaSize:
		return invalid("entry %.200q has an invalid size", h.Name)
	}
	if err := root.MkdirAll(path.Dir(name), 0o700); err != nil {
		return err
	}
	if link {
		return root.Link(h.Linkname, name)
	}
	f, err := root.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, fs.FileMode(h.Mode&0o644|0o400))
	if err != nil {
		return err
	}
	if sparse {
		err = writeExtents(f, size, content)
	} else {
		_, err = io.Copy(f, content)
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return err
	}
	return root.Chtimes(name, h.ModTime, h.ModTime) // garbage collection goes by the age of files
}

func writeExtents(f *os.File, size int64, content io.Reader) error {
	for {
		var e extent
		switch err := binary.Read(content, binary.BigEndian, &e); {
		case errors.Is(err, io.EOF):
			return f.Truncate(size)
		case err != nil:
			return err
		case e.Offset < 0 || e.Length < 0 || e.Offset > size || e.Length > size-e.Offset:
			return invalid("a sparse file has data outside its size")
		}
		if _, err := io.CopyN(io.NewOffsetWriter(f, e.Offset), content, e.Length); err != nil {
			return err
		}
	}
}
