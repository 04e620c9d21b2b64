package node

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

// openWatch finds the committed files and directories that a setup opens, and whether it reads Git's history.
type openWatch struct {
	fd      int
	events  *os.File
	handle  map[uint32]func(name string, isDir bool) // by watch descriptor
	stopped chan struct{}

	// These are valid after stop.
	names   map[string]bool
	history bool
	lost    bool // events are missing, so anything may have been read
}

// watchOpens watches the directories of tree in the checkout, and the repositories.
func (n *Node) watchOpens(tree map[string]string, repositories []gitDir) *openWatch {
	w := &openWatch{handle: map[uint32]func(string, bool){}, names: map[string]bool{}}
	var err error
	if w.fd, err = unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK); err != nil {
		w.lost = true
		return w
	}
	dirs := map[string]func(string, bool){} // all are found first, because the search opens them
	for _, g := range repositories {
		for _, top := range []string{"refs", "reftable", "logs", "objects"} {
			_ = filepath.WalkDir(filepath.Join(g.path, top), func(dir string, entry fs.DirEntry, err error) error { // some do not exist
				if err == nil && entry.IsDir() {
					dirs[dir] = func(_ string, isDir bool) { w.history = w.history || !isDir }
				}
				return nil
			})
		}
		// Every git command opens HEAD, but only a detached one has a commit.
		detached := isCommit(n.user.readText(g.path, "HEAD")) && g.key() == ".git"
		dirs[g.path] = func(name string, _ bool) {
			w.history = w.history || slices.Contains([]string{"index", "packed-refs", "shallow"}, name) || detached && name == "HEAD"
		}
	}
	watchTree := func(dir string) {
		dirs[filepath.Join(n.dirs.checkout(), dir)] = func(name string, _ bool) {
			if name = path.Join(dir, name); name == "." || tree[name] != "" {
				w.names[name] = true
			}
		}
	}
	watchTree(".")
	for name, entry := range tree {
		if isTree(entry) {
			watchTree(name)
		}
	}
	for dir, handle := range dirs {
		wd, err := unix.InotifyAddWatch(w.fd, dir, unix.IN_OPEN)
		w.handle[uint32(wd)], w.lost = handle, w.lost || err != nil // the kernel reports the same 32 bits
	}
	w.events, w.stopped = os.NewFile(uintptr(w.fd), "inotify"), make(chan struct{})
	go w.read()
	return w
}

// read keeps the kernel's queue short, and empties it after the deadline.
func (w *openWatch) read() {
	defer close(w.stopped)
	buffer := make([]byte, 64<<10)
	for {
		n, err := w.events.Read(buffer)
		if errors.Is(err, os.ErrDeadlineExceeded) {
			if n, err = unix.Read(w.fd, buffer); errors.Is(err, unix.EAGAIN) {
				return
			}
		}
		if err != nil {
			w.lost = true
			return
		}
		for events := buffer[:n]; len(events) >= unix.SizeofInotifyEvent; {
			wd, mask := binary.NativeEndian.Uint32(events), binary.NativeEndian.Uint32(events[4:])
			end := unix.SizeofInotifyEvent + int(binary.NativeEndian.Uint32(events[12:]))
			if handle := w.handle[wd]; handle != nil && mask&unix.IN_OPEN != 0 {
				handle(string(bytes.TrimRight(events[unix.SizeofInotifyEvent:end], "\x00")), mask&unix.IN_ISDIR != 0)
			}
			w.lost = w.lost || mask&unix.IN_Q_OVERFLOW != 0
			events = events[end:]
		}
	}
}

// stop ends the watch. It may be called again.
func (w *openWatch) stop() {
	if w.events == nil {
		return
	}
	_ = w.events.SetReadDeadline(time.Now()) // without deadlines, read has ended with an error
	<-w.stopped
	_ = w.events.Close() // it was only read
	w.events = nil
}

func (w *openWatch) opened(name string) bool { return w.lost || w.names[name] }
