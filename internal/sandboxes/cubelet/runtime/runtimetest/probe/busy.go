package main

import "syscall"

// keepOneThreadBusy runs an endless loop in a forked child.
//
// The loop cannot run in this process, because Go's sysmon thread wakes every 10 ms to preempt it. On a loaded host,
// sysmon stays runnable for so long that gVisor counts two running threads and never reports the work as serial. A forked
// child has no sysmon, and the parent's sysmon sleeps while the parent waits.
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
