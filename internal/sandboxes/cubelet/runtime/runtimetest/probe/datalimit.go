package main

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

const (
	// dataRoom is how much printDataLimit lets its data grow. One mapping of dataPart fits into that, and two do not.
	dataRoom = 64 << 20
	dataPart = 40 << 20

	readWrite = unix.PROT_READ | unix.PROT_WRITE
)

// printDataLimit sets RLIMIT_DATA, and prints the results of the calls that can exceed it.
func printDataLimit() error {
	status, err := os.ReadFile("/proc/self/status")
	if err != nil {
		return err
	}
	_, rest, _ := strings.Cut(string(status), "VmData:")
	var usedKiB uint64
	if _, err := fmt.Sscan(rest, &usedKiB); err != nil {
		return err
	}
	limit := unix.Rlimit{Cur: usedKiB<<10 + dataRoom, Max: unix.RLIM_INFINITY}
	if err := unix.Setrlimit(unix.RLIMIT_DATA, &limit); err != nil {
		return err
	}

	first, err1 := unix.Mmap(-1, 0, dataPart, readWrite, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS)
	reserved, err2 := unix.Mmap(-1, 0, dataPart, unix.PROT_NONE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS)
	if err := errors.Join(err1, err2); err != nil {
		return err
	}
	fmt.Println("private:", tryMapping(readWrite, unix.MAP_PRIVATE))
	fmt.Println("read-only:", tryMapping(unix.PROT_READ, unix.MAP_PRIVATE))
	fmt.Println("shared:", tryMapping(readWrite, unix.MAP_SHARED))
	fmt.Println("stack:", tryMapping(readWrite, unix.MAP_PRIVATE|unix.MAP_GROWSDOWN))
	fmt.Println("brk:", tryBrk())
	fmt.Println("mprotect of data:", unix.Mprotect(first, readWrite))
	fmt.Println("mprotect of a page:", unix.Mprotect(reserved[:os.Getpagesize()], readWrite))
	fmt.Println("mprotect:", unix.Mprotect(reserved, readWrite))
	grown, err := unix.Mremap(first, 2*dataPart, unix.MREMAP_MAYMOVE)
	fmt.Println("mremap:", err)
	if err == nil {
		first = grown
	}

	// Linux ignores a soft limit of zero in mmap, because Valgrind sets it to disable only brk.
	err = unix.Setrlimit(unix.RLIMIT_DATA, &unix.Rlimit{Max: limit.Max})
	fmt.Println("private with a soft limit of 0:", tryMapping(readWrite, unix.MAP_PRIVATE))
	err = errors.Join(err, unix.Setrlimit(unix.RLIMIT_DATA, &limit), unix.Munmap(first))
	fmt.Println("private after munmap:", tryMapping(readWrite, unix.MAP_PRIVATE))
	fmt.Println("brk after munmap:", tryBrk())
	return err
}

// tryMapping maps dataPart bytes, and unmaps them again.
func tryMapping(protection, flags int) error {
	mapping, err := unix.Mmap(-1, 0, dataPart, protection, flags|unix.MAP_ANONYMOUS)
	if err != nil {
		return err
	}
	return unix.Munmap(mapping)
}

// tryBrk grows the heap of brk by dataPart bytes, and shrinks it again. The call reports a failure by returning the old end.
func tryBrk() error {
	end, _, _ := unix.RawSyscall(unix.SYS_BRK, 0, 0, 0)
	grown, _, _ := unix.RawSyscall(unix.SYS_BRK, end+dataPart, 0, 0)
	if grown == end {
		return unix.ENOMEM
	}
	_, _, _ = unix.RawSyscall(unix.SYS_BRK, end, 0, 0) // Shrinking cannot fail.
	return nil
}
