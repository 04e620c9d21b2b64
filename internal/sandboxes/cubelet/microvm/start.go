package microvm

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/layer"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/microvm/vmimage"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/microvm/vminit"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/mount"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

const (
	// maxOpenFiles is the kernel's default ceiling, and the limit of a sandbox without one.
	maxOpenFiles = 1 << 20
	// bytesPerInode lets the writable disk fill up with files of one block.
	bytesPerInode = 4 << 10
	// maxCopiedDisk is the most data that a restore copies although it could share it. A plain disk is faster.
	maxCopiedDisk = 4 << 20
)

// start is a start or restore in progress.
type start struct {
	*machine
	sandbox runtime.Sandbox
	record  record
	tap     *os.File
	network vminit.Network
	process runtime.Process
	salvage bool // the machine only reads the disk of one that has crashed
}

// Start implements runtime.Driver. It returns the QEMU process once the first program is running. That
// program's path must be absolute.
func (d *Driver) Start(ctx context.Context, s runtime.Sandbox) (runtime.Process, error) {
	return d.start(ctx, s, func(st *start) error {
		restored, err := st.restoreBooted(ctx)
		if err == nil && !restored {
			err = st.boot(ctx, s.Disks)
		}
		if err != nil {
			return err
		}
		id := vminit.Identity{Network: &st.network}
		for _, disk := range s.Disks {
			id.Volumes = append(id.Volumes, vminit.Volume{Dir: disk.Dir, Target: disk.Target, ReadOnly: disk.ReadOnly})
		}
		if restored && startsEarly(s) {
			id.Files = s.Files
			return st.ask(ctx, identify(s, id), vminit.Request{}) // the second, quick request makes the clock exact
		}
		if err := st.mountRoot(ctx, s); err != nil {
			return err
		}
		return st.ask(ctx, identify(s, id), vminit.Request{Op: vminit.OpStart})
	})
}

// Restore implements runtime.Driver.
func (d *Driver) Restore(ctx context.Context, s runtime.Sandbox, dir string) (runtime.Process, error) {
	p, err := d.restoreHeld(ctx, s, dir)
	if err != nil || s.Hold {
		return p, err
	}
	return p, d.Thaw(ctx, s.ID)
}

func (d *Driver) restoreHeld(ctx context.Context, s runtime.Sandbox, dir string) (runtime.Process, error) {
	return d.start(ctx, s, func(st *start) error {
		from, err := d.openImage(ctx, dir, s.Share)
		if err != nil {
			return err
		}
		if err := cmp.Or(from.checkFits(st.record), os.WriteFile(st.path(frozenFile), nil, 0o600)); err != nil {
			return err
		}
		if err := st.restore(ctx, from); err != nil {
			return err
		}
		id := vminit.Identity{Network: &st.network, Hold: true}
		if s.Privileges.ReadOnlyRoot { // otherwise the first program updates them, and keeps the user's changes
			id.Files = s.Files
		}
		return st.ask(ctx, identify(s, id))
	})
}

// start prepares a machine for s, and records it once run has started it.
func (d *Driver) start(ctx context.Context, s runtime.Sandbox, run func(*start) error) (runtime.Process, error) {
	if len(s.Mounts) > 0 {
		return runtime.Process{}, fault.New(fault.Unsupported, "sandbox %s: driver microvm cannot mount host directories", s.ID)
	}
	if err := errors.Join(os.Mkdir(filepath.Join(d.root, s.ID), 0o700), os.MkdirAll(s.Dir, 0o700)); err != nil {
		return runtime.Process{}, err
	}
	st := &start{sandbox: s, record: d.newRecord(s)}
	for _, disk := range s.Disks {
		if !disk.ReadOnly { // which needs no flush, and whose superblock may have other times on each host
			st.record.Volumes = append(st.record.Volumes, disk.File.Name())
		}
	}
	err := d.use(ctx, s.ID, func(m *machine) (err error) {
		st.machine = m
		if st.tap, st.network, err = attachTap(s.NetNS); err != nil {
			return err
		}
		defer st.tap.Close()
		if err := run(st); err != nil {
			return err
		}
		return writeJSON(m.path(recordFile), st.record)
	})
	if err != nil && st.process.PID != 0 {
		err = fmt.Errorf("%w; the log ends with %q", err, logTail(s.Log))
	}
	return st.process, err
}

// boot starts a machine with an empty writable disk. That always has a journal, because a copy of a throwaway sandbox may be lasting.
func (st *start) boot(ctx context.Context, volumes []runtime.Disk) error {
	f, err := mount.FormatLayer(ctx, st.record.Disk, st.sandbox.WritableBytes, bytesPerInode, true)
	if err == nil {
		err = f.Close()
	}
	if err != nil {
		return fmt.Errorf("writable layer: %w", err)
	}
	if err := st.launch(ctx, nil, volumes); err != nil {
		return err
	}
	return st.ask(ctx, vminit.Request{})
}

// restore starts a machine from an image, whose directory may be removed afterwards.
func (st *start) restore(ctx context.Context, from *image) (err error) {
	st.record.Shape, st.record.Model = from.Shape, from.Model
	if from.Model != nil { // otherwise programs may start to use any feature of this host
		st.record.Features = from.Features
	}
	disk, backing := from.path(diskFile), filepath.Join(st.driver.backings, st.id)
	if st.sandbox.Share && vmimage.Allocated(disk) > maxCopiedDisk && os.Link(disk, backing) == nil {
		st.record.Backing = backing
		err = vmimage.CreateOverlay(st.record.Disk, backing)
	} else {
		err = vmimage.Copy(ctx, st.record.Disk, disk)
	}
	if err != nil {
		return fmt.Errorf("writable layer: %w", err)
	}
	return st.launch(ctx, from, st.sandbox.Disks)
}

// mountRoot sends the layer and the files of s to a machine that has only booted.
func (st *start) mountRoot(ctx context.Context, s runtime.Sandbox) error {
	_, err := st.call(ctx, vminit.Request{Op: vminit.OpRoot, Spec: specOf(s)}, streams{send: func(w io.Writer) error { return layer.Send(ctx, w, s) }})
	return err
}

// identify returns the request that applies id, with fresh entropy and the hostname of s.
func identify(s runtime.Sandbox, id vminit.Identity) vminit.Request {
	id.Hostname, id.ShmBytes, id.Entropy = s.Hostname, s.Shm(), make([]byte, vminit.EntropyBytes)
	_, _ = rand.Read(id.Entropy) // never fails
	return vminit.Request{Op: vminit.OpIdentify, Identity: &id}
}

func specOf(s runtime.Sandbox) *vminit.Spec {
	spec := &vminit.Spec{
		Args: s.Args, Env: s.Env, IdlePort: s.IdlePort, NoNewPrivs: s.Privileges.NoNewPrivs, ReadOnlyRoot: s.Privileges.ReadOnlyRoot,
		OpenFiles: min(cmp.Or(s.OpenFiles, maxOpenFiles), maxOpenFiles), PIDs: s.Tasks(), Tmpfs: s.Privileges.Tmpfs, MemBytes: s.MemBytes,
	}
	names := s.Privileges.Capabilities
	if names == nil {
		names = sandbox.DefaultCapabilities()
	}
	for _, name := range names {
		if n, ok := sandbox.CapabilityNumber(name); ok {
			spec.Capabilities |= 1 << n
		}
	}
	return spec
}
