package vmimage

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/sparse"
)

const (
	checksumsFile = "checksums.json"
	maxRemembered = 4096
)

// FileID identifies a file's contents, unless its disk fails.
type FileID struct {
	Device, Inode  uint64
	Size, Modified int64
}

// Identify returns the FileID of a file.
func Identify(path string) (FileID, error) {
	var st unix.Stat_t
	if err := unix.Stat(path, &st); err != nil {
		return FileID{}, &fs.PathError{Op: "stat", Path: path, Err: err}
	}
	return FileID{st.Dev, st.Ino, st.Size, st.Mtim.Nano()}, nil
}

// Verifier writes and checks the checksums of images. Its zero value is ready for use.
type Verifier struct {
	mu    sync.Mutex
	known map[FileID]uint32
}

// Seal records the checksums of the named files of dir.
func (v *Verifier) Seal(ctx context.Context, dir string, names []string) (err error) {
	sums := map[string]uint32{}
	for _, name := range names {
		if sums[name], err = v.sum(ctx, filepath.Join(dir, name), false); err != nil {
			return err
		}
	}
	b, err := json.Marshal(sums)
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, checksumsFile), b, 0o600)
}

// Verify returns fault.MemoryImageDamaged unless the files are as Seal saw them. With quick, it skips
// those that v has read since their last modification.
func (v *Verifier) Verify(ctx context.Context, dir string, names []string, quick bool) error {
	var sums map[string]uint32
	b, err := os.ReadFile(filepath.Join(dir, checksumsFile))
	if err == nil {
		err = json.Unmarshal(b, &sums)
	}
	if err != nil {
		return savedstate.Damaged(checksumsFile, err)
	}
	for _, name := range names {
		if sum, err := v.sum(ctx, filepath.Join(dir, name), quick); err != nil || sum != sums[name] {
			return cmp.Or(ctx.Err(), savedstate.Damaged(name, cmp.Or(err, errors.New("wrong checksum"))))
		}
	}
	return nil
}

func (v *Verifier) sum(ctx context.Context, path string, quick bool) (uint32, error) {
	id, err := Identify(path)
	if err != nil {
		return 0, err
	}
	v.mu.Lock()
	sum, ok := v.known[id]
	v.mu.Unlock()
	if ok && quick {
		return sum, nil
	}
	if sum, err = sparse.Checksum(ctx, path, id.Size); err != nil {
		return 0, err
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.known == nil || len(v.known) >= maxRemembered {
		v.known = map[FileID]uint32{}
	}
	v.known[id] = sum
	return sum, nil
}
