package main

import (
	"os"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/test/forks/memop"
)

const (
	size      = memop.RegionSize
	readWrite = unix.PROT_READ | unix.PROT_WRITE
)

type memory struct {
	regions [memop.Regions]*[size]byte
	files   [memop.Regions]*os.File
	buffer  []byte
	child   *child
}

func newMemory() *memory {
	m := &memory{buffer: make([]byte, size)}
	paths := map[int]string{memop.PrivateFile: "/constant", memop.LayerFile: "/changing", memop.MemoryFile: "/dev/shm/changing"}
	for i := range m.regions {
		fd, flags := -1, unix.MAP_SHARED
		if i < memop.SharedHeap {
			flags = unix.MAP_PRIVATE
		}
		if path, ok := paths[i]; ok {
			m.files[i] = must(os.Create(path))
			check(m.files[i].Truncate(size))
			fd = int(m.files[i].Fd())
		} else {
			flags |= unix.MAP_ANONYMOUS
		}
		m.regions[i] = (*[size]byte)(must(unix.MmapPtr(fd, 0, nil, size, readWrite, flags)))
	}
	memop.Pattern(m.buffer, 0)
	must(m.files[memop.PrivateFile].Write(m.buffer))
	return m
}

func (m *memory) apply(op memop.Op) uint64 {
	end, file, buffer := op.Offset+op.Length, m.files[op.Region], m.buffer[:op.Length]
	b := m.regions[op.Region][op.Offset:end]
	switch op.Kind {
	case memop.Store:
		memop.Pattern(b, op.Seed)
	case memop.Load:
		return memop.Checksum(b)
	case memop.Copy:
		scratch := must(os.Create("/scratch"))
		must(scratch.Write(m.regions[op.From][op.Offset:end]))
		must(scratch.ReadAt(b, 0))
		check(scratch.Close())
		check(os.Remove(scratch.Name()))
	case memop.Futex:
		const wakeOp, addOne = 5, 1<<28 | 1<<12
		word := unsafe.Pointer(&b[0])
		if _, _, errno := unix.Syscall6(unix.SYS_FUTEX, uintptr(word), wakeOp, 1, 1, uintptr(word), addOne); errno != 0 {
			panic(errno)
		}
	case memop.Discard:
		check(unix.Madvise(b, unix.MADV_DONTNEED))
	case memop.Protect:
		check(unix.Mprotect(b, unix.PROT_NONE))
		check(unix.Mprotect(b, readWrite))
	case memop.Remap:
		to := must(unix.MmapPtr(-1, 0, nil, size, unix.PROT_NONE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS))
		from := must(unix.MremapPtr(unsafe.Pointer(m.regions[op.Region]), size, nil, uintptr(end), 0))
		m.regions[op.Region] = (*[size]byte)(must(unix.MremapPtr(from, uintptr(end), to, size, unix.MREMAP_MAYMOVE|unix.MREMAP_FIXED)))
	case memop.Fork:
		if m.child != nil {
			m.child.stop()
		}
		m.child = startChild(&m.regions)
	case memop.ChildFlip, memop.ChildLoad:
		return m.child.ask(request{op.Region, op.Offset, end, op.Kind == memop.ChildFlip})
	case memop.FileWrite:
		memop.Pattern(buffer, op.Seed)
		must(file.WriteAt(buffer, int64(op.Offset)))
	case memop.FileRead:
		must(file.ReadAt(buffer, int64(op.Offset)))
		return memop.Checksum(buffer)
	case memop.FileShrink:
		check(file.Truncate(int64(end)))
		check(file.Truncate(size))
	default:
		panic("unknown operation " + op.Kind)
	}
	return 0
}
