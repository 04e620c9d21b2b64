package localfs

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

const maxLinks = 40 // for one path, as in Linux

// LinkChain returns the symbolic links that creating a file at path would follow, and last the file's own
// name, which need not exist. The directories of these names have no links.
func LinkChain(path string) (names []string, _ error) {
	for next := path; len(names) <= maxLinks; {
		dir, name := filepath.Split(next)
		if name == "" {
			return nil, &fs.PathError{Op: "open", Path: path, Err: syscall.EISDIR}
		}
		dir, err := filepath.EvalSymlinks(dir + ".")
		if err != nil {
			return nil, err
		}
		at := filepath.Join(dir, name)
		names = append(names, at)
		info, err := os.Lstat(at)
		if errors.Is(err, fs.ErrNotExist) || err == nil && info.Mode()&fs.ModeSymlink == 0 {
			return names, nil
		}
		if next, err = os.Readlink(at); err != nil {
			return nil, err
		}
		if !filepath.IsAbs(next) {
			next = dir + string(filepath.Separator) + next // Join would remove ".." before links are resolved
		}
	}
	return nil, &fs.PathError{Op: "open", Path: path, Err: syscall.ELOOP}
}
