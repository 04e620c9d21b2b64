// Package packs stores the pages of a sandbox so that a save writes only those that changed.
//
// An area is a directory with the pages of a sandbox's memory or of its files. Its index locates each page in
// a pack. Packs never change, and areas share them as hard links, so each area is complete in itself. An
// area of files also has their list, from which a layer can be derived without the runtime.
package packs

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
)

const (
	// PageSize is the unit of changes and of checksums.
	PageSize = 4096
	// batchPages is the size of one read or write. A pageSet has a bit for each.
	batchPages = 64
	maxWorkers = 4
)

type (
	pageSet uint64
	batch   [batchPages * PageSize]byte
)

func (s pageSet) has(i int64) bool { return s>>i&1 != 0 }

var (
	batches     = sync.Pool{New: func() any { return new(batch) }}
	castagnoli  = sync.OnceValue(func() *crc32.Table { return crc32.MakeTable(crc32.Castagnoli) })
	errChecksum = errors.New("wrong checksum")
)

func pageOf(data []byte, i int64) []byte { return data[i*PageSize:][:PageSize] }

// pack is a file of pages. The first ones hold the checksums: that of page n is at byte 4n, as a
// little-endian CRC-32C, XORed with the low bits of id. gVisor reads packs too.
type pack struct {
	id       uint64
	pages    int64 // including the checksums
	modified int64 // in nanoseconds; any other time of the file makes it suspect

	path string
	file *os.File // nil if it cannot be opened
}

func packName(id uint64) string { return fmt.Sprintf("%016x", id) + savedstate.PackSuffix }

// newPack describes a pack in dir for that many pages. Its file must get its time when it is complete.
func newPack(dir string, pages int64) pack {
	id := rand.Uint64()
	// The time is in the past, so that even an immediate change of the file shows.
	return pack{id: id, pages: headerPages(pages) + pages, modified: time.Now().Add(-2 * time.Second).UnixNano(), path: filepath.Join(dir, packName(id))}
}

// headerPages returns the number of pages that the checksums of n pages take.
func headerPages(n int64) int64 { return n/(PageSize/crc32.Size-1) + 1 }

func (p *pack) sum(page []byte) uint32 { return crc32.Checksum(page, castagnoli()) ^ uint32(p.id) }

// read fills data with at most a batch of pages, and returns those that are damaged.
func (p *pack) read(data []byte, at int64) (damaged pageSet) {
	var sums [batchPages * crc32.Size]byte
	n := int64(len(data) / PageSize)
	_, err := p.file.ReadAt(data, at*PageSize)
	if err == nil {
		_, err = p.file.ReadAt(sums[:n*crc32.Size], at*crc32.Size)
	}
	for i := range n {
		if err != nil && n > 1 {
			damaged |= p.read(pageOf(data, i), at+i) << i
		} else if err != nil || p.sum(pageOf(data, i)) != binary.LittleEndian.Uint32(sums[i*crc32.Size:]) {
			damaged |= 1 << i
			clear(pageOf(data, i)) // the buffer may have another sandbox's bytes
		}
	}
	if damaged != 0 {
		p.distrust()
	}
	return damaged
}

// write stores at most a batch of pages. Those that are damaged get a wrong checksum.
func (p *pack) write(data []byte, at int64, damaged pageSet) error {
	sums := make([]byte, 0, batchPages*crc32.Size)
	for i := range int64(len(data) / PageSize) {
		sum := p.sum(pageOf(data, i))
		if damaged.has(i) {
			sum = ^sum
		}
		sums = binary.LittleEndian.AppendUint32(sums, sum)
	}
	_, err := p.file.WriteAt(data, at*PageSize)
	if err == nil {
		_, err = p.file.WriteAt(sums, at*crc32.Size)
	}
	return err
}

// suspect reports whether the pack was changed or found damaged. A restore then verifies it first, and
// no later save refers to it.
func (p *pack) suspect() bool {
	info, err := p.file.Stat()
	// A backup keeps only seconds.
	return err != nil || info.Size() != p.pages*PageSize || info.ModTime().Sub(time.Unix(0, p.modified)).Abs() >= time.Second
}

// distrust makes the pack suspect in all areas that have it.
func (p *pack) distrust() {
	_ = os.Chtimes(p.path, time.Time{}, time.Now()) // each use of a page verifies it anyway
}

func (p *pack) errDamaged() error { return savedstate.Damaged(packName(p.id), errChecksum) }

// parallel calls do for each number below n, with a buffer.
func parallel(ctx context.Context, n int, do func(i int, buffer *batch) error) error {
	var next atomic.Int64
	group, running := errgroup.WithContext(ctx)
	for range min(n, runtime.GOMAXPROCS(0), maxWorkers) {
		group.Go(func() (err error) {
			buffer := batches.Get().(*batch)
			defer batches.Put(buffer)
			for i := int(next.Add(1)) - 1; i < n && err == nil; i = int(next.Add(1)) - 1 {
				if err = running.Err(); err == nil {
					err = do(i, buffer)
				}
			}
			return err
		})
	}
	return group.Wait()
}
