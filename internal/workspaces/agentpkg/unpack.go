package agentpkg

import (
	"archive/tar"
	"bufio"
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"syscall"

	"github.com/klauspost/compress/zstd"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/compression"
)

const (
	maxWindow = 32 << 20 // bounds the decoder's memory
	// System calls are expensive under gVisor, so reads and writes are large.
	bufferSize = 1 << 20
)

// Unpack extracts a package into dir, an empty directory, and returns its manifest. Everything
// becomes readable by all and writable only by the caller. After an error, the caller removes dir.
//
// Unpack may stop before the end of r, and does not read r after it returns.
func Unpack(r io.Reader, dir string) (*Manifest, error) {
	buffered := bufio.NewReaderSize(r, bufferSize)
	r = buffered
	if compression.Peek(buffered) == compression.Zstd {
		z, err := zstd.NewReader(buffered, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(maxWindow), zstd.WithDecoderLowmem(false))
		if err != nil {
			return nil, err
		}
		defer z.Close()
		r = z
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil, err
	}
	defer root.Close()
	u := &unpacker{root: root, dirs: map[string]bool{".": true}, buffer: make([]byte, bufferSize)}
	if err := u.unpack(tar.NewReader(r)); err != nil {
		return nil, unpackError(err)
	}
	return Load(dir)
}

func unpackError(err error) error {
	switch {
	case errors.Is(err, fault.AgentPackageInvalid):
		return err
	case errors.Is(err, syscall.ENOSPC):
		return fault.Wrap(fault.SandboxDiskFull, err, "unpack the agent package")
	}
	return fault.Wrap(fault.AgentPackageInvalid, err, "unpack the agent package")
}

type unpacker struct {
	checker
	root   *os.Root
	dirs   map[string]bool // those that exist
	buffer []byte
}

func (u *unpacker) unpack(archive *tar.Reader) error {
	for {
		h, err := archive.Next()
		if err == io.EOF { //nolint:errorlint // only the bare value is the archive's end
			break
		} else if err != nil {
			return err
		}
		if err := u.extract(h, archive); err != nil {
			return err
		}
	}
	// Links come last, and their directories exist, so nothing is written through a link.
	for _, link := range u.links {
		if err := u.root.Symlink(link.Linkname, link.Name); err != nil {
			return err
		}
	}
	if err := u.checkLinks(u.root); err != nil {
		return err
	}
	return u.root.Chmod(".", 0o755)
}

func (u *unpacker) extract(h *tar.Header, content io.Reader) error {
	if err := u.check(h); err != nil {
		return err
	}
	if h.Typeflag == tar.TypeDir {
		return u.mkdir(h.Name)
	}
	if err := u.mkdir(path.Dir(h.Name)); err != nil || h.Typeflag != tar.TypeReg {
		return err
	}
	f, err := u.root.OpenFile(h.Name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = io.CopyBuffer(struct{ io.Writer }{f}, content, u.buffer) // hides ReadFrom, which ignores the buffer
	return errors.Join(err, f.Chmod(fs.FileMode(h.Mode)), f.Close())
}

func (u *unpacker) mkdir(name string) error {
	if u.dirs[name] {
		return nil
	}
	if err := u.mkdir(path.Dir(name)); err != nil {
		return err
	}
	if u.dirs[name] = true; len(u.dirs) > maxEntries {
		return invalid("the package has more than %d directories", maxEntries)
	}
	if err := u.root.Mkdir(name, 0o755); err != nil {
		return err
	}
	return u.root.Chmod(name, 0o755) // whatever the umask
}
