package images

import (
	"context"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/templates/artifact"
)

// shareLocal takes the blocks of missing chunks from the host's other images, which needs no disk space. It
// reports whether the file system has shared all that those have.
//
// If another download is fetching most of the rest, shareLocal waits for that and shares its blocks too.
func (a *assembly) shareLocal(ctx context.Context) (complete bool, _ error) {
	for {
		complete, err := a.shareStored(ctx)
		if err != nil {
			return false, err
		}
		sibling := a.announce(measure(a.file.Name()))
		if sibling == nil {
			return complete, nil
		}
		select {
		case <-sibling.done:
		case <-ctx.Done():
			return false, ctx.Err()
		}
	}
}

// announce records the blocks that the download has, which evictions no longer free. It returns a download to
// wait for, or else lets others wait for this one.
func (a *assembly) announce(blocks footprint) (sibling *flight) {
	a.store.mu.Lock()
	defer a.store.mu.Unlock()
	own := a.store.flights[a.id]
	own.blocks, own.fetches = blocks, nil
	for _, f := range a.store.flights {
		common := 0
		for sum := range f.fetches {
			if a.pending[sum] != nil {
				common++
			}
		}
		if 2*common > len(a.pending) {
			return f
		}
	}
	own.fetches = make(map[artifact.Sum]bool, len(a.pending))
	for sum := range a.pending {
		own.fetches[sum] = true
	}
	return nil
}

func (a *assembly) shareStored(ctx context.Context) (complete bool, _ error) {
	ids, err := a.store.chunkSources(a.want.Sketch, maxSharedSources)
	if err != nil {
		return false, fault.Wrap(fault.DataDirUnusable, err, "artifacts")
	}
	complete = true
	for _, id := range ids {
		if len(a.pending) == 0 || ctx.Err() != nil {
			break
		}
		if from := a.openLocal(id); from != nil {
			complete = a.shareFrom(ctx, from) && complete
			dropPages(from.file)
			_ = from.file.Close() // it was only read
		}
	}
	return complete, ctx.Err()
}

// shareFrom verifies each run of missing chunks that an image has, and shares it with one call. It reports whether
// the file system did that.
func (a *assembly) shareFrom(ctx context.Context, from *localImage) bool {
	where := make(map[artifact.Sum]int, len(from.sums))
	for i, sum := range slices.Backward(from.sums) {
		where[sum] = i
	}
	buf := make([]byte, a.chunk)
	for i := 0; i < len(a.sums); i++ {
		at, found := where[a.sums[i]]
		if !found || a.have[i] {
			continue
		}
		var crcs []uint32
		var damage error
		for n := 0; i+n < len(a.sums) && at+n < len(from.sums) && !a.have[i+n] && a.sums[i+n] == from.sums[at+n] && ctx.Err() == nil; n++ {
			var crc uint32
			if _, crc, damage = from.read(at+n, buf); damage != nil {
				break
			}
			crcs = append(crcs, crc)
		}
		if len(crcs) > 0 && !a.shareRun(from, at, i, crcs) {
			return false
		}
		if damage != nil {
			a.warnOfDamage(ctx, from.id, damage)
			break
		}
	}
	return true
}

// shareRun makes the chunks from position to on share the blocks of those from position at on.
func (a *assembly) shareRun(from *localImage, at, to int, crcs []uint32) bool {
	start, _ := a.span(to)
	last, size := a.span(to + len(crcs) - 1)
	size += last - start
	if cloneRange(a.file, start, from.file, int64(at)*a.chunk, size) != nil {
		return false
	}
	for n, crc := range crcs {
		sum := a.sums[to+n]
		a.have[to+n], a.crcs[to+n] = true, crc
		if a.pending[sum] = slices.DeleteFunc(a.pending[sum], func(i int) bool { return i == to+n }); len(a.pending[sum]) == 0 {
			delete(a.pending, sum)
		}
	}
	a.got.Local += size
	return true
}

func cloneRange(to *os.File, toOffset int64, from *os.File, fromOffset, size int64) error {
	return unix.IoctlFileCloneRange(int(to.Fd()), &unix.FileCloneRange{Src_fd: int64(from.Fd()), Src_offset: uint64(fromOffset), Src_length: uint64(size), Dest_offset: uint64(toOffset)}) // none is negative
}

// dropPages removes a file's clean pages from the page cache.
func dropPages(f *os.File) {
	_ = unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED) // only a hint
}
