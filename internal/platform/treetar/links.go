package treetar

import (
	"archive/tar"
	"context"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/localfs"
)

// The Python SDK applies the rules of this file too, in _links.py, and each recognizes the other's marks.

const (
	// linkMark is the fraction of a second in the modification time of a link that a download must not follow.
	// The time is the only attribute of a link that an ordinary user can set.
	linkMark = 100 * time.Nanosecond
	// maxLinkSteps bounds the names that are looked up to find where one link leads.
	maxLinkSteps = 256
	// maxFollowed is more than the number of links that any system follows for one path.
	maxFollowed = 64
)

// LinkGuard protects the user's machine from the symbolic links of an archive. With a guard, Unpack creates
// links last, when it knows where each leads. It marks those that lead outside the target, or that a later
// archive could turn that way, so that CheckTarget can refuse them.
type LinkGuard struct {
	// LeaveOut omits those links instead.
	LeaveOut bool
	// Outside receives the links that Unpack has left out, or has created although they lead outside the target.
	Outside []Link
}

// Link is a symbolic link, with its name relative to the target directory.
type Link struct{ Name, Target string }

// CheckTarget returns an error if the local path target leads through a link that a LinkGuard has marked.
func CheckTarget(target string) error {
	if runtime.GOOS == "windows" {
		return nil // Links have no marks there.
	}
	at, rest := ".", target
	if path.IsAbs(target) {
		at = "/"
	}
	for followed := 0; rest != "" && followed < maxFollowed; {
		var part string
		part, rest, _ = strings.Cut(rest, "/")
		next := path.Join(at, part)
		to, err := os.Readlink(next)
		if err != nil {
			at = next
			continue
		}
		if info, err := os.Lstat(next); err == nil && info.ModTime().Nanosecond() == int(linkMark) {
			return &fault.Error{
				Code:    fault.InvalidInput,
				Message: "the target leads through the symbolic link " + next + " -> " + to + ", which an earlier download left",
				Remedy:  "remove the link, or name the place that it leads to if you trust it",
			}
		}
		followed++
		rest = to + "/" + rest
		if path.IsAbs(to) {
			at = "/"
		}
	}
	return nil
}

// markedTime returns the time of a link with the mark. A file system would round a time that it cannot
// store, and so remove the mark.
func markedTime(t time.Time) time.Time {
	if t.Unix() <= 0 || t.Unix() >= 1<<31-1 {
		t = time.Now()
	}
	return t.Truncate(time.Second).Add(linkMark)
}

// createLinks creates the links that a guard has held back.
func (u *unpacker) createLinks(ctx context.Context) error {
	names := slices.Sorted(maps.Keys(u.held))
	walks := make([]linkWalk, len(names))
	for i, name := range names {
		if err := ctx.Err(); err != nil {
			return err
		}
		walks[i] = linkWalk{root: u.root, held: u.held}
		walks[i].follow(name, u.held[name].Linkname)
	}
	first := map[*tar.Header]string{} // Names that share a header are hard links to one link.
	for i, name := range names {
		h, unsafe := u.held[name], walks[i].outside || walks[i].unstable
		if unsafe && u.o.Guard.LeaveOut {
			u.o.Guard.Outside = append(u.o.Guard.Outside, Link{name, h.Linkname})
			continue
		}
		err := u.parents(name, false)
		if err == nil && first[h] != "" {
			err = u.replace(name, func(at string) error { return u.root.Link(first[h], at) })
		} else if err == nil {
			first[h] = name
			err = u.symlink(name, h)
		}
		if err != nil {
			return entryError(name, err)
		}
		if unsafe {
			touchLink(u.root, name, markedTime(h.ModTime))
		}
		if walks[i].outside {
			u.o.Guard.Outside = append(u.o.Guard.Outside, Link{name, h.Linkname})
		}
	}
	return nil
}

// linkWalk finds where one link will lead once the held links exist.
type linkWalk struct {
	root   *os.Root
	held   map[string]*tar.Header
	active []string // the links that are being followed
	steps  int

	// outside means that the link leaves the root, or that the walk could not find out.
	outside bool
	// unstable means that ".." follows a name which a later archive could replace, and so redirect the link.
	unstable bool
}

// follow returns the name that a link leads to. The result is false for a loop, and for a link that leads outside.
func (w *linkWalk) follow(link, target string) (at string, ok bool) {
	if slices.Contains(w.active, link) {
		return "", false
	}
	w.active = append(w.active, link)
	defer func() { w.active = w.active[:len(w.active)-1] }()
	target = filepath.ToSlash(target)
	if path.IsAbs(target) || filepath.VolumeName(target) != "" {
		return w.leave()
	}
	at = path.Dir(link)
	afterName, afterLink := false, false
	for part := range strings.SplitSeq(target, "/") {
		w.steps++
		switch {
		case w.steps > maxLinkSteps, part == ".." && at == ".":
			return w.leave()
		case part == "" || part == ".":
			continue
		case part == "..":
			w.unstable = w.unstable || afterLink || afterName && !w.hasEntries(at)
			at = path.Dir(at)
			continue
		}
		at, afterName = path.Join(at, part), true
		next, err := w.readlink(at)
		if err != nil {
			return w.leave()
		}
		if next == "" {
			continue
		}
		afterLink = true
		if at, ok = w.follow(at, next); !ok {
			return "", false
		}
	}
	return at, true
}

func (w *linkWalk) leave() (at string, ok bool) {
	w.outside = true
	return "", false
}

// readlink returns the target of name, or "" if name is missing or is not a link.
func (w *linkWalk) readlink(name string) (string, error) {
	if h := w.held[name]; h != nil {
		return h.Linkname, nil
	}
	info, err := w.root.Lstat(name)
	switch {
	case errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR):
		return "", nil
	case err != nil || info.Mode()&fs.ModeSymlink == 0:
		return "", err
	}
	return localfs.Readlink(w.root, name)
}

// hasEntries reports whether name is a non-empty directory, which is the only thing that no entry replaces.
func (w *linkWalk) hasEntries(name string) bool {
	if info, err := w.root.Lstat(name); err != nil || !info.IsDir() {
		return false
	}
	dir, err := w.root.Open(name)
	if err != nil {
		return false
	}
	defer dir.Close()
	names, _ := dir.Readdirnames(1) // After an error, there are none.
	return len(names) > 0
}
