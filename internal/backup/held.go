package backup

import (
	"errors"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/paddock-dev/paddock/internal/fault"
)

// heldFile stays readable after the server has deleted or replaced it. Only a log grows beyond size.
type heldFile struct {
	*os.File
	size int64
}

// heldFiles has files by their names in the archive.
type heldFiles map[string]heldFile

// filePool owns the held files, with one descriptor for all links to a file. Unlike links of its own,
// descriptors need no disk space and leave nothing behind if the backup is killed.
type filePool map[inode]*os.File

// raiseFileLimit sets Linux's default maximum, which a user other than root may not be allowed to.
func raiseFileLimit() {
	const most = 1 << 20
	if limit := (syscall.Rlimit{}); syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit) == nil && limit.Max < most {
		_ = syscall.Setrlimit(syscall.RLIMIT_NOFILE, &syscall.Rlimit{Cur: most, Max: most}) // see orFileLimit
	}
}

// hold adds the regular file at from to files, if it exists.
func (p filePool) hold(files heldFiles, name, from string) error {
	f, err := openRegular(from)
	if f == nil {
		return err
	}
	info, err := f.Stat()
	if err != nil {
		return errors.Join(err, f.Close())
	}
	id := inodeOf(info)
	if p[id] == nil {
		p[id] = f
	} else {
		err = f.Close()
	}
	files[name] = heldFile{p[id], info.Size()}
	return err
}

func (p filePool) holdTree(files heldFiles, name, dir string) error {
	return walk(dir, func(relative string) error {
		return p.hold(files, path.Join(name, relative), filepath.Join(dir, relative))
	})
}

// closeExcept lets the file system free the deleted files that keep does not have.
func (p filePool) closeExcept(keep heldFiles) {
	needed := map[*os.File]bool{}
	for _, f := range keep {
		needed[f.File] = true
	}
	for id, f := range p {
		if !needed[f] {
			_ = f.Close() // it was only read
			delete(p, id)
		}
	}
}

// orFileLimit adds a remedy if the process has run out of descriptors.
func orFileLimit(err error) error {
	if !errors.Is(err, syscall.EMFILE) {
		return err
	}
	return &fault.Error{Code: fault.BackupFailed, Message: "a backup keeps every file of this host's saved state open", Cause: err, Remedy: "raise the limit with `ulimit -n`"}
}

func (w *writer) held(files heldFiles) error {
	for _, name := range slices.Sorted(maps.Keys(files)) {
		f := files[name]
		info, err := f.Stat()
		if err != nil {
			return err
		}
		// Its other names may have been deleted, so its count of links means nothing.
		if err := w.linkOrCopy(name, f.File, info, min(f.size, info.Size())); err != nil {
			return err
		}
	}
	return nil
}
