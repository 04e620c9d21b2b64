package volume

import (
	"os"
	"time"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/fault"
)

// WhileUnchanged calls do, and returns fault.StateConflict if the use of blocks or inodes in the file system that
// is mounted at the directory at has changed meanwhile. A copy of its image would then mix two states.
func WhileUnchanged(at string, do func() error) error {
	var before, after unix.Statfs_t
	if err := unix.Statfs(at, &before); err != nil {
		return err
	}
	if err := do(); err != nil {
		return err
	}
	if err := unix.Statfs(at, &after); err != nil {
		return err
	}
	if before.Bfree != after.Bfree || before.Ffree != after.Ffree {
		return fault.New(fault.StateConflict, "a volume was written while it was being copied")
	}
	return nil
}

// WrittenAt returns when the image of a volume was last written; zero if there is none.
func (s Store) WrittenAt(id string) time.Time {
	info, err := os.Stat(s.path(id))
	if err != nil {
		return time.Time{}
	}
	return info.ModTime()
}
