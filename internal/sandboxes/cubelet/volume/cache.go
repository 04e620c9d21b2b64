package volume

import (
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/atomicfile"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
)

// CachedSuffix ends the file name of a stored version of a volume, which sandboxes share.
const CachedSuffix = ".ro"

const (
	// KeepUnused is how long a version stays cached after its last use.
	KeepUnused = time.Hour
	// evictionGrace keeps a version from its download until the create that asked for it.
	evictionGrace = time.Minute
)

// ReadOnly is a sandbox's mount of a stored version of a volume. It is part of the sandbox's journal entry.
type ReadOnly struct {
	ID      string `json:"id"`
	Version string `json:"version"`
	Target  string `json:"target"`
}

// File returns the name of the version in a Cache.
func (m ReadOnly) File() string { return m.ID + "." + m.Version + CachedSuffix }

// Cache lists the versions in a Store's directory. The caller serializes all calls but Path and Verify.
type Cache struct {
	dir   string
	files map[string]*cachedFile
}

type cachedFile struct {
	bytes int64
	used  time.Time
}

// OpenCache finds the cached versions, which count as used now.
func (s Store) OpenCache(now time.Time) (Cache, error) {
	c := Cache{dir: s.Dir, files: map[string]*cachedFile{}}
	entries, err := os.ReadDir(s.Dir)
	for _, e := range entries {
		if strings.HasSuffix(e.Name(), CachedSuffix) {
			err = errors.Join(err, c.Add(e.Name(), now))
		}
	}
	return c, err
}

// Seal gives a downloaded draft its name, for Cache.Add. A read-only mount can neither replay a journal nor
// check what a guest has written, so Seal does both.
func (s Store) Seal(ctx context.Context, m ReadOnly, draft string) error {
	image, err := os.OpenFile(draft, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer image.Close()
	if err := reclaim(ctx, m.ID, image); err != nil {
		return err
	}
	super, err := readSuperblock(image)
	if err == nil && super.word(incompatOffset)&needsRecovery != 0 {
		if err = e2fsck(ctx, m.ID, image, true); errors.Is(err, fault.VolumeRejected) {
			err = &fault.Error{Code: fault.VolumeRejected, Message: "the journal of volume " + m.ID + " cannot be replayed", Remedy: "mount the volume for writing once, and retry"}
		}
	}
	if err == nil {
		err = savedstate.AddChecksum(ctx, draft)
	}
	if err := cmp.Or(err, image.Sync()); err != nil {
		return err
	}
	return errors.Join(os.Rename(draft, filepath.Join(s.Dir, m.File())), atomicfile.SyncDir(s.Dir))
}

// Path returns the path of a file.
func (c Cache) Path(file string) string { return filepath.Join(c.dir, file) }

// Verify is savedstate.VerifyFile for a version. One without a checksum need only exist.
func (c Cache) Verify(ctx context.Context, m ReadOnly, quick bool) error {
	return ignore.Error(savedstate.VerifyFile(ctx, c.Path(m.File()), quick), savedstate.ErrNoChecksum)
}

// List returns the cached versions, without targets.
func (c Cache) List() (list []ReadOnly) {
	for file := range c.files {
		id, version, _ := strings.Cut(strings.TrimSuffix(file, CachedSuffix), ".")
		list = append(list, ReadOnly{ID: id, Version: version})
	}
	return list
}

// Empty reports whether nothing is cached.
func (c Cache) Empty() bool { return len(c.files) == 0 }

// Add lists a complete file.
func (c Cache) Add(file string, now time.Time) error {
	var st unix.Stat_t
	err := unix.Stat(c.Path(file), &st)
	if err == nil {
		c.files[file] = &cachedFile{bytes: st.Blocks * 512, used: now}
	}
	return err
}

// Use records a use of a file, and reports whether it is cached.
func (c Cache) Use(file string, now time.Time) bool {
	f, ok := c.files[file]
	if ok {
		f.used = now
	}
	return ok
}

// Evictable returns the least recently used file that may give way to other data, and the size of all that may.
func (c Cache) Evictable(needed map[string]bool, now time.Time) (next string, size int64) {
	for file, f := range c.files {
		if !needed[file] && now.Sub(f.used) > evictionGrace {
			if size += f.bytes; next == "" || f.used.Before(c.files[next].used) {
				next = file
			}
		}
	}
	return next, size
}

// Expired records a use of the needed files. Of the others, it returns the old ones and those of deleted volumes.
func (c Cache) Expired(needed map[string]bool, deleted func(id string) bool, now time.Time) (files []string) {
	for file, f := range c.files {
		if id, _, _ := strings.Cut(file, "."); needed[file] {
			f.used = now
		} else if deleted(id) || now.Sub(f.used) > KeepUnused {
			files = append(files, file)
		}
	}
	return files
}

// Remove deletes a file.
func (c Cache) Remove(file string) error {
	err := ignore.NotExist(os.Remove(c.Path(file)))
	if err == nil {
		delete(c.files, file)
	}
	return err
}
