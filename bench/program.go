package bench

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// Main calls run under Try, with a context that SIGINT and SIGTERM cancel. If run fails, Main
// prints the error after prefix and exits with status 1.
func Main(prefix string, run func(context.Context) error) {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := Try(prefix, func() { Check(run(ctx)) })
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// Settle waits until the disk of dir is idle, so that no sample pays for what another left in the
// page cache.
func Settle(dir string) {
	f := Must(os.Open(dir))
	Check(errors.Join(unix.Syncfs(int(f.Fd())), f.Close()))
}

// PeakKiB returns the peak resident memory of a process. What wait4 reports of a child instead may
// be its parent's memory from before the exec.
func PeakKiB(pid int) (kib int64, err error) {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return 0, err
	}
	_, rest, _ := strings.Cut(string(status), "VmHWM:")
	if _, err := fmt.Sscan(rest, &kib); err != nil {
		return 0, fmt.Errorf("VmHWM of process %d: %w", pid, err)
	}
	return kib, nil
}

// Script runs one of the repository's scripts, and returns the path that it prints.
func Script(ctx context.Context, name string, args ...string) string {
	c := exec.CommandContext(ctx, name, args...)
	c.Stderr = os.Stderr
	out, err := c.Output()
	if err != nil {
		Check(fmt.Errorf("%s: %w", name, err))
	}
	return strings.TrimSpace(string(out))
}
