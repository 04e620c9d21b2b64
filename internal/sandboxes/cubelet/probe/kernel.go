package probe

import (
	"fmt"

	"golang.org/x/sys/unix"
)

// The oldest Linux that runs sandboxes. It added PIDFD_NONBLOCK, with which a cubelet waits for processes.
const oldestMajor, oldestMinor = 5, 10

// Kernel returns the release of the running kernel, and an error if that is too old.
func Kernel() (release string, _ error) {
	var name unix.Utsname
	if err := unix.Uname(&name); err != nil {
		return "", err
	}
	release = unix.ByteSliceToString(name.Release[:])
	return release, CheckRelease(release)
}

// CheckRelease returns an error if a kernel's release, such as 6.1.0-18-amd64, is too old.
func CheckRelease(release string) error {
	var major, minor int
	if _, err := fmt.Sscanf(release, "%d.%d", &major, &minor); err != nil {
		return fmt.Errorf("the kernel's release %q: %w", release, err)
	}
	if major < oldestMajor || major == oldestMajor && minor < oldestMinor {
		return fmt.Errorf("this is Linux %s, and sandboxes need %d.%d or later", release, oldestMajor, oldestMinor)
	}
	return nil
}
