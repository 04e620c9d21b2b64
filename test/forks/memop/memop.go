// Package memop defines the operations that the fork tests send to the holder program.
package memop

import "math/rand/v2"

// RegionSize spans several huge pages, and is not a multiple of one.
const RegionSize = 5 << 20

// The holder's mappings. The private ones come first.
const (
	Heap        = iota // anonymous
	SecondHeap         // anonymous
	PrivateFile        // a file that holds the pattern of seed 0 and never changes
	SharedHeap         // anonymous
	LayerFile          // a file of the writable layer
	MemoryFile         // a file of /dev/shm
	Regions
)

// Kind names an operation.
type Kind string

// The operations. Load, ChildLoad and FileRead return a checksum, and the others 0.
const (
	Store      Kind = "store"      // writes the pattern of Seed with ordinary instructions
	Load       Kind = "load"       // reads with ordinary instructions
	Copy       Kind = "copy"       // write(2) from the same range of the region From, then read(2)
	Futex      Kind = "futex"      // the kernel adds 1 to the word at Offset
	Discard    Kind = "madvise"    // MADV_DONTNEED
	Protect    Kind = "mprotect"   // removes all access and grants it again
	Remap      Kind = "mremap"     // cuts the region at the range's end, then moves it and restores its size
	Fork       Kind = "fork"       // replaces the child process
	ChildFlip  Kind = "child-flip" // the child inverts the bytes
	ChildLoad  Kind = "child-load" // Load in the child
	FileWrite  Kind = "pwrite"     // Store through the file's descriptor
	FileRead   Kind = "pread"      // Load through the file's descriptor
	FileShrink Kind = "ftruncate"  // cuts the file at the range's end, and restores its size
)

// Op is an operation on a range of bytes in a region.
type Op struct {
	Kind           Kind
	Region, From   int
	Offset, Length int
	Seed           uint32
}

// Pattern fills b with the bytes that the seed determines.
func Pattern(b []byte, seed uint32) {
	_, _ = rand.NewChaCha8([32]byte{byte(seed), byte(seed >> 8), byte(seed >> 16), byte(seed >> 24)}).Read(b) // never fails
}

// Checksum is FNV-1a. It does not use the Go runtime, so a forked child can call it.
//
//go:nosplit
func Checksum(b []byte) uint64 {
	sum := uint64(14695981039346656037)
	for _, c := range b {
		sum = (sum ^ uint64(c)) * 1099511628211
	}
	return sum
}
