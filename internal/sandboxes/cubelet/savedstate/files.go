package savedstate

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// A sandbox's file changes are saved either as a layer, or as a directory in the format of package packs.
// The functions of this file take the path of either.
const (
	FilesDir   = "files" // replaces LayerFile in a packed state
	PackSuffix = ".pack"
	ListFile   = "list"       // in FilesDir
	PagesFile  = "live-pages" // stands for the index and the packs of a directory, in a transfer

	// AutosaveFile, in the directory of a running sandbox's box, is the latest copy of its layer.
	AutosaveFile = "autosave.tar"
	// AutosavePrefix and a number name a packed autosave. The highest one counts.
	AutosavePrefix = "autosave-"
)

// IsDir reports whether a path is a directory, as packed file changes are.
func IsDir(files string) bool {
	info, err := os.Stat(files)
	return err == nil && info.IsDir()
}

// IsPacked reports whether the saved state in dir has its pages in packs.
func IsPacked(dir string) bool { return IsDir(filepath.Join(dir, FilesDir)) }

// Files returns the file changes of the saved state in dir.
func Files(dir string) string { return filepath.Join(dir, NameOf(filepath.Join(dir, FilesDir))) }

// NameOf returns the name that file changes have in a saved state.
func NameOf(files string) string {
	if IsDir(files) {
		return FilesDir
	}
	return LayerFile
}

// LayerTime returns when file changes were saved, or zero if there are none.
func LayerTime(files string) time.Time {
	for _, path := range []string{filepath.Join(files, ListFile), files} {
		if info, err := os.Stat(path); err == nil {
			return info.ModTime()
		}
	}
	return time.Time{}
}

// Autosave returns the path of the autosave in a box's directory. It may not exist.
func Autosave(dir string) string {
	if n, _ := highest(dir, AutosavePrefix); n >= 0 { // the use of the path reports an error
		return filepath.Join(dir, AutosavePrefix+strconv.FormatInt(n, 10))
	}
	return filepath.Join(dir, AutosaveFile)
}

// NextAutosave returns the path at which file changes become the autosave in a box's directory.
func NextAutosave(dir, files string) (string, error) {
	if !IsDir(files) {
		return filepath.Join(dir, AutosaveFile), nil
	}
	n, err := highest(dir, AutosavePrefix)
	return filepath.Join(dir, AutosavePrefix+strconv.FormatInt(n+1, 10)), err
}

// highest returns the highest number that follows prefix in a name in dir, or -1.
func highest(dir, prefix string) (int64, error) {
	names, err := os.ReadDir(dir)
	found := int64(-1)
	for _, name := range names {
		number, ok := strings.CutPrefix(name.Name(), prefix)
		if n, err := strconv.ParseInt(number, 10, 64); ok && err == nil {
			found = max(found, n)
		}
	}
	return found, err
}

// RemoveAll removes everything in dir whose name has the prefix, but for the name except.
func RemoveAll(dir, prefix, except string) error {
	names, err := os.ReadDir(dir)
	errs := []error{err}
	for _, n := range names {
		if path := filepath.Join(dir, n.Name()); strings.HasPrefix(n.Name(), prefix) && n.Name() != except {
			// As a draft, a half-removed directory is not taken for a complete one. A full disk may prevent that.
			if n.IsDir() && os.Rename(path, path+DraftSuffix) == nil {
				path += DraftSuffix
			}
			errs = append(errs, os.RemoveAll(path))
		}
	}
	return errors.Join(errs...)
}

// Inodes has the disk space of each file of a packed state, which others may share.
type Inodes map[uint64]int64

// InodesOf returns nothing for a state that is not packed, and skips what it cannot read.
func InodesOf(dir string) Inodes {
	if !IsPacked(dir) {
		return nil
	}
	all := Inodes{}
	_ = filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error { // the function never fails
		var st unix.Stat_t
		if err == nil && !d.IsDir() && unix.Lstat(path, &st) == nil {
			all[st.Ino] = st.Blocks * 512
		}
		return nil
	})
	return all
}
