package mirror

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io/fs"
	"maps"
	"path"
	"slices"
	"syscall"

	"golang.org/x/sys/unix"
)

const events = unix.IN_CREATE | unix.IN_DELETE | unix.IN_MODIFY | unix.IN_ATTRIB | unix.IN_CLOSE_WRITE | unix.IN_MOVE

// watcher reads inotify only when it is asked, because a scan must know of every change that came before it. A library's
// background reader could not promise that. A nil watcher reports nothing.
type watcher struct {
	fd     int
	dirs   map[uint32]string
	broken bool // a directory could not be watched
	buffer [64 << 10]byte
}

func newWatcher() *watcher {
	fd, err := unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK)
	if err != nil {
		return nil // The user has too many, so each scan is thorough.
	}
	return &watcher{fd: fd, dirs: map[uint32]string{}}
}

func (w *watcher) close() {
	if w != nil {
		_ = unix.Close(w.fd) // it is only read
	}
}

func (w *watcher) add(root, dir string) {
	if w == nil || w.broken {
		return
	}
	id, err := unix.InotifyAddWatch(w.fd, root+"/"+dir, events|unix.IN_ONLYDIR|unix.IN_DONT_FOLLOW)
	if err == nil {
		w.dirs[uint32(id)] = dir //nolint:gosec // it is not negative
	}
	w.broken = err != nil && !isMissing(err) && !errors.Is(err, fs.ErrPermission)
}

// drain returns the sorted names that may have changed since the last call, and whether no others have.
func (w *watcher) drain() (names []string, complete bool) {
	if w == nil {
		return nil, false
	}
	found, complete := map[string]bool{}, len(w.dirs) > 0 && !w.broken
	for range 1024 { // A busy writer must not keep a scan from beginning.
		n, err := unix.Read(w.fd, w.buffer[:])
		if err != nil {
			return slices.Sorted(maps.Keys(found)), complete && errors.Is(err, unix.EAGAIN)
		}
		for rest := w.buffer[:n]; len(rest) >= unix.SizeofInotifyEvent; {
			id, mask, size := binary.NativeEndian.Uint32(rest), binary.NativeEndian.Uint32(rest[4:]), binary.NativeEndian.Uint32(rest[12:])
			name := bytes.TrimRight(rest[unix.SizeofInotifyEvent:][:size], "\x00")
			rest = rest[unix.SizeofInotifyEvent+size:]
			switch dir, known := w.dirs[id]; {
			case mask&unix.IN_Q_OVERFLOW != 0:
				complete = false
			case mask&unix.IN_IGNORED != 0:
				delete(w.dirs, id)
			case known:
				found[path.Join(dir, string(name))] = true
			}
		}
	}
	return nil, false
}

func changeTime(info fs.FileInfo) int64 { return info.Sys().(*syscall.Stat_t).Ctim.Nano() }

func hasOtherNames(info fs.FileInfo) bool { return info.Sys().(*syscall.Stat_t).Nlink > 1 }

func owner(info fs.FileInfo) (uid, gid int) {
	stat := info.Sys().(*syscall.Stat_t)
	return int(stat.Uid), int(stat.Gid)
}
