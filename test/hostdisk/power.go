package hostdisk

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/mount"
)

// CutPower makes a disk from [ClusterDir] drop all writes that have not been flushed, and fail later ones.
func (d Disk) CutPower() {
	const shutdown, withoutFlush = 0x8004587d, 2 // EXT4_IOC_SHUTDOWN and EXT4_GOING_FLAGS_NOLOGFLUSH
	dir, err := os.Open(d.Dir)
	d.check(err)
	d.check(errors.Join(unix.IoctlSetPointerInt(int(dir.Fd()), shutdown, withoutFlush), dir.Close()))
}

// RestorePower mounts what CutPower has left. The cubelet and its sandboxes must have ended.
func (d Disk) RestorePower() {
	d.check(mount.DetachBelow(d.Dir))
	d.check(unix.Unmount(d.Dir, unix.MNT_DETACH))
	// Other mount namespaces may keep the old file system, so the new one is a copy.
	const script = `cp --sparse=always "$0" "$0.new"; mv "$0.new" "$0"; mount -o loop "$0" "$1"`
	if out, err := exec.Command("sh", "-ec", script, filepath.Join(d.Dir, "../../disk"), d.Dir).CombinedOutput(); err != nil {
		d.TB.Fatalf("%v: %s", err, out)
	}
}
