// Package volume stores the volumes of a host, each as a file with an ext4 file system. Attach
// and Lend allocate all of its blocks.
//
// A file has its final name only when it is complete, so the directory is the only record. Only
// Remove and Install delete such a file.
package volume

import (
	"context"
	"crypto/rand"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/atomicfile"
	"github.com/paddock-dev/paddock/internal/platform/fail"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/mount"
	"github.com/paddock-dev/paddock/internal/templates/rootfs/ext4"
)

const (
	imageSuffix = ".ext4"
	draftSuffix = ".draft"
	// DataDir is the directory that sandboxes see, which hides lost+found from them.
	DataDir = "data"
	// busyTimeout bounds the wait for the kernel to finish with a volume's previous mount.
	busyTimeout = 30 * time.Second
)

// Mount is a volume of a sandbox. It is part of the sandbox's journal entry.
type Mount struct {
	ID     string `json:"id"`
	Target string `json:"target"`
	Bytes  int64  `json:"bytes"`
	// Create allows the sandbox's create to make the volume. Otherwise a missing one is an error.
	Create bool `json:"create,omitempty"`
	// MinVersion is the version of its durable copy at the create; see ImageVersion.
	MinVersion int64 `json:"min_version,omitempty"`
}

// Store is the directory of a host's volumes. Calls for one volume must not overlap.
type Store struct{ Dir string }

func (s Store) path(id string) string { return filepath.Join(s.Dir, id+imageSuffix) }

// Open removes the drafts of interrupted creates and returns the size of each volume.
func (s Store) Open() (sizes map[string]int64, err error) {
	if err := errors.Join(os.MkdirAll(s.Dir, 0o700), atomicfile.SyncDir(filepath.Dir(s.Dir))); err != nil {
		return nil, err
	}
	entries, err := os.ReadDir(s.Dir)
	if err != nil {
		return nil, err
	}
	sizes = map[string]int64{}
	for _, e := range entries {
		if id, ok := strings.CutSuffix(e.Name(), imageSuffix); ok {
			if sizes[id], err = s.size(id); err != nil {
				return nil, err
			}
		} else if strings.HasSuffix(e.Name(), draftSuffix) {
			if err := os.Remove(filepath.Join(s.Dir, e.Name())); err != nil {
				return nil, err
			}
		}
	}
	return sizes, nil
}

func (s Store) size(id string) (int64, error) {
	if m, _ := s.loan(id); m != nil { // a damaged loan file fails only the uses of its volume
		return m.size, nil
	}
	image, err := s.open(id)
	if err != nil {
		return 0, err
	}
	defer image.Close()
	_, size, err := readMark(image)
	return size, err
}

// Written returns the disk space that all volumes occupy now.
func (s Store) Written() (n int64) {
	entries, _ := os.ReadDir(s.Dir) // on error, 0 is the conservative result
	for _, e := range entries {
		var st unix.Stat_t
		if strings.HasSuffix(e.Name(), imageSuffix) && unix.Stat(filepath.Join(s.Dir, e.Name()), &st) == nil {
			n += min(st.Blocks*512, st.Size)
		}
	}
	return n
}

