package volume

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/atomicfile"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/platform/id"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/durable"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/sparse"
)

// GenerationSuffix turns the ID of an installed volume into the name of the file with its generation.
const GenerationSuffix = ".generation"

func (s Store) generationPath(id string) string { return filepath.Join(s.Dir, id+GenerationSuffix) }

// Generation returns the argument of a volume's Install, or 0 if it was created here.
func (s Store) Generation(id string) (int64, error) {
	b, err := os.ReadFile(s.generationPath(id))
	if err != nil {
		return 0, ignore.NotExist(err)
	}
	return strconv.ParseInt(string(b), 10, 64)
}

// DraftPath returns a new path for a temporary image. Open removes it after a crash.
func (s Store) DraftPath() string { return filepath.Join(s.Dir, id.New("copy-")+draftSuffix) }

// Install replaces or creates a volume with a synced draft. The generation is written last, so that old
// data never has the new one.
func (s Store) Install(id, draft string, generation int64) error {
	if err := s.endLoan(id); err != nil {
		return err
	}
	if err := errors.Join(os.Rename(draft, s.path(id)), atomicfile.SyncDir(s.Dir)); err != nil {
		return err
	}
	return durable.Replace(s.generationPath(id), strconv.AppendInt(nil, generation, 10))
}

func (s Store) open(id string) (*os.File, error) {
	f, err := os.Open(s.path(id))
	if errors.Is(err, os.ErrNotExist) {
		err = fault.Wrap(fault.VolumeLost, err, "volume %s", id)
	}
	return f, err
}

// AwaitDetached waits until the kernel has finished with a volume's last mount, or its borrower has
// exited, and returns its image. It does not prevent the next mount.
func (s Store) AwaitDetached(ctx context.Context, id string) (path string, _ error) {
	f, err := s.open(id)
	if err != nil {
		return "", err
	}
	defer f.Close()
	ctx, cancel := context.WithTimeout(ctx, busyTimeout)
	defer cancel()
	for retry := backoff.New(2*time.Millisecond, 200*time.Millisecond); ; {
		if err := unix.Flock(int(f.Fd()), unix.LOCK_SH|unix.LOCK_NB); !errors.Is(err, unix.EWOULDBLOCK) {
			if err == nil {
				err = s.attachError(id, s.endLoan(id))
			}
			return f.Name(), err
		}
		if retry.Wait(ctx) != nil {
			return "", fault.New(fault.VolumeInUse, "volume %s is still mounted", id)
		}
	}
}

// CopyAttached copies a volume that is mounted at the directory at, or lent if at is empty, to a draft.
// Nothing may write to it meanwhile. admit may reject the size of the copy.
func (s Store) CopyAttached(ctx context.Context, id, at, draft string, admit func(bytes int64) error) error {
	if at != "" {
		mounted, err := os.Open(filepath.Join(at, DataDir))
		if err != nil {
			return err
		}
		// Unlike a freeze of the file system, this leaves nothing to undo after a crash.
		if err := errors.Join(unix.Syncfs(int(mounted.Fd())), mounted.Close()); err != nil {
			return err
		}
	}
	lent, err := s.loan(id)
	if err != nil {
		return err
	}
	image, err := s.open(id)
	if err != nil {
		return err
	}
	defer image.Close()
	_ = unix.Fadvise(int(image.Fd()), 0, 0, unix.FADV_DONTNEED) // cached pages of preallocated space would count as data
	info, err := image.Stat()
	if err != nil {
		return err
	}
	var bytes int64
	if err := sparse.EachExtent(image, info.Size(), func(from, to int64) error { bytes += to - from; return nil }); err != nil {
		return err
	}
	if err := admit(bytes); err != nil {
		return err
	}
	copied, err := os.OpenFile(draft, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	if err = sparse.Copy(ctx, copied, image, info.Size()); err == nil && lent != nil {
		err = lent.writeTo(copied)
	}
	return errors.Join(err, copied.Close())
}
