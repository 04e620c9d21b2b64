//go:build !linux

package mirror

import (
	"io/fs"
	"os"
)

// watcher reports nothing on this system, so each scan is thorough.
type watcher struct{}

func newWatcher() *watcher { return nil }

func (*watcher) close() {}

func (*watcher) add(_, _ string) {}

func (*watcher) drain() (names []string, complete bool) { return nil, false }

func changeTime(fs.FileInfo) int64 { return 0 }

// hasOtherNames cannot tell, so no file in a directory is written in place.
func hasOtherNames(fs.FileInfo) bool { return true }

func owner(fs.FileInfo) (uid, gid int) { return max(os.Getuid(), 0), max(os.Getgid(), 0) }
