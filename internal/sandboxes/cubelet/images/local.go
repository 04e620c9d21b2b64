package images

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/directio"
	"github.com/paddock-dev/paddock/internal/platform/sketch"
	"github.com/paddock-dev/paddock/internal/templates/artifact"
)

const (
	// maxLocalCopies limits how many local chunks are verified and copied concurrently.
	maxLocalCopies = 8

	// These limit the images that a download searches for chunks, so that many do not slow it down. Without
	// shared blocks, the search is a small part of the work.
	maxSharedSources = 8
	maxCopiedSources = 32

	sketchBins = 256
)

// chunkSources returns the images to search for the chunks of another: those that together have most of it, and
// then the most recent ones. Images from version 0.4.0 or earlier have no sketch, so they come in addition.
func (s *Store) chunkSources(wanted sketch.Sketch, limit int) ([]string, error) {
	ids, err := s.List()
	sketches := make([]sketch.Sketch, len(ids))
	s.mu.Lock()
	slices.SortStableFunc(ids, func(a, b string) int { return s.lastUseLocked(b).Compare(s.lastUseLocked(a)) })
	for i, id := range ids {
		sketches[i] = s.stored[id].sketch
	}
	s.mu.Unlock()
	var chosen []string
	for _, i := range wanted.Cover(sketches, limit) {
		chosen = append(chosen, ids[i])
	}
	old := 0
	for i, id := range ids {
		if sketches[i] == "" && old < maxCopiedSources {
			chosen, old = append(chosen, id), old+1
		} else if len(chosen)-old < limit && !slices.Contains(chosen, id) {
			chosen = append(chosen, id)
		}
	}
	return chosen, err
}

// localImage is a stored image as a source of chunks.
type localImage struct {
	id   string
	file *os.File
	size int64
	sums []artifact.Sum
	crcs []uint32 // nil if none were noted
}

// openLocal returns nil unless an image has a matching manifest, with chunks of the assembly's size. The caller
// closes the file.
func (a *assembly) openLocal(id string) *localImage {
	p, ok := a.store.lookup(id)
	b, err := os.ReadFile(a.store.manifestPath(id))
	var m localManifest
	if !ok || err != nil || json.Unmarshal(b, &m) != nil || m.Version != artifact.ManifestVersion || m.SHA256 != p.SHA256 || m.SizeBytes != p.Size || m.ChunkBytes != a.chunk {
		return nil
	}
	im := &localImage{id: id, size: p.Size}
	if im.sums, err = m.Sums(); err != nil {
		return nil
	}
	if im.file, err = os.Open(a.store.Path(id)); err != nil {
		return nil
	}
	if len(m.CRCs) == len(im.sums) {
		im.crcs = m.CRCs
	}
	return im
}

// read reads chunk i into buf, which has the size of a whole chunk. It fails with errChecksum.
func (im *localImage) read(i int, buf []byte) (data []byte, crc uint32, _ error) {
	off := int64(i) * int64(len(buf))
	data = buf[:min(int64(len(buf)), im.size-off)]
	_, err := im.file.ReadAt(data, off)
	crc = chunkCRC(im.sums[i], data)
	if unchanged := im.crcs != nil && im.crcs[i] == crc; err != nil || !unchanged && sha256.Sum256(data) != im.sums[i] {
		return nil, 0, fmt.Errorf("offset %d: %w", off, errChecksum)
	}
	return data, crc, nil
}

func (a *assembly) warnOfDamage(ctx context.Context, id string, err error) {
	a.store.log.WarnContext(ctx, "a local artifact is corrupt or unreadable; skipping its remaining chunks", slog.String("artifact_id", id), slog.String("error", err.Error()))
}

// copyLocal copies missing chunks from the host's other artifacts. It skips artifacts that are unreadable
// or do not match their manifest.
//
// With direct, the chunks bypass the page cache. Each version of a template would otherwise fill it
// with another copy of the base, of which sandboxes read little.
func (a *assembly) copyLocal(ctx context.Context, direct bool) error {
	ids, err := a.store.chunkSources(a.want.Sketch, maxCopiedSources)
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
	from := a.openLocal(id)
	if from == nil {
		return nil
	}
	defer from.file.Close()
	var wanted []int
	seen := map[artifact.Sum]bool{}
	for i, sum := range from.sums {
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
				if err := a.copyChunk(from, wanted[n-1], buf, to); errors.Is(err, errChecksum) {
					damage.Store(&err)
				} else if err != nil {
					return err
				}
			}
			return nil
		})
	}
	err := group.Wait()
	if wrong := damage.Load(); wrong != nil {
		a.warnOfDamage(ctx, id, *wrong)
	}
	return err
}

// copyChunk reads chunk i of another artifact into buf, verifies it and writes it.
func (a *assembly) copyChunk(from *localImage, i int, buf []byte, to io.WriterAt) error {
	b, crc, err := from.read(i, buf)
	if err != nil {
		return err
	}
	if err := a.place(from.sums[i], crc, b, localChunk{from: from.file, off: int64(i) * a.chunk, file: a.file, writer: to}); err != nil {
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
	file   *os.File
	writer io.WriterAt // writes to file
}

// WriteAt shares the chunk's blocks if the file system can, and otherwise writes b.
func (c localChunk) WriteAt(b []byte, to int64) (int, error) {
	if cloneRange(c.file, to, c.from, c.off, int64(len(b))) == nil {
		return len(b), nil
	}
	return c.writer.WriteAt(b, to)
}
