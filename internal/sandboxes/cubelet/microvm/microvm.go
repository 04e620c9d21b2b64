// Package microvm runs each sandbox in a QEMU virtual machine with a Linux kernel
// of its own. It must never run QEMU as root, let it write a file that sandboxes share, or
// have the host's kernel mount a sandbox's root disk.
package microvm

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/microvm/vmimage"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/microvm/vminit"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/prepared"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
)

// The files in a sandbox's state directory.
const (
	processFile   = "process.json"
	recordFile    = "record.json" // written when the start has succeeded; releases up to 0.2.0 have none
	frozenFile    = "frozen"      // exists from Freeze to Thaw
	thawingFile   = "thawing"     // exists from Thaw until init confirms it
	monitorSocket = "monitor"
	controlSocket = "control"
)

// Driver runs microVMs. What it must remember of them is in files, so a later process takes over the
// machines of an earlier one.
type Driver struct {
	runtime.Defaults

	Host     Host
	log      *slog.Logger
	cfg      config.MicroVM
	root     string // holds a state directory for each sandbox
	backings string // holds a link to the disk that each clone shares
	booted   *prepared.Cache
	verifier vmimage.Verifier
	machines sync.Map // *machine by ID
}

var _ runtime.Driver = (*Driver)(nil)

// Open returns a driver that keeps its state in root, which must be short enough for socket paths, and
// its large files in store. Neither may be shared. It fails if a program or the kernel is missing.
func Open(cfg config.MicroVM, root, store string, booted *prepared.Cache, log *slog.Logger) (*Driver, error) {
	qemu, err := Inspect(context.Background(), cfg)
	if err != nil {
		return nil, err
	}
	d := &Driver{Host: qemu, log: log, cfg: cfg, root: root, backings: filepath.Join(store, "backings"), booted: booted}
	return d, errors.Join(os.MkdirAll(root, 0o700), os.MkdirAll(d.backings, 0o700))
}

// Capabilities implements runtime.Driver.
func (d *Driver) Capabilities() runtime.Capabilities {
	if !d.Host.Complete {
		return runtime.Capabilities{Machine: true, Outdated: d.errOutdated}
	}
	return runtime.Capabilities{DriverCapabilities: host.DriverCapabilities{SavesFiles: true, SavesMemory: true, Volumes: true, ReadOnlyVolumes: true, IdlePause: true}, WarmPools: true, Machine: true, Holds: true}
}

func (d *Driver) errOutdated(feature string) error {
	return &fault.Error{
		Code:    fault.Unsupported,
		Message: fmt.Sprintf("driver microvm needs QEMU 10 or newer for %s, with the machine type %s, which the host's QEMU %s lacks", feature, MachineType, d.Host.Version),
		Remedy:  "upgrade QEMU on the host and restart its cubelet, or use another driver",
	}
}

// Status implements runtime.Driver.
func (d *Driver) Status(_ context.Context, id string) (runtime.Status, bool, error) {
	st, dir := runtime.Status{ID: id}, filepath.Join(d.root, id)
	err := readJSON(filepath.Join(dir, processFile), &st.Process)
	if errors.Is(err, fs.ErrNotExist) { // Start may not have written it yet
		return st, exists(dir), nil
	}
	if err != nil {
		return st, false, fmt.Errorf("state of sandbox %s: %w", id, err)
	}
	st.Running = st.Process.Alive() && !exists(filepath.Join(dir, frozenFile))
	return st, true, nil
}

// List implements runtime.Driver.
func (d *Driver) List(ctx context.Context) (list []runtime.Status, err error) {
	names, err := os.ReadDir(d.root)
	if err != nil {
		return nil, err
	}
	for _, n := range names {
		st, ok, err := d.Status(ctx, n.Name())
		if err != nil {
			return nil, err
		}
		if ok {
			list = append(list, st)
		}
	}
	return list, nil
}

// flushTimeout bounds the time in which a sandbox that is being killed writes out its volumes.
const flushTimeout = time.Minute

// Kill implements runtime.Driver. What programs have written to a volume may be only in the machine's
// memory, so it has them flushed first.
func (d *Driver) Kill(ctx context.Context, id string) error {
	st, _, err := d.Status(ctx, id)
	if err != nil || st.Process.PID == 0 {
		return err
	}
	if r, err := d.recordOf(id); err == nil && len(r.Volumes) > 0 && st.Process.Alive() {
		flushing, cancel := context.WithTimeout(context.WithoutCancel(ctx), flushTimeout)
		defer cancel()
		if _, err := d.call(flushing, id, vminit.Request{Op: vminit.OpFreeze}, streams{}); err != nil {
			d.log.WarnContext(ctx, "failed to flush the volumes of a sandbox, so writes that it had not synced may be lost", slog.String("sandbox_id", id), slog.String("error", err.Error()))
		}
	}
	return errors.Join(st.Process.Kill(), st.Process.Wait(ctx))
}

// Delete implements runtime.Driver. Killing QEMU also releases the volumes and the tap device. The
// writable disk is in the sandbox's own directory.
func (d *Driver) Delete(ctx context.Context, id string) error {
	if err := d.Kill(ctx, id); err != nil {
		return fmt.Errorf("stopping sandbox %s: %w", id, err)
	}
	defer d.machines.Delete(id)
	return errors.Join(os.RemoveAll(filepath.Join(d.backings, id)), os.RemoveAll(filepath.Join(d.root, id)))
}

// Reclaim deletes every sandbox for which keep is false.
func (d *Driver) Reclaim(ctx context.Context, keep func(id string) bool) (err error) {
	for _, dir := range []string{d.root, d.backings} {
		names, listErr := os.ReadDir(dir)
		err = errors.Join(err, listErr)
		for _, n := range names {
			if !keep(n.Name()) {
				err = errors.Join(err, d.Delete(ctx, n.Name()))
			}
		}
	}
	return err
}

// Close removes the driver's directories; it fails while sandboxes are left.
func (d *Driver) Close() (err error) {
	for _, dir := range []string{d.root, d.backings, filepath.Dir(d.backings)} {
		err = errors.Join(err, ignore.NotExist(os.Remove(dir)))
	}
	return err
}

// Crashed implements runtime.Driver.
func (d *Driver) Crashed(s runtime.Sandbox) bool {
	st, _, err := d.Status(context.Background(), s.ID)
	return err == nil && !st.Process.Alive() && exists(filepath.Join(d.root, s.ID, recordFile)) && !strings.Contains(logTail(s.Log), vminit.ExitNotice)
}
