package oci

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
)

// proc holds the file that is mounted over /proc/meminfo. It is a file system of its own, so
// that the sandbox's mount table shows no path or device of the host.
func (t layout) proc() string    { return filepath.Join(t.dir, "proc") }
func (t layout) meminfo() string { return filepath.Join(t.proc(), "meminfo") }

// writeMeminfo describes an idle machine with the memory of s. The file does not follow
// the usage; the sandbox's cgroup files do.
func writeMeminfo(s runtime.Sandbox) error {
	var text strings.Builder
	for _, name := range []string{"MemTotal", "MemFree", "MemAvailable"} {
		fmt.Fprintf(&text, "%-16s%8d kB\n", name+":", s.MemBytes>>10)
	}
	for _, name := range []string{"Buffers", "Cached", "SwapCached", "Active", "Inactive", "SwapTotal", "SwapFree", "Dirty", "Shmem", "Slab", "SReclaimable"} {
		fmt.Fprintf(&text, "%-16s%8d kB\n", name+":", 0)
	}
	path := layout{s.Dir}.meminfo()
	return errors.Join(os.WriteFile(path, []byte(text.String()), 0o444), os.Chmod(path, 0o444))
}

// Resize implements runtime.Driver. It rewrites /proc/meminfo and resizes /dev/shm.
func (d *Driver) Resize(ctx context.Context, s runtime.Sandbox) error {
	if err := writeMeminfo(s); err != nil || s.Shm() == runtime.DefaultShmBytes {
		return err
	}
	st, _, err := d.Status(ctx, s.ID)
	if err != nil {
		return err
	}
	// No program of the user has run, so the path still leads to the runtime's own mount.
	shm, err := unix.Fspick(unix.AT_FDCWD, fmt.Sprintf("/proc/%d/root/dev/shm", st.Process.PID), unix.FSPICK_CLOEXEC|unix.FSPICK_SYMLINK_NOFOLLOW)
	if err != nil {
		return fmt.Errorf("/dev/shm of sandbox %s: %w", s.ID, err)
	}
	defer unix.Close(shm)
	if !st.Process.Alive() { // the PID may have been reused
		return fmt.Errorf("sandbox %s has exited", s.ID)
	}
	if err := errors.Join(unix.FsconfigSetString(shm, "size", strconv.FormatInt(s.Shm(), 10)), unix.FsconfigReconfigure(shm)); err != nil {
		return fmt.Errorf("size of /dev/shm of sandbox %s: %w", s.ID, err)
	}
	return nil
}
