package buildcontext

import (
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/paddock-dev/paddock/internal/platform/localfs"
)

// Files is a tree of files from which a context is selected.
type Files interface {
	// Name describes the tree in messages.
	Name() string
	// List returns the sorted names in a directory.
	List(dir string) ([]string, error)
	// Stat describes a file, and follows no link. Without details, only the mode is needed.
	Stat(name string, details bool) (mode fs.FileMode, size int64, link string, err error)
	// Open may be called concurrently.
	Open(name string) (io.ReadCloser, error)
}

// directory is a directory of this machine.
type directory struct{ root *os.Root }

func (d directory) Name() string {
	if dir, err := filepath.Abs(d.root.Name()); err == nil {
		return dir
	}
	return d.root.Name()
}

func (d directory) List(dir string) ([]string, error) {
	f, err := d.root.Open(dir)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	names, err := f.Readdirnames(0)
	slices.Sort(names)
	return names, err
}

func (d directory) Stat(name string, _ bool) (mode fs.FileMode, size int64, link string, _ error) {
	info, err := d.root.Lstat(name)
	if err != nil {
		return 0, 0, "", err
	}
	if mode = localfs.Mode(info); mode.IsRegular() {
		size = info.Size()
	} else if mode&fs.ModeSymlink != 0 {
		link, err = localfs.Readlink(d.root, name)
	}
	return mode, size, link, err
}

func (d directory) Open(name string) (io.ReadCloser, error) {
	return d.root.OpenFile(name, os.O_RDONLY|syscall.O_NONBLOCK, 0) // it may have become a pipe
}
