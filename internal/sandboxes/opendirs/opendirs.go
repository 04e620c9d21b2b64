// Package opendirs lets every user of a sandbox write to /usr/local and /code, as E2B's sandboxes do.
//
// A template must not have them open, because its agent could then replace a program that root runs. So
// each directory records its mode in an extended attribute, and a commit removes what was added.
package opendirs

import (
	"archive/tar"
	"path/filepath"
	"strconv"

	"golang.org/x/sys/unix"
)

const (
	attribute = "user.paddock.closed_mode"
	openMode  = 0o777
)

// patterns selects the directories into which installers write, parents first. Opening whole trees would
// delay the start of an image that keeps a toolchain there.
var patterns = []string{
	"usr/local", "usr/local/*", "usr/local/lib/*", "usr/local/lib/python*/*-packages", "usr/local/share/*", "usr/local/share/man/*", "code",
}

// Open opens the directories below root, once for each sandbox. It leaves links and mounts alone, and
// ignores failures, such as those of a read-only root.
func Open(root string) {
	var top unix.Stat_t
	if unix.Stat(root, &top) != nil {
		return
	}
	local, code := filepath.Join(root, "usr/local"), filepath.Join(root, "code")
	if _, err := unix.Lgetxattr(local, attribute, nil); err == nil {
		return // the sandbox's programs may have closed some since
	}
	_ = unix.Mkdir(code, 0o755) // it may exist
	opened := map[string]bool{filepath.Dir(local): true, filepath.Dir(code): true}
	for _, pattern := range patterns {
		dirs, _ := filepath.Glob(filepath.Join(root, pattern)) // the patterns are valid
		for _, dir := range dirs {
			opened[dir] = opened[filepath.Dir(dir)] && openDir(dir, top.Dev)
		}
	}
}

func openDir(dir string, device uint64) bool {
	fd, err := unix.Open(dir, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return false
	}
	defer unix.Close(fd)
	var info unix.Stat_t
	if unix.Fstat(fd, &info) != nil || info.Dev != device {
		return false
	}
	mode := info.Mode & 0o7777
	return unix.Fsetxattr(fd, attribute, strconv.AppendUint(nil, uint64(mode), 8), unix.XATTR_CREATE) == nil && unix.Fchmod(fd, mode|openMode) == nil
}

// Restore removes the permissions that Open added from an entry of an archive.
func Restore(h *tar.Header) {
	const record = "SCHILY.xattr." + attribute
	mode, err := strconv.ParseInt(h.PAXRecords[record], 8, 13)
	delete(h.PAXRecords, record)
	delete(h.Xattrs, attribute) //nolint:staticcheck // the reader fills it, and the writer prefers it
	if err == nil && mode >= 0 && h.Typeflag == tar.TypeDir {
		h.Mode &^= openMode &^ mode
	}
}
