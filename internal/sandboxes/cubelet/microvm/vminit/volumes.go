package vminit

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/layer"
)

// FIFREEZE and FITHAW.
const ioctlFreeze, ioctlThaw = 0xc0045877, 0xc0045878

// mountVolume mounts the next volume.
func (m *machine) mountVolume(v Volume) error {
	device, err := probeDisk(FirstVolumeSlot + len(m.volumes))
	if err != nil {
		return err
	}
	at := "/volumes/" + device
	flags := uintptr(unix.MS_NOSUID | unix.MS_NODEV | unix.MS_NOATIME)
	if v.ReadOnly {
		flags |= unix.MS_RDONLY
	}
	if err := mountAll([]mountPoint{{"/dev/" + device, at, "ext4", flags, "noinit_itable,errors=remount-ro"}}); err != nil {
		return err
	}
	data, err := os.OpenFile(at+"/"+v.Dir, unix.O_DIRECTORY|unix.O_NOFOLLOW, 0)
	if err != nil {
		return err
	}
	m.volumes = append(m.volumes, data)
	tree, err := unix.OpenTree(unix.AT_FDCWD, data.Name(), unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC)
	if err != nil {
		return err
	}
	defer unix.Close(tree)
	mkdir := func() error { return os.MkdirAll(v.Target, 0o755) }
	if m.spec.ReadOnlyRoot {
		if err := inRoot(mergedDir, mkdir); err != nil {
			return err
		}
	}
	return inRoot(layer.PathIn(m.root, "."), func() error {
		return cmp.Or(mkdir(), unix.MoveMount(tree, "", unix.AT_FDCWD, v.Target, unix.MOVE_MOUNT_F_EMPTY_PATH|unix.MOVE_MOUNT_T_SYMLINKS))
	})
}

// probeDisk returns the name of the disk in a PCI slot. It attaches the driver again, because a booted
// template had a placeholder there.
func probeDisk(slot int) (string, error) {
	const driver = "/sys/bus/virtio/drivers/virtio_blk/"
	devices, _ := filepath.Glob(fmt.Sprintf("/sys/bus/pci/devices/0000:00:%02x.0/virtio*", slot)) // the pattern is valid
	if len(devices) != 1 {
		return "", fmt.Errorf("PCI slot %d has no disk", slot)
	}
	name := filepath.Base(devices[0])
	if err := errors.Join(set(driver+"unbind", name), set(driver+"bind", name)); err != nil {
		return "", err
	}
	disks, err := os.ReadDir(devices[0] + "/block")
	if err != nil {
		return "", err
	}
	return disks[0].Name(), nil
}

// freezeVolumes freezes or thaws the volumes that are not in that state.
func (m *machine) freezeVolumes(frozen bool) (err error) {
	request, already := uint(ioctlThaw), unix.EINVAL
	if frozen {
		request, already = ioctlFreeze, unix.EBUSY
	}
	for _, v := range m.volumes {
		err = errors.Join(err, ignore.Error(unix.IoctlSetInt(int(v.Fd()), request, 0), already))
	}
	return os.NewSyscallError("volumes", err)
}
