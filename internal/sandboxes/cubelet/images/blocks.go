package images

import (
	"cmp"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/platform/diskspace"
	"github.com/paddock-dev/paddock/internal/templates/artifact"
)

// SharesBlocks reports whether files in dir can share their blocks (reflinks), as on XFS and Btrfs.
func SharesBlocks(dir string) bool {
	err := cloneEmptyFile(dir)
	if diskspace.IsFull(err) { // if the guess is wrong, downloads copy their chunks
		var fs unix.Statfs_t
		return unix.Statfs(dir, &fs) == nil && (fs.Type == unix.XFS_SUPER_MAGIC || fs.Type == unix.BTRFS_SUPER_MAGIC)
	}
	return err == nil
}

func cloneEmptyFile(dir string) error {
	var files [2]int
	for i := range files {
		fd, err := unix.Open(dir, unix.O_TMPFILE|unix.O_RDWR|unix.O_CLOEXEC, 0o600)
		if err != nil {
			return err
		}
		defer unix.Close(fd)
		files[i] = fd
	}
	return unix.IoctlFileClone(files[0], files[1])
}

// Duplication returns the size of the chunks of the images in dir, and that of the distinct ones. It leaves out
// the images without a readable manifest.
func Duplication(dir string) (all, distinct int64) {
	paths, _ := filepath.Glob(filepath.Join(dir, "*"+manifestSuffix)) // a bad pattern matches nothing
	seen := map[[8]byte]bool{}
	for _, path := range paths {
		b, _ := os.ReadFile(path) // an empty manifest is invalid
		m, sums, err := artifact.ReadManifest(b)
		if err != nil {
			continue
		}
		for _, sum := range sums {
			if sum.Zero() {
				continue
			}
			if all += m.ChunkBytes; !seen[[8]byte(sum[:])] {
				distinct, seen[[8]byte(sum[:])] = distinct+m.ChunkBytes, true
			}
		}
	}
	return all, distinct
}

// extent is a range of a disk.
type extent struct{ start, end uint64 }

// footprint is the disk space of some files.
type footprint struct {
	extents []extent // sorted, and none touches the next
	other   int64    // bytes whose place is unknown, which count as unshared
	tag     uint64   // identifies a measurement; the sum of several identifies their union
}

func (f footprint) bytes() int64 {
	n := f.other
	for _, e := range f.extents {
		n += int64(e.end - e.start)
	}
	return n
}

func union(list []footprint) (all footprint) {
	var extents []extent
	for _, f := range list {
		extents, all.other, all.tag = append(extents, f.extents...), all.other+f.other, all.tag+f.tag
	}
	slices.SortFunc(extents, func(a, b extent) int { return cmp.Compare(a.start, b.start) })
	for _, e := range extents {
		if last := len(all.extents) - 1; last >= 0 && e.start <= all.extents[last].end {
			all.extents[last].end = max(all.extents[last].end, e.end)
		} else {
			all.extents = append(all.extents, e)
		}
	}
	return all
}

// From linux/fiemap.h.
const (
	fiemapRequest = 0xC020660B
	extentUnknown = 0x2
	extentInline  = 0x200
)

type fiemap struct {
	start, length           uint64
	flags, mapped, count, _ uint32
	extents                 [256]struct {
		logical, physical, length uint64
		_                         [2]uint64
		flags                     uint32
		_                         [3]uint32
	}
}

// measure asks the file system where a file's blocks are. A missing file has none.
func measure(path string) footprint {
	found := footprint{tag: rand.Uint64()}
	f, err := os.Open(path)
	if err != nil {
		return found
	}
	defer f.Close()
	for m := new(fiemap); ; {
		m.length, m.count = math.MaxUint64-m.start, uint32(len(m.extents))
		if _, _, errno := unix.Syscall(unix.SYS_IOCTL, f.Fd(), fiemapRequest, uintptr(unsafe.Pointer(m))); errno != 0 {
			var stat unix.Stat_t
			_ = unix.Fstat(int(f.Fd()), &stat) // the file is open
			return footprint{other: min(stat.Blocks*512, stat.Size), tag: found.tag}
		}
		for _, e := range m.extents[:m.mapped] {
			if m.start = e.logical + e.length; e.flags&(extentUnknown|extentInline) != 0 {
				found.other += int64(e.length)
			} else {
				found.extents = append(found.extents, extent{e.physical, e.physical + e.length})
			}
		}
		if m.mapped < m.count {
			return union([]footprint{found})
		}
	}
}

// maxUnions limits the sizes that a blockCounter remembers.
const maxUnions = 16

// blockCounter counts shared blocks once. Every admission asks it, mostly about the same files, so it remembers
// its results.
type blockCounter struct {
	eager footprint        // the union of the files that are never evicted
	sizes map[uint64]int64 // by tag
}

func tagOf(list []footprint) (tag uint64) {
	for _, f := range list {
		tag += f.tag
	}
	return tag
}

// only returns the bytes that the chosen files have, and neither the kept nor the eager ones.
func (c *blockCounter) only(chosen, kept, eager []footprint) int64 {
	if tagOf(eager) != c.eager.tag {
		c.eager = union(eager)
	}
	kept = append(kept, c.eager)
	return c.size(slices.Concat(chosen, kept)) - c.size(kept)
}

func (c *blockCounter) size(list []footprint) int64 {
	tag := tagOf(list)
	n, known := c.sizes[tag]
	if !known {
		if c.sizes == nil || len(c.sizes) == maxUnions {
			c.sizes = map[uint64]int64{}
		}
		n = union(list).bytes()
		c.sizes[tag] = n
	}
	return n
}
