// Package inroot resolves paths as a process would whose root is a given tree: absolute symbolic links
// begin at that root, and ".." stops there. os.Root refuses both.
package inroot

import (
	"errors"
	"io/fs"
	"path"
	"strings"
	"syscall"
)

const (
	maxLinks = 40  // as in Linux
	maxSteps = 512 // names looked up for one path, because the tree is untrusted
)

// Tree is the part of os.Root that Dir needs. Dir passes only names whose parents are real directories.
type Tree interface {
	Lstat(name string) (fs.FileInfo, error)
	Readlink(name string) (string, error)
}

// Dir returns the name, without links and relative to the root, of the directory that name leads to.
// The directory need not exist: once the result is created, name leads to it. The root is ".".
func Dir(tree Tree, name string) (string, error) {
	at, rest, links, missing := ".", name, 0, false
	fail := func(err error) (string, error) { return "", &fs.PathError{Op: "resolve", Path: name, Err: err} }
	for steps := 0; rest != ""; steps++ {
		var part string
		part, rest, _ = strings.Cut(rest, "/")
		next := path.Join(at, part)
		switch {
		case steps == maxSteps || len(part) > 255 || len(next) > 4000:
			return fail(syscall.ENAMETOOLONG)
		case part == ".." && missing:
			return fail(syscall.ENOENT)
		case part == "..":
			at = path.Dir(at)
			continue
		case missing || next == at:
			at = next
			continue
		}
		info, err := tree.Lstat(next)
		switch missing = errors.Is(err, fs.ErrNotExist); {
		case missing || err == nil && info.IsDir():
			at = next
			continue
		case err != nil:
			return "", err
		case info.Mode()&fs.ModeSymlink == 0:
			return fail(syscall.ENOTDIR)
		}
		if links++; links > maxLinks {
			return fail(syscall.ELOOP)
		}
		target, err := tree.Readlink(next)
		if err != nil {
			return "", err
		}
		if rest = target + "/" + rest; path.IsAbs(target) {
			at = "."
		}
	}
	return at, nil
}
