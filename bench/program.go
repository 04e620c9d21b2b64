package bench

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
)

// Main calls run with a context that SIGINT and SIGTERM cancel. If run fails, Main prints the
// error after prefix and exits with status 1.
func Main(prefix string, run func(context.Context) error) {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, prefix+":", err)
		os.Exit(1)
	}
}

// Cleanups release what a benchmark has set up.
type Cleanups []func() error

// Add registers a cleanup.
func (c *Cleanups) Add(cleanup func() error) { *c = append(*c, cleanup) }

// Close calls and forgets every cleanup, the latest first.
func (c *Cleanups) Close() error {
	var errs []error
	for _, cleanup := range slices.Backward(*c) {
		errs = append(errs, cleanup())
	}
	*c = nil
	return errors.Join(errs...)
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
