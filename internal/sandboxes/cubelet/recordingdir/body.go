package recordingdir

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"hash"
	"io"
	"io/fs"
	"os"
	"strconv"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/sandboxes/recording"
)

const (
	maxChecks = 1 << 15 // that a set remembers
	hashStep  = 4 << 20 // bytes between two looks at the context
)

// checks remembers which bodies have matched their digests.
type checks struct {
	mu     sync.Mutex
	bodies map[string]*check
}

type check struct {
	turn   chan struct{} // has a value while a caller uses intact
	intact bool
}

// sharedChecks lets all readers of one version of a volume check each body once.
var sharedChecks checks

func (c *checks) of(key string) *check {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.bodies[key] == nil {
		if c.bodies == nil || len(c.bodies) == maxChecks {
			c.bodies = map[string]*check{}
		}
		c.bodies[key] = &check{turn: make(chan struct{}, 1)}
	}
	return c.bodies[key]
}

// take waits for a place in a semaphore.
func take(ctx context.Context, semaphore chan<- struct{}) error {
	select {
	case semaphore <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Body opens the body of an entry. It returns recording.ErrDamaged unless the file has the entry's size and digest.
func (d *Dir) Body(ctx context.Context, e recording.Entry) (*os.File, error) {
	f, size, err := d.open(e.SHA256, unix.O_RDONLY)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, recording.ErrDamaged
	} else if err != nil {
		return nil, err
	}
	if err = recording.ErrDamaged; size == e.Size {
		err = d.verify(ctx, f, e)
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

func (d *Dir) verify(ctx context.Context, f *os.File, e recording.Entry) error {
	c := d.checks.of(d.Content + e.SHA256)
	if err := take(ctx, c.turn); err != nil {
		return err
	}
	defer func() { <-c.turn }()
	if c.intact {
		return nil
	}
	if err := take(ctx, d.hashing); err != nil {
		return err
	}
	defer func() { <-d.hashing }()
	sum := sha256.New()
	for offset := int64(0); offset < e.Size; offset += hashStep {
		if _, err := io.Copy(sum, io.NewSectionReader(f, offset, hashStep)); err != nil || ctx.Err() != nil {
			return errors.Join(err, ctx.Err())
		}
	}
	c.intact = hex.EncodeToString(sum.Sum(nil)) == e.SHA256
	if !c.intact {
		return recording.ErrDamaged
	}
	return nil
}

// Draft is a body that is being written. It has no name before Commit, so a partial body leaves nothing behind.
type Draft struct {
	dir  *Dir
	file *os.File
	sum  hash.Hash
	size int64
}

// NewDraft starts a body. The caller closes it.
func (d *Dir) NewDraft() (*Draft, error) {
	f, _, err := d.open(".", unix.O_TMPFILE|unix.O_WRONLY)
	if err != nil {
		return nil, err
	}
	return &Draft{dir: d, file: f, sum: sha256.New()}, nil
}

// Write fails with ErrTooLarge beyond recording.MaxBodyBytes.
func (b *Draft) Write(p []byte) (int, error) {
	if b.size += int64(len(p)); b.size > recording.MaxBodyBytes {
		return 0, ErrTooLarge
	}
	b.sum.Write(p)
	return b.file.Write(p)
}

// Commit stores the body, and then adds e with its size and digest to the index.
func (b *Draft) Commit(ctx context.Context, e recording.Entry) error {
	e.SHA256, e.Size = hex.EncodeToString(b.sum.Sum(nil)), b.size
	if err := errors.Join(b.file.Chmod(0o644), b.file.Sync()); err != nil {
		return err
	}
	err := b.dir.at(func(dir int) error {
		return unix.Linkat(unix.AT_FDCWD, "/proc/self/fd/"+strconv.Itoa(int(b.file.Fd())), dir, e.SHA256, unix.AT_SYMLINK_FOLLOW)
	})
	if errors.Is(err, fs.ErrExist) { // Another response had the same body.
		var existing *os.File
		if existing, err = b.dir.Body(ctx, e); err == nil {
			err = existing.Close()
		}
	}
	if err != nil {
		return err
	}
	return b.dir.Add(e)
}

// Close discards the body unless it was committed.
func (b *Draft) Close() { _ = b.file.Close() } // Commit has synced it.
