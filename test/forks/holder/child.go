package main

import (
	"encoding/binary"
	"os"
	"syscall"
	"unsafe"

	"github.com/paddock-dev/paddock/test/forks/memop"
)

// child is a process that was forked without exec, so that it shares pages with the holder.
type child struct {
	process *os.Process
	socket  *os.File
}

type request struct {
	region, start, end int
	flip               bool
}

func startChild(regions *[memop.Regions]*[size]byte) *child {
	fds := must(syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_SEQPACKET, 0))
	pid, errno := forkAndServe(uintptr(fds[1]), regions)
	if errno != 0 {
		panic(errno)
	}
	check(syscall.Close(fds[1]))
	return &child{must(os.FindProcess(int(pid))), os.NewFile(uintptr(fds[0]), "child")}
}

// forkAndServe returns only in the parent. The child has none of the Go runtime's threads,
// so it must not allocate or grow its stack.
//
//go:nosplit
func forkAndServe(socket uintptr, regions *[memop.Regions]*[size]byte) (uintptr, syscall.Errno) {
	pid, _, errno := syscall.RawSyscall6(syscall.SYS_CLONE, uintptr(syscall.SIGCHLD), 0, 0, 0, 0, 0)
	if pid != 0 {
		return pid, errno
	}
	// The parent's open connection must end when the parent closes it.
	for fd := range uintptr(64) {
		if fd != socket {
			_, _, _ = syscall.RawSyscall(syscall.SYS_CLOSE, fd, 0, 0)
		}
	}
	for {
		var r request
		if n, _, _ := syscall.RawSyscall(syscall.SYS_READ, socket, uintptr(unsafe.Pointer(&r)), unsafe.Sizeof(r)); n != unsafe.Sizeof(r) {
			_, _, _ = syscall.RawSyscall(syscall.SYS_EXIT_GROUP, 1, 0, 0)
		}
		b, result := regions[r.region][r.start:r.end], uint64(0)
		if r.flip {
			for i := range b {
				b[i] ^= 0xff
			}
		} else {
			result = memop.Checksum(b)
		}
		_, _, _ = syscall.RawSyscall(syscall.SYS_WRITE, socket, uintptr(unsafe.Pointer(&result)), unsafe.Sizeof(result))
	}
}

func (c *child) ask(r request) (result uint64) {
	must(c.socket.Write(unsafe.Slice((*byte)(unsafe.Pointer(&r)), unsafe.Sizeof(r))))
	check(binary.Read(c.socket, binary.NativeEndian, &result))
	return result
}

func (c *child) stop() {
	check(c.socket.Close())
	must(c.process.Wait())
}
