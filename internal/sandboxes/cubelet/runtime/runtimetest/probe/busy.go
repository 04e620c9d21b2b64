package main

import "syscall"

// keepOneThreadBusy runs an endless loop in a forked child.
//
// A loop in this process would not run alone, because Go's monitor thread wakes every 10 ms to preempt it. On a loaded
// host, that thread waits so long for a core that the sandbox seems to run two threads all the time. A forked child has
// no monitor, and the parent's monitor sleeps while the parent waits.
func keepOneThreadBusy() error {
	pid, _, errno := syscall.RawSyscall(syscall.SYS_CLONE, uintptr(syscall.SIGCHLD), 0, 0)
	if errno != 0 {
		return errno
	}
	if pid == 0 {
		for { //nolint:staticcheck // The loop is meant to use a whole CPU.
		}
	}
	_, err := syscall.Wait4(int(pid), nil, 0, nil)
	return err
}
