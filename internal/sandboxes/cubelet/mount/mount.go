// Package mount mounts template images, writable layers and volumes. A Table shares one read-only mount of
// each template among its sandboxes, and never touches a mount outside its directory.
package mount

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/platform/directio"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
)

// Table manages the reference-counted mounts below one directory. It is safe for concurrent use.
type Table struct {
	dir string

	mu   sync.Mutex
	refs map[string]*entry
}

type entry struct {
	mu    sync.Mutex // held while mounting or unmounting
	count int
}

// New returns a Table for dir without accessing it.
func New(dir string) *Table { return &Table{dir: dir, refs: map[string]*entry{}} }

// Acquire mounts the image at path as name, unless it is already mounted, and returns the mount point. Each
// successful call needs one Release.
func (t *Table) Acquire(name, path string) (string, error) {
	e := t.ref(name, 1)
	e.mu.Lock()
	defer e.mu.Unlock()
	target := filepath.Join(t.dir, name)
	mounted, err := t.mounted(target)
	if err == nil && !mounted {
		err = attach(path, target)
	}
	if err != nil {
		t.ref(name, -1)
		_ = os.Remove(target) // fails harmlessly if it is mounted for other users
		return "", fmt.Errorf("mount %s: %w", name, err)
	}
	return target, nil
}

// Release drops a reference, and unmounts the image with the last one. On error the caller keeps its
// reference and must call Release again.
func (t *Table) Release(name string) error {
	e := t.ref(name, -1)
	e.mu.Lock()
	defer e.mu.Unlock()
	t.mu.Lock()
	busy := e.count > 0
	t.mu.Unlock()
	if busy {
		return nil
	}
	if err := Detach(filepath.Join(t.dir, name)); err != nil {
		t.ref(name, 1)
		return err
	}
	return nil
}

// InUse reports whether name has any references.
func (t *Table) InUse(name string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.refs[name] != nil && t.refs[name].count > 0
}

// Sweep unmounts and removes the unreferenced mount points left by a crash or a reboot.
func (t *Table) Sweep() error {
	entries, err := os.ReadDir(t.dir)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	errs := []error{err}
	for _, e := range entries {
		if !e.IsDir() || t.InUse(e.Name()) {
			continue
		}
		// Ignore directories that contain foreign files.
		if err := Detach(filepath.Join(t.dir, e.Name())); !errors.Is(err, unix.ENOTEMPTY) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

func (t *Table) ref(name string, delta int) *entry {
	t.mu.Lock()
	defer t.mu.Unlock()
	e := t.refs[name]
	if e == nil {
		e = &entry{}
		t.refs[name] = e
	}
	e.count += delta
	return e
}

// mounted reports whether target is a mount point by comparing devices. Reading the mount table, which
// grows with every sandbox, would delay all creates of the template.
func (t *Table) mounted(target string) (bool, error) {
	var at, above unix.Stat_t
	err := errors.Join(unix.Stat(target, &at), unix.Stat(t.dir, &above))
	if errors.Is(err, unix.ENOENT) {
		return false, nil
	}
	return at.Dev != above.Dev, err
}

// attach mounts the ext4 image at path read-only at target, through a loop
// device that goes away with the mount.
func attach(path, target string) (err error) {
	if err := os.MkdirAll(target, 0o700); err != nil {
		return err
	}
	image, err := os.Open(path)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, image.Close()) }()
	flags := uint32(unix.LO_FLAGS_READ_ONLY)
	if info, err := image.Stat(); err == nil && info.Size() >= directio.LargeImage {
		flags |= unix.LO_FLAGS_DIRECT_IO // ignored if the host's file system lacks it
	}
	device, err := attachLoop(image, path, flags)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, device.Close()) }()
	// noload: there is no journal, and a read-only device could not replay one.
	return unix.Mount(device.Name(), target, "ext4", unix.MS_RDONLY|unix.MS_NODEV|unix.MS_NOATIME, "noload")
}

// attachLoop binds image to a free loop device. It retries if another process takes the device first.
func attachLoop(image *os.File, path string, flags uint32) (*os.File, error) {
	control, err := os.OpenFile("/dev/loop-control", os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	defer control.Close()
	for try := 0; ; try++ {
		n, err := unix.IoctlRetInt(int(control.Fd()), unix.LOOP_CTL_GET_FREE)
		if err != nil {
			return nil, fmt.Errorf("no free loop device: %w", err)
		}
		mode := os.O_RDWR
		if flags&unix.LO_FLAGS_READ_ONLY != 0 {
			mode = os.O_RDONLY
		}
		device, err := openLoop(n, mode)
		if err != nil {
			return nil, err
		}
		c := unix.LoopConfig{Fd: uint32(image.Fd()), Size: 4096, Info: unix.LoopInfo64{Flags: flags | unix.LO_FLAGS_AUTOCLEAR}}
		copy(c.Info.File_name[:len(c.Info.File_name)-1], path)
		err = unix.IoctlLoopConfigure(int(device.Fd()), &c)
		if err == nil {
			return device, nil
		}
		err = errors.Join(err, device.Close())
		if !errors.Is(err, unix.EBUSY) || try == 64 {
			return nil, fmt.Errorf("loop device %d: %w", n, err)
		}
	}
}

// Detach unmounts target, if mounted, and removes its directory. It retries while an exiting sandbox keeps
// the mount busy.
func Detach(target string) error {
	var err error
	retry := backoff.New(time.Millisecond, 10*time.Millisecond)
	for range 500 { // about 5 s in total
		err = unix.Unmount(target, 0)
		if !errors.Is(err, unix.EBUSY) {
			break
		}
		time.Sleep(retry.Next())
	}
	if err != nil && !errors.Is(err, unix.EINVAL) && !errors.Is(err, unix.ENOENT) {
		return fmt.Errorf("unmount %s: %w", target, err)
	}
	return ignore.NotExist(os.Remove(target))
}

// DetachBelow lazily unmounts everything below dir. Any remaining users are about to be removed too.
func DetachBelow(dir string) error {
	all, err := mountsBelow(dir)
	errs := []error{err}
	for _, target := range slices.Backward(all) {
		if err := unix.Unmount(target, unix.MNT_DETACH); err != nil && !errors.Is(err, unix.EINVAL) {
			errs = append(errs, fmt.Errorf("unmount %s: %w", target, err))
		}
	}
	return errors.Join(errs...)
}

// mountsBelow returns the mount points below dir.
func mountsBelow(dir string) ([]string, error) {
	f, err := os.Open("/proc/self/mountinfo")
	if err != nil {
		return nil, err
	}
	defer f.Close()
	var found []string
	s := bufio.NewScanner(f)
	for s.Scan() {
		if fields := strings.Fields(s.Text()); len(fields) > 4 && strings.HasPrefix(fields[4], dir+"/") {
			found = append(found, fields[4])
		}
	}
	return found, s.Err()
}
