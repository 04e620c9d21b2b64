// Package diskbudget checks the real free space of a host's disk just before a write. The package room decides what fits.
package diskbudget

import (
	"fmt"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/room"
)

// minFreeInodes is the number of free inodes below which a disk counts as full.
const minFreeInodes = 64

// Problem returns why the disk of dir cannot take need more bytes, or "".
func Problem(dir string, need int64) string {
	var s unix.Statfs_t
	switch err := unix.Statfs(dir, &s); {
	case err != nil:
		return fmt.Sprintf("the disk of %s cannot be measured: %v", dir, err)
	case int64(s.Bavail)*s.Bsize < need:
		return fmt.Sprintf("the disk of %s is full: %d MiB left", dir, int64(s.Bavail)*s.Bsize>>20)
	case s.Files > 0 && s.Ffree < minFreeInodes:
		return fmt.Sprintf("the disk of %s is full: %d inodes left", dir, s.Ffree)
	}
	return ""
}

// FreeBeyondReserve returns the free space in dir that saved state may take. It may be negative.
func FreeBeyondReserve(dir string) (int64, error) {
	var st unix.Statfs_t
	if err := unix.Statfs(dir, &st); err != nil {
		return 0, fault.Wrap(fault.DataDirUnusable, err, "%s", dir)
	}
	return int64(st.Bavail)*st.Bsize - room.HostReserve, nil
}

// Pauses keeps memory images from taking the space that other sandboxes need for their files.
type Pauses struct {
	Dir   string
	Needs map[string]int64 // of each sandbox that is not saved yet
	mu    sync.Mutex
}

// Add reserves n more bytes for a sandbox, if the disk holds them besides all other needs.
func (b *Pauses) Add(id string, n int64) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	free, err := FreeBeyondReserve(b.Dir)
	for _, need := range b.Needs {
		free -= need
	}
	if err != nil || free < n {
		return false
	}
	b.Needs[id] += n
	return true
}

// Done releases the reservation of a sandbox.
func (b *Pauses) Done(id string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.Needs, id)
}
