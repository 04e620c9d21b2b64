package statestore

import (
	"cmp"
	"slices"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
)

// A file that several snapshots share counts only for the oldest.

func byAge(a, b *Snapshot) int {
	return cmp.Or(a.CreatedAt.Compare(b.CreatedAt), cmp.Compare(a.ID, b.ID))
}

func (s *Snapshots) countLocked(snap *Snapshot, inodes savedstate.Inodes) {
	snap.inodes = inodes
	for inode := range inodes {
		i, _ := slices.BinarySearchFunc(s.holders[inode], snap, byAge)
		holders := slices.Insert(s.holders[inode], i, snap)
		if s.holders[inode] = holders; len(holders) > 1 {
			later := holders[max(i, 1)]
			later.shared += later.inodes[inode]
		}
	}
}

func (s *Snapshots) uncountLocked(snap *Snapshot) {
	for inode := range snap.inodes {
		i := slices.Index(s.holders[inode], snap)
		holders := slices.Delete(s.holders[inode], i, i+1)
		if s.holders[inode] = holders; len(holders) == 0 {
			delete(s.holders, inode)
		} else if i == 0 {
			holders[0].shared -= holders[0].inodes[inode]
		}
	}
}

func (s *Snapshot) sizeLocked() int64 { return max(0, s.Bytes-s.shared) }

// Size returns the disk space that counts for a snapshot. It grows when an older one is deleted.
func (s *Snapshots) Size(snap *Snapshot) int64 {
	s.Mu.Lock()
	defer s.Mu.Unlock()
	return snap.sizeLocked()
}

// BytesLocked returns the disk space of all snapshots, including those being removed.
func (s *Snapshots) BytesLocked() (n int64) {
	for _, snap := range s.all {
		n += snap.sizeLocked()
	}
	return n
}

// CountedLocked returns how much of these files is part of BytesLocked.
func (s *Snapshots) CountedLocked(inodes savedstate.Inodes) (n int64) {
	for inode, size := range inodes {
		if len(s.holders[inode]) > 0 {
			n += size
		}
	}
	return n
}

// Latest returns the directories of a sandbox's newest packed snapshots, with and without memory.
func (s *Snapshots) Latest(sandboxID string) (dirs []string) {
	s.Mu.Lock()
	defer s.Mu.Unlock()
	latest := map[bool]*Snapshot{}
	for _, snap := range s.all {
		if best := latest[snap.WithMemory]; snap.SandboxID == sandboxID && snap.inodes != nil && snap.ReadyLocked() && (best == nil || byAge(snap, best) > 0) {
			latest[snap.WithMemory] = snap
		}
	}
	for _, snap := range latest {
		dirs = append(dirs, snap.path)
	}
	return dirs
}
