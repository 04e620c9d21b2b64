package microvm

import (
	"encoding/binary"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/child"
)

// firstUID begins a range above the ids of users and of their user namespaces.
const firstUID = 0x7000_0000

// uidOf derives QEMU's user from the sandbox's address, so a compromised QEMU cannot signal or trace the others.
func uidOf(ip net.IP) uint32 { return firstUID + binary.BigEndian.Uint32(ip.To4())&0xff_ffff }

// qemuEnv leaves out the cubelet's environment, which contains tokens.
func qemuEnv() []string { return []string{"PATH=" + os.Getenv("PATH")} }

// confined calls start in a new mount namespace, with the command that runs QEMU without privileges.
func confined(qemu, accel string, uid uint32, start func(command []string) error) error {
	qemu, err := exec.LookPath(qemu)
	if err == nil {
		qemu, err = filepath.Abs(qemu)
	}
	if err != nil {
		return err
	}
	id, groups := fmt.Sprint(uid), "--clear-groups"
	if kvm := (unix.Stat_t{}); accel == "kvm" && unix.Stat("/dev/kvm", &kvm) == nil && kvm.Gid != 0 {
		groups = fmt.Sprintf("--groups=%d", kvm.Gid)
	}
	return child.OnDisposableThread(func() error {
		err := unix.Unshare(unix.CLONE_NEWNS)
		if err == nil {
			err = unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, "")
		}
		if dir := filepath.Dir(qemu); err == nil && !isPublic(dir) { // as in a checkout below /root
			qemu, err = "/tmp/"+filepath.Base(qemu), unix.Mount(dir, "/tmp", "", unix.MS_BIND, "")
		}
		if err == nil {
			err = unix.Chdir("/")
		}
		if err != nil {
			return fmt.Errorf("mount namespace for QEMU: %w", err)
		}
		return start([]string{"setpriv", "--reuid", id, "--regid", id, groups, "--inh-caps=-all", "--bounding-set=-all", "--no-new-privs", qemu})
	})
}

// isPublic reports whether every user can reach dir.
func isPublic(dir string) bool {
	info, err := os.Lstat(dir)
	if err == nil && info.Mode()&fs.ModeSymlink != 0 {
		target, err := filepath.EvalSymlinks(dir)
		return err == nil && isPublic(target) && isPublic(filepath.Dir(dir))
	}
	return err == nil && info.Mode()&1 != 0 && (dir == "/" || isPublic(filepath.Dir(dir)))
}

// emptyRoot replaces all mounts of the namespace that confined has made with an empty, read-only one.
// pivot_root also moves QEMU there, which has loaded its libraries and firmware but run nothing of a sandbox.
func emptyRoot() error {
	err := unix.Mount("empty", "/proc", "tmpfs", unix.MS_RDONLY|unix.MS_NOSUID|unix.MS_NODEV|unix.MS_NOEXEC, "mode=555")
	if err == nil {
		err = unix.Chdir("/proc")
	}
	if err == nil {
		err = unix.PivotRoot(".", ".")
	}
	if err == nil {
		err = unix.Unmount(".", unix.MNT_DETACH)
	}
	if err != nil {
		return fmt.Errorf("empty root for QEMU: %w", err)
	}
	return nil
}
