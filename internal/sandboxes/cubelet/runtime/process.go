package runtime

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// Process identifies a process on this machine, even if its PID is reused.
type Process struct {
	PID int `json:"pid,omitempty"`
	// StartTime is the start time in clock ticks since boot, followed by "@" and the boot ID.
	StartTime string `json:"born,omitempty"`
}

// Find returns the current process with the given PID. ok is false if there is none or it is a zombie.
func Find(pid int) (p Process, ok bool) {
	p, zombie, err := lookUp(pid)
	if err != nil || zombie {
		return Process{}, false
	}
	return p, p.PID != 0
}

// lookUp returns the zero Process if pid does not exist, and an error if that cannot be determined, as when
// file descriptors run out. zombie means that the main thread has exited; other threads may still hold the
// process's resources.
func lookUp(pid int) (p Process, zombie bool, err error) {
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if errors.Is(err, unix.ENOENT) || errors.Is(err, unix.ESRCH) {
		return p, false, nil
	}
	if err != nil {
		return p, false, err
	}
	// Skip the command name, which is in parentheses and may contain anything.
	fields := strings.Fields(string(b[strings.LastIndexByte(string(b), ')')+1:]))
	if len(fields) < 20 {
		return p, false, nil
	}
	return Process{pid, fields[19] + "@" + BootID()}, fields[0] == "Z" || fields[0] == "X", nil
}

// BootID identifies the current boot. A PID and start time can recur after a reboot.
var BootID = sync.OnceValue(func() string {
	b, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(b))
})

// FromEarlierBoot reports whether the machine has rebooted since p started.
func (p Process) FromEarlierBoot() bool {
	return p.PID > 0 && !strings.HasSuffix(p.StartTime, "@"+BootID())
}

// Alive reports whether p may still be running. It returns true when in doubt, because callers delete a
// sandbox whose kernel is dead.
func (p Process) Alive() bool {
	now, zombie, err := lookUp(p.PID)
	return p.PID > 0 && (err != nil || now == p && !zombie)
}

// Wait waits until all threads of p have exited or ctx ends. It does not block an OS thread.
func (p Process) Wait(ctx context.Context) error {
	fd, err := unix.PidfdOpen(p.PID, unix.PIDFD_NONBLOCK)
	if errors.Is(err, unix.ESRCH) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("watching process %d: %w", p.PID, err)
	}
	// The Go runtime polls a non-blocking pidfd, which becomes readable when the process exits.
	f := os.NewFile(uintptr(fd), "pidfd")
	defer f.Close()
	if now, _, err := lookUp(p.PID); err == nil && now != p {
		return nil // p exited before the pidfd was opened, and its PID may have been reused
	}
	stop := context.AfterFunc(ctx, func() { _ = f.SetReadDeadline(time.Unix(1, 0)) }) // wakes the wait below
	defer stop()
	raw, err := f.SyscallConn()
	if err != nil {
		return fmt.Errorf("watching process %d: %w", p.PID, err)
	}
	err = raw.Read(func(uintptr) bool { return hasExited(fd) })
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return err
}

func hasExited(pidfd int) bool {
	n, err := unix.Poll([]unix.PollFd{{Fd: int32(pidfd), Events: unix.POLLIN}}, 0)
	return n > 0 && err == nil
}

// Kill sends SIGKILL to p. It succeeds if p has already exited.
func (p Process) Kill() error {
	fd, err := unix.PidfdOpen(p.PID, 0)
	if errors.Is(err, unix.ESRCH) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("process %d: %w", p.PID, err)
	}
	defer unix.Close(fd)
	if now, _, err := lookUp(p.PID); err != nil || now != p { // the PID may have been reused
		return err
	}
	if err := unix.PidfdSendSignal(fd, unix.SIGKILL, nil, 0); err != nil && !errors.Is(err, unix.ESRCH) {
		return fmt.Errorf("kill %d: %w", p.PID, err)
	}
	return nil
}
