package microvm

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"time"

	"github.com/paddock-dev/paddock/internal/platform/atomicfile"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/child"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/microvm/vminit"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
)

// salvageTimeout bounds the boot of a machine that reads a crashed one's disk.
const salvageTimeout = 5 * time.Minute

// Protect implements runtime.Driver. Init and the disk's journal do the rest.
func (d *Driver) Protect(ctx context.Context, s runtime.Sandbox, now bool) error {
	if s.Privileges.ReadOnlyRoot {
		return nil
	}
	return d.useToSave(ctx, s.ID, func(m *machine, r record) error {
		if !r.Shape.Journal {
			return errors.ErrUnsupported
		}
		if now { // The latest files of a restored machine may be only in its memory.
			if err := m.ask(ctx, vminit.Request{Op: vminit.OpSync}); err != nil {
				return err
			}
		}
		if r.Backing != "" {
			if err := syncWithName(r.Backing); err != nil {
				return err
			}
		}
		return syncWithName(r.Disk)
	})
}

func syncWithName(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close(), atomicfile.SyncDir(filepath.Dir(path)))
}

// ChangedAt implements runtime.Driver.
func (d *Driver) ChangedAt(s runtime.Sandbox) time.Time {
	return runtime.LastWrite(filepath.Join(s.Dir, diskFile))
}

// Remains implements runtime.Driver.
func (d *Driver) Remains(_ context.Context, s runtime.Sandbox) (*runtime.Remains, error) {
	at := d.ChangedAt(s)
	if at.IsZero() || s.Privileges.ReadOnlyRoot {
		return nil, nil
	}
	return &runtime.Remains{At: at, Diff: func(ctx context.Context, path string, limit int64) error {
		disk := filepath.Join(s.Dir, diskFile)
		defer func() { _ = os.Chtimes(disk, time.Time{}, at) }() // for the report of another attempt
		err := d.salvage(ctx, s, path, limit)
		if _, refused := errors.AsType[initError](err); refused {
			return savedstate.DamagedFile(disk, err)
		}
		return err
	}}, nil
}

// salvage writes the layer of a crashed machine to path. Another machine, without a network, reads the disk for the host.
func (d *Driver) salvage(ctx context.Context, s runtime.Sandbox, path string, limit int64) error {
	// After a reboot, the sandbox has no cgroup, address, record or volumes.
	s.Join, s.Disks, s.Guest = child.Command, nil, ""
	st := &start{sandbox: s, salvage: true, network: vminit.Network{IP: net.IPv4zero}, record: d.newRecord(s)}
	if backing := filepath.Join(d.backings, s.ID); exists(backing) {
		st.record.Backing = backing
	}
	if err := errors.Join(os.MkdirAll(filepath.Join(d.root, s.ID), 0o700), d.Kill(ctx, s.ID)); err != nil { // that of an interrupted salvage
		return err
	}
	err := d.use(ctx, s.ID, func(m *machine) error {
		st.machine = m
		booting, cancel := context.WithTimeout(ctx, salvageTimeout)
		defer cancel()
		if err := st.launch(booting, nil, nil); err != nil {
			return err
		}
		if err := m.ask(booting, vminit.Request{}, vminit.Request{Op: vminit.OpSalvage, Spec: specOf(s)}); err != nil {
			return err
		}
		return m.diff(ctx, path, limit)
	})
	if st.process.PID == 0 {
		return err
	}
	return errors.Join(err, st.process.Kill(), st.process.Wait(context.WithoutCancel(ctx)))
}
