package forks_test

import (
	"encoding/binary"
	"math/rand/v2"
	"os"

	"github.com/paddock-dev/paddock/test/forks/memop"
)

// model is what a holder's memory and files must contain.
type model struct {
	regions [memop.Regions][memop.RegionSize]byte
	child   [memop.SharedHeap][memop.RegionSize]byte // the child's private regions
}

func (m *model) copy() *model {
	c := *m
	return &c
}

func (m *model) apply(op memop.Op) uint64 {
	end := op.Offset + op.Length
	b := m.regions[op.Region][op.Offset:end]
	inChild := b
	if op.Region < memop.SharedHeap {
		inChild = m.child[op.Region][op.Offset:end]
	}
	switch op.Kind {
	case memop.Store, memop.FileWrite:
		memop.Pattern(b, op.Seed)
	case memop.Load, memop.FileRead:
		return memop.Checksum(b)
	case memop.Copy:
		copy(b, m.regions[op.From][op.Offset:])
	case memop.Futex:
		binary.NativeEndian.PutUint32(b, binary.NativeEndian.Uint32(b)+1)
	case memop.Discard:
		m.dropPrivatePages(op.Region, op.Offset, end)
	case memop.Remap:
		m.dropPrivatePages(op.Region, end, memop.RegionSize)
	case memop.Fork:
		copy(m.child[:], m.regions[:])
	case memop.ChildFlip:
		for i := range inChild {
			inChild[i] ^= 0xff
		}
	case memop.ChildLoad:
		return memop.Checksum(inChild)
	case memop.FileShrink:
		clear(m.regions[op.Region][end:])
	}
	return 0
}

func (m *model) dropPrivatePages(region, start, end int) {
	switch region {
	case memop.Heap, memop.SecondHeap:
		clear(m.regions[region][start:end])
	case memop.PrivateFile:
		file := make([]byte, memop.RegionSize)
		memop.Pattern(file, 0)
		copy(m.regions[region][start:end], file[start:])
	}
}

var kinds = []memop.Kind{
	memop.Store, memop.Store, memop.Store, memop.Load, memop.Load, memop.Load, memop.Copy, memop.Copy, memop.Futex, memop.Discard, memop.Protect,
	memop.Remap, memop.Fork, memop.ChildFlip, memop.ChildLoad, memop.FileWrite, memop.FileRead, memop.FileShrink,
}

// randomOp mostly picks small ranges, so that many pages pass through generations untouched.
func randomOp(r *rand.Rand) memop.Op {
	op := memop.Op{Kind: kinds[r.IntN(len(kinds))], Region: r.IntN(memop.Regions), From: r.IntN(memop.Regions), Seed: r.Uint32()}
	op.Length = 1 + r.IntN(1<<(10+r.IntN(13)))
	op.Offset = r.IntN(memop.RegionSize - op.Length)
	if op.Kind == memop.Remap || op.Kind == memop.FileShrink {
		op.Offset, op.Length = 0, memop.RegionSize-op.Length
	}
	switch page := os.Getpagesize(); op.Kind {
	case memop.FileWrite, memop.FileRead, memop.FileShrink:
		op.Region = memop.LayerFile + r.IntN(2)
	case memop.Futex, memop.Discard, memop.Protect, memop.Remap:
		op.Offset, op.Length = op.Offset/page*page, max(op.Length/page, 1)*page
	}
	return op
}

// everywhere returns the operation for the whole of each region from first on.
func everywhere(kind memop.Kind, first int) (ops []memop.Op) {
	for region := first; region < memop.Regions; region++ {
		ops = append(ops, memop.Op{Kind: kind, Region: region, Length: memop.RegionSize, Seed: uint32(region + 1)})
	}
	return ops
}
