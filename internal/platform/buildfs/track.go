package buildfs

import (
	"errors"
	"os"
	"path"

	"golang.org/x/sys/unix"
)

// Track is Open and Prepare for a caller that has no list of the image's files. Changes at and
// below the paths that ignore selects are left out, and times are exact, because build tools compare them.
// The caller must close the result.
func Track(dir string, ignore func(name string) bool) (*Root, error) {
	r, err := Open(dir)
	if err != nil {
		return nil, err
	}
	r.ignore, r.exact = ignore, true
	if r.overlay.known { // otherwise the scan enters every directory
		r.baseline, err = r.list("")
	}
	if err == nil {
		err = r.Prepare()
	}
	if err != nil {
		return nil, errors.Join(err, r.Close())
	}
	return r, nil
}

// Close stops watching for writes.
func (r *Root) Close() error { return unix.Close(r.writes.fd) }

func (r *Root) ignored(name string) bool {
	return r.isSandboxPath(name) || r.ignore != nil && r.ignore(name)
}

// list returns the names below dir, as SetNames would store them.
func (r *Root) list(dir string) (*node, error) {
	entries, err := os.ReadDir(r.path(dir))
	if err != nil {
		return nil, err
	}
	n := &node{children: make(map[string]*node, len(entries))}
	for _, entry := range entries {
		switch name := path.Join(dir, entry.Name()); {
		case r.ignored(name):
		case entry.IsDir():
			if n.children[entry.Name()], err = r.list(name); err != nil {
				return nil, err
			}
		default:
			n.children[entry.Name()] = &node{}
		}
	}
	return n, nil
}
