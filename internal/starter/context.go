package starter

import (
	"archive/tar"
	"context"
	"errors"
	"io"
	"os"
	"path"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/starter/debian"
)

const parallelDownloads = 4

// WriteScripts writes the part of the build context that is not packages, as a tar archive.
func WriteScripts(w io.Writer) error {
	archive := tar.NewWriter(w)
	if err := archive.AddFS(files); err != nil {
		return err
	}
	return archive.Close()
}

// Write downloads the set, and writes its part of the build context as a tar archive. The same
// packages give the same bytes. It calls done, from several goroutines, after each download.
func (s Set) Write(ctx context.Context, w io.Writer, done func(*debian.Package)) error {
	debs := make([]*os.File, len(s.Packages))
	for i := range debs {
		f, err := TempFile()
		if err != nil {
			return err
		}
		defer f.Close()
		debs[i] = f
	}
	group, groupCtx := errgroup.WithContext(ctx)
	group.SetLimit(parallelDownloads)
	for i, p := range s.Packages {
		group.Go(func() error {
			err := p.Download(groupCtx, debs[i])
			if err == nil {
				done(p)
			}
			return err
		})
	}
	if err := group.Wait(); err != nil {
		return err
	}
	archive := tar.NewWriter(w)
	for i, p := range s.Packages {
		if err := addFile(archive, path.Join(s.Name, p.Name+".deb"), debs[i]); err != nil {
			return err
		}
	}
	if s.Name == coreSet {
		if err := s.addRoot(ctx, archive, debs); err != nil {
			return err
		}
	}
	return archive.Close()
}

// addRoot adds root.tar, with the files of all packages. It is enough to run dpkg.
func (s Set) addRoot(ctx context.Context, archive *tar.Writer, debs []*os.File) error {
	f, err := TempFile()
	if err != nil {
		return err
	}
	defer f.Close()
	root := tar.NewWriter(f)
	for i, p := range s.Packages {
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := copyFiles(root, io.NewSectionReader(debs[i], 0, p.Size)); err != nil {
			return fault.Wrap(fault.ArchiveRefused, err, "unpacking package %s", p.Name)
		}
	}
	if err := root.Close(); err != nil {
		return err
	}
	return addFile(archive, "root.tar", f)
}

// Directories whose files dpkg does not need; bootstrap.sh decides which of them are installed.
var documentation = []string{"./usr/share/doc/", "./usr/share/info/", "./usr/share/locale/", "./usr/share/man/"}

func copyFiles(to *tar.Writer, deb io.Reader) error {
	from, err := debian.Files(deb)
	if err != nil {
		return err
	}
	for {
		h, err := from.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if slices.ContainsFunc(documentation, func(dir string) bool { return strings.HasPrefix(h.Name, dir) }) {
			continue
		}
		if err := to.WriteHeader(h); err != nil {
			return err
		}
		if _, err := io.Copy(to, from); err != nil { //nolint:gosec // Debian signed the package
			return err
		}
	}
}

func addFile(archive *tar.Writer, name string, f *os.File) error {
	info, err := f.Stat()
	if err != nil {
		return err
	}
	if err := archive.WriteHeader(&tar.Header{Name: name, Mode: 0o644, Size: info.Size(), ModTime: time.Unix(0, 0)}); err != nil {
		return err
	}
	_, err = io.Copy(archive, io.NewSectionReader(f, 0, info.Size()))
	return err
}

// TempFile returns a file without a name, so that nothing is left however the process ends.
func TempFile() (*os.File, error) {
	f, err := os.CreateTemp("", "paddock-starter-")
	if err != nil {
		return nil, &fault.Error{Code: fault.InvalidInput, Message: "creating a temporary file", Cause: err, Remedy: "set TMPDIR to a writable directory"}
	}
	return f, os.Remove(f.Name())
}