// Create makes an empty volume of size bytes, unless it exists.
func (s Store) Create(id string, size int64, owner Owner) (err error) {
	if _, err := os.Stat(s.path(id)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	draft := filepath.Join(s.Dir, id+draftSuffix)
	f, err := os.OpenFile(draft, os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return err
	}
	err = errors.Join(format(f, size, owner), f.Sync(), f.Close())
	if err == nil {
		err = fail.Point("cubelet.volume.formatted")
	}
	if err == nil {
		err = os.Rename(draft, s.path(id))
	}
	if err != nil {
		return errors.Join(err, os.Remove(draft))
	}
	return atomicfile.SyncDir(s.Dir)
}

// format writes a file system that fits in size bytes with its tables and its journal.
func format(f *os.File, size int64, owner Owner) error {
	const (
		bytesPerInode, inodeBytes = 8 << 10, 256
		groupBytes, groupOverhead = 128 << 20, 13 << 10 // two bitmaps, a descriptor, and rounding of the inode table
		headBytes, sizeUnit       = 1<<20 + 32<<10, 2 << 20
	)
	o := ext4.Options{Time: time.Now(), SpareInodes: size / bytesPerInode, JournalBytes: min(max(size/64, ext4.MinJournalBytes), ext4.MaxJournalBytes)}
	o.SpareBytes = size/sizeUnit*sizeUnit - headBytes - o.JournalBytes - o.SpareInodes*inodeBytes - (size/groupBytes+1)*groupOverhead
	_, _ = rand.Read(o.UUID[:]) // never fails
	_, _ = rand.Read(o.HashSeed[:])
	w, err := ext4.New(f, o)
	if err != nil {
		return err
	}
	// Like /tmp, so that any user of the sandbox can own files there.
	if _, err := w.Add(ext4.Root, DataDir, ext4.Meta{Mode: unix.S_IFDIR | 0o1777, UID: owner.UID, GID: owner.GID, Mtime: o.Time}); err != nil {
		return err
	}
	layout, err := w.Finish()
	if err != nil {
		return err
	}
	return f.Truncate(max(size, layout.Size))
}

// Attach mounts a volume at the directory at, and returns the directory to show to a sandbox. The
// caller unmounts at. A volume that was lent is checked first, which may fail with fault.VolumeRejected.
func (s Store) Attach(ctx context.Context, id, at string) (string, error) {
	image, err := s.acquire(ctx, id)
	if err != nil {
		return "", err
	}
	defer image.Close()
	if err = reclaim(ctx, id, image); err == nil {
		err = mount.AttachVolume(image, at)
	}
	if err != nil {
		return "", s.attachError(id, err)
	}
	data, err := DataPath(id, at)
	if err != nil {
		err = errors.Join(err, mount.Detach(at))
	}
	return data, err
}

// DataPath returns the directory to show to a sandbox, of a volume that is mounted at the directory at.
func DataPath(id, at string) (string, error) {
	// The host would resolve a symbolic link in its own root.
	data := filepath.Join(at, DataDir)
	if info, err := os.Lstat(data); err != nil || !info.IsDir() {
		return "", errRejected(id, "its file system has no directory /"+DataDir)
	}
	return data, nil
}

// acquire opens a volume's image for its only writer. It waits for a reader, such as a backup, until ctx ends.
func (s Store) acquire(ctx context.Context, id string) (*os.File, error) {
	if _, err := os.Stat(s.path(id)); errors.Is(err, fs.ErrNotExist) {
		return nil, fault.Wrap(fault.VolumeLost, err, "volume %s", id)
	}
	for {
		wait, cancel := context.WithTimeout(ctx, busyTimeout)
		image, err := mount.LockVolume(wait, s.path(id), func() error { return s.endLoan(id) })
		if cancel(); !errors.Is(err, mount.ErrImageBusy) || ctx.Err() != nil || !s.hasNoWriter(id) {
			return image, s.attachError(id, err)
		}
	}
}

// hasNoWriter reports whether at most readers have locked a volume.
func (s Store) hasNoWriter(id string) bool {
	f, err := os.Open(s.path(id))
	if err != nil {
		return false
	}
	defer f.Close()
	return unix.Flock(int(f.Fd()), unix.LOCK_SH|unix.LOCK_NB) == nil
}

// attachError gives err a fault code if it has none.
func (s Store) attachError(id string, err error) error {
	switch {
	case err == nil, errors.As(err, new(*fault.Error)):
		return err
	case errors.Is(err, mount.ErrImageBusy):
		return &fault.Error{Code: fault.VolumeInUse, Message: "volume " + id, Cause: err, Remedy: "stop the process on the host that uses " + s.path(id) + ", and retry"}
	case errors.Is(err, unix.ENOSPC), errors.Is(err, unix.EDQUOT):
		return fault.Wrap(fault.DiskFull, err, "volume %s", id)
	}
	return fault.Wrap(fault.RuntimeFailed, err, "volume %s", id)
}

// Remove deletes a volume durably. It succeeds if there is none.
func (s Store) Remove(id string) error {
	for _, path := range []string{s.generationPath(id), s.path(id), s.loanPath(id), s.loanPath(id) + ".new"} {
		if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return atomicfile.SyncDir(s.Dir)
}
