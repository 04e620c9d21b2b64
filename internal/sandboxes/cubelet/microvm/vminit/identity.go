package vminit

import (
	"errors"
	"fmt"
	"os"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
)

// EntropyBytes is the length of Identity.Entropy.
const EntropyBytes = 64

func (m *machine) identify(id Identity) error {
	if err := reseed(id.Entropy); err != nil {
		return fmt.Errorf("entropy: %w", err)
	}
	if err := unix.Sethostname([]byte(id.Hostname)); err != nil {
		return fmt.Errorf("hostname: %w", err)
	}
	// EINVAL: the files in it are larger.
	if err := unix.Mount("", shmDir, "", unix.MS_REMOUNT|restrictedFlags, fmt.Sprint("size=", id.ShmBytes)); err != nil && !errors.Is(err, unix.EINVAL) {
		return fmt.Errorf("size of /dev/shm: %w", err)
	}
	if id.Network != nil {
		if err := m.setNetwork(*id.Network); err != nil {
			return fmt.Errorf("network: %w", err)
		}
	}
	if len(id.Files) > 0 {
		if err := inRoot(mergedDir, func() error { return fillFiles(id.Files) }); err != nil {
			return err
		}
	}
	for _, v := range id.Volumes {
		if err := m.mountVolume(v); err != nil {
			return fmt.Errorf("volume at %s: %w", v.Target, err)
		}
	}
	if id.Hold {
		return m.beginHold()
	}
	return nil
}

// fillFiles writes the contents of files that OpRoot has created.
func fillFiles(files []runtime.File) error {
	for _, f := range files {
		if !f.Dir {
			if err := os.WriteFile("/"+f.Path, f.Data, 0o644); err != nil {
				return err
			}
		}
	}
	return nil
}

// reseed makes all later random bytes depend on entropy. Adding it alone would take effect up to a minute later.
func reseed(entropy []byte) error {
	fd, err := unix.Open("/dev/urandom", unix.O_WRONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	pool := struct {
		bits, bytes int32
		data        [EntropyBytes]byte
	}{8 * EntropyBytes, EntropyBytes, [EntropyBytes]byte(entropy)}
	if _, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), unix.RNDADDENTROPY, uintptr(unsafe.Pointer(&pool))); errno != 0 {
		return errno
	}
	return unix.IoctlSetInt(fd, unix.RNDRESEEDCRNG, 0)
}
