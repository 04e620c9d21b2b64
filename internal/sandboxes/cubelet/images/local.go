package images

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/directio"
	"github.com/paddock-dev/paddock/internal/templates/artifact"
)

// maxLocalCopies limits how many local chunks are verified and copied concurrently.
const maxLocalCopies = 8

// copyLocal copies missing chunks from the host's other artifacts. It skips artifacts that are unreadable
// or do not match their manifest.
//
// With direct, the chunks bypass the page cache. Each version of a template would otherwise fill it
// with another copy of the base, of which sandboxes read little.
func (a *assembly) copyLocal(ctx context.Context, direct bool) error {
	ids, err := a.store.chunkSources()
	if err != nil {
		return fault.Wrap(fault.DataDirUnusable, err, "artifacts")
	}
	var to io.WriterAt = a.file
	if direct {
		w := directio.NewWriter(a.file)
		defer w.Close() // the file's Sync reports write errors
		to = w
	}
	// Oldest first, so that successive versions read the same file, which then stays cached.
	written := map[string]time.Time{}
	for _, id := range ids {
		if info, err := os.Stat(a.store.Path(id)); err == nil {
			written[id] = info.ModTime()
		}
	}
	slices.SortStableFunc(ids, func(x, y string) int { return written[x].Compare(written[y]) })
	for _, id := range ids {
		if err := a.copyFrom(ctx, id, to); err != nil {
			return err
		}
	}
	return nil
}

func (a *assembly) copyFrom(ctx context.Context, id string, to io.WriterAt) error {
	p, ok := a.store.lookup(id)
	b, err := os.ReadFile(a.store.manifestPath(id))
	if !ok || err != nil {
		return nil // downloaded without a manifest
	}
	man, sums, err := artifact.ReadManifest(b)
	if err != nil || man.SHA256 != p.SHA256 || man.ChunkBytes != a.chunk {
		return nil
	}
	from, err := os.Open(a.store.Path(id))
	if err != nil {
		return nil
	}
	defer from.Close()
	crcs := notedCRCs(b, len(sums))
	var wanted []int
	seen := map[artifact.Sum]bool{}
	for i, sum := range sums {
		if a.wanted(sum) && !seen[sum] {
			wanted, seen[sum] = append(wanted, i), true
		}
	}
	var next atomic.Int64
	var damage atomic.Pointer[error] // kept apart from the group's error, which must not hide a failed write
	group, ctx := errgroup.WithContext(ctx)
	for range min(maxLocalCopies, len(wanted)) {
		group.Go(func() error {
			buf := make([]byte, a.chunk)
			for n := next.Add(1); n <= int64(len(wanted)) && damage.Load() == nil; n = next.Add(1) {
				if err := ctx.Err(); err != nil {
					return err
				}
				i := wanted[n-1]
				off := int64(i) * a.chunk
				c := localChunk{from: from, off: off, file: a.file, writer: to}
				if crcs != nil {
					c.crc = &crcs[i]
				}
				if err := a.copyChunk(c, buf[:min(a.chunk, p.Size-off)], sums[i]); errors.Is(err, errChecksum) {
					damage.Store(&err)
				} else if err != nil {
					return err
				}
			}
			return nil
		})
	}
	err = group.Wait()
	if wrong := damage.Load(); wrong != nil {
		a.store.log.WarnContext(ctx, "a local artifact is corrupt or unreadable; skipping its remaining chunks", slog.String("artifact_id", id), slog.String("error", (*wrong).Error()))
	}
	return err
}

// copyChunk reads a chunk of another artifact into b, verifies it and writes it.
func (a *assembly) copyChunk(c localChunk, b []byte, sum artifact.Sum) error {
	_, err := c.from.ReadAt(b, c.off)
	crc := chunkCRC(sum, b)
	if unchanged := c.crc != nil && *c.crc == crc; err != nil || !unchanged && sha256.Sum256(b) != sum {
		return fmt.Errorf("offset %d: %w", c.off, errChecksum)
	}
	if err := a.place(sum, crc, b, c); err != nil {
		return err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.got.Local += int64(len(b))
	return nil
}

// localChunk is a chunk of another artifact that is being copied to file.
type localChunk struct {
	from   *os.File
	off    int64
	crc    *uint32 // nil if none was noted
	file   *os.File
	writer io.WriterAt // writes to file
}

// WriteAt shares the chunk's blocks if the file system can, and otherwise writes b.
func (c localChunk) WriteAt(b []byte, to int64) (int, error) {
	clone := unix.FileCloneRange{Src_fd: int64(c.from.Fd()), Src_offset: uint64(c.off), Src_length: uint64(len(b)), Dest_offset: uint64(to)} // none is negative
	if unix.IoctlFileCloneRange(int(c.file.Fd()), &clone) == nil {
		return len(b), nil
	}
	return c.writer.WriteAt(b, to)
}
