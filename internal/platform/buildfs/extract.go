package buildfs

import (
	"archive/tar"
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/platform/paxattr"
)

const copyBuffer = 256 << 10

// Extract applies a sequence of layers, replacing existing files. Each entry's parent must exist or come
// earlier.
func (r *Root) Extract(layers io.Reader) error {
	r.stale = true
	for in, buffer := bufio.NewReaderSize(layers, copyBuffer), make([]byte, copyBuffer); ; {
		if _, err := in.Peek(1); errors.Is(err, io.EOF) {
			return nil
		}
		if err := r.extractLayer(tar.NewReader(in), buffer, r.extract); err != nil {
			return err
		}
	}
}

func (r *Root) extractLayer(in *tar.Reader, buffer []byte, extract func(*tar.Header, io.Reader, []byte) error) error {
	var dirs []*tar.Header
	for {
		h, err := in.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return err
		}
		if h.Name = path.Clean("/" + h.Name)[1:]; r.isSandboxPath(h.Name) || h.Typeflag == tar.TypeLink && r.isSandboxPath(h.Linkname) {
			continue
		}
		if err := extract(h, in, buffer); err != nil {
			return fmt.Errorf("/%s: %w", h.Name, err)
		}
		if h.Typeflag == tar.TypeDir {
			dirs = append(dirs, &tar.Header{Name: h.Name, ModTime: h.ModTime})
		}
	}
	for _, h := range dirs { // new entries have changed their times
		if err := setTime(r.path(h.Name), h); err != nil {
			return fmt.Errorf("/%s: %w", h.Name, err)
		}
	}
	return nil
}

func (r *Root) extract(h *tar.Header, data io.Reader, buffer []byte) error {
	dir, base := path.Split(h.Name)
	if gone, ok := strings.CutPrefix(base, whiteout); ok {
		return os.RemoveAll(r.path(dir + gone))
	}
	if h.Typeflag == tar.TypeChar || h.Typeflag == tar.TypeBlock {
		return nil // a sandbox cannot create them
	}
	at := r.path(h.Name)
	err := r.create(at, h, data, buffer)
	if errors.Is(err, unix.EEXIST) {
		if info, statErr := os.Lstat(at); statErr == nil && info.IsDir() && h.Typeflag == tar.TypeDir {
			err = nil
		} else if err = os.RemoveAll(at); err == nil {
			err = r.create(at, h, data, buffer)
		}
	}
	if err != nil || h.Typeflag == tar.TypeLink {
		return err
	}
	if err := unix.Lchown(at, h.Uid, h.Gid); err != nil {
		return err
	}
	if h.Typeflag != tar.TypeSymlink {
		if err := unix.Chmod(at, uint32(h.Mode&0o7777)); err != nil {
			return err
		}
	}
	for key, record := range h.PAXRecords {
		if name, value, ok := paxattr.Decode(key, record); ok {
			// The runtime supports only some attributes. The image keeps the others unless the file changes.
			_ = unix.Lsetxattr(at, name, []byte(value), 0)
		}
	}
	return setTime(at, h)
}

func (r *Root) create(at string, h *tar.Header, data io.Reader, buffer []byte) error {
	switch h.Typeflag {
	case tar.TypeDir:
		return unix.Mkdir(at, 0o700)
	case tar.TypeSymlink:
		return unix.Symlink(h.Linkname, at)
	case tar.TypeLink:
		return unix.Linkat(unix.AT_FDCWD, r.path(h.Linkname), unix.AT_FDCWD, at, 0)
	case tar.TypeFifo:
		return unix.Mkfifo(at, 0o600)
	case tar.TypeReg:
		// os.OpenFile makes several more system calls, which are expensive under gVisor.
		fd, err := unix.Open(at, unix.O_WRONLY|unix.O_CREAT|unix.O_EXCL|unix.O_CLOEXEC, 0o600)
		if err != nil {
			return err
		}
		_, err = io.CopyBuffer(descriptor(fd), data, buffer)
		return errors.Join(err, unix.Close(fd))
	}
	return fmt.Errorf("unsupported entry type %q", h.Typeflag)
}

// descriptor writes to a regular file.
type descriptor int

func (d descriptor) Write(p []byte) (done int, err error) {
	for done < len(p) {
		n, err := unix.Write(int(d), p[done:])
		if err != nil && !errors.Is(err, unix.EINTR) {
			return done, err
		}
		done += max(n, 0)
	}
	return done, nil
}

func setTime(at string, h *tar.Header) error {
	t := unix.Timespec{Sec: h.ModTime.Unix(), Nsec: int64(h.ModTime.Nanosecond())}
	return unix.UtimesNanoAt(unix.AT_FDCWD, at, []unix.Timespec{t, t}, unix.AT_SYMLINK_NOFOLLOW)
}
