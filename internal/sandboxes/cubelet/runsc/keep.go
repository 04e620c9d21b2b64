package runsc

import (
	"archive/tar"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/child"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/layer"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
)

// recoverTimeout bounds the recovery from a failed checkpoint.
const recoverTimeout = 10 * time.Second

// Freeze stops all processes of a sandbox: see runtime.Driver.
func (d *Driver) Freeze(ctx context.Context, id string) error {
	if s, ok, err := d.read(id); err == nil && ok && s.Status == paused {
		return nil
	}
	if err := d.writeSpares(id); err != nil {
		return fmt.Errorf("backing up the runtime state of sandbox %s: %w", id, err)
	}
	return d.change(ctx, "pause", id, paused)
}

// Thaw resumes the processes of a sandbox: see runtime.Driver.
func (d *Driver) Thaw(ctx context.Context, id string) error {
	if s, ok, err := d.read(id); err == nil && ok && s.Status == running {
		return nil
	}
	if _, err := d.useSpare(id, paused, false); err != nil { // the process that froze it may have died midway
		return err
	}
	return d.change(ctx, "resume", id, running)
}

// command runs one runsc command.
func (d *Driver) command(ctx context.Context, args ...string) error {
	return withErrno(d.commandWith(ctx, nil, args...))
}

// withErrno restores the errno of a full disk, which the runtime reports only as text.
func withErrno(err error) error {
	for _, full := range []error{syscall.ENOSPC, syscall.EDQUOT} {
		if err != nil && strings.Contains(err.Error(), full.Error()) {
			return fmt.Errorf("%w: %w", full, err)
		}
	}
	return err
}

// commandWith runs a command with files as the descriptors from 3 on. Its output
// is not interpreted: that of Diff quotes file names, which the sandbox chooses.
func (d *Driver) commandWith(ctx context.Context, files []*os.File, args ...string) error {
	runsc, err := d.programOf(args[len(args)-1]) // each command ends with the sandbox
	if err != nil {
		return err
	}
	var output bytes.Buffer
	c := child.Command(ctx, runsc.path, append(d.common(), args...)...)
	c.Stdout, c.Stderr, c.ExtraFiles = &output, &output, files
	if err := c.Run(); err != nil {
		return fmt.Errorf("runsc %s: %w: %s", args[0], errors.Join(ctx.Err(), err), bytes.TrimSpace(output.Bytes()))
	}
	return nil
}

// Checkpoint saves a sandbox with its memory: see runtime.Driver.
func (d *Driver) Checkpoint(ctx context.Context, id, dir string, stay bool) error {
	// Zero pages are most of what an idle sandbox has committed.
	args := []string{"checkpoint", "-image-path", dir, "-exclude-committed-zero-pages"}
	if stay {
		args = append(args, "-leave-running")
	}
	var before runtime.Status
	if !stay {
		var err error
		if before, _, err = d.Status(ctx, id); err != nil {
			return err
		}
	}
	err := d.command(ctx, append(args, id)...)
	if err != nil {
		return errors.Join(err, d.resumeOrKill(ctx, id))
	}
	recordPagesSize(dir)
	if stay {
		return nil
	}
	if err := d.kill(ctx, func(sandbox string) bool { return sandbox == id }); err != nil || !before.Process.Alive() {
		return err
	}
	// kill finds processes by their arguments, which a process loses while it is still exiting.
	return before.Process.Wait(ctx)
}

// Seal adds the checksums to a checkpoint: see runtime.Driver.
func (d *Driver) Seal(ctx context.Context, dir string) error { return writeChecksums(ctx, dir) }

// resumeOrKill recovers from a checkpoint that failed or timed out, so that the sandbox does not stay frozen.
func (d *Driver) resumeOrKill(ctx context.Context, id string) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), recoverTimeout)
	defer cancel()
	st, ok, err := d.Status(ctx, id)
	if err == nil && (!ok || !st.Process.Alive()) {
		return nil
	}
	// It may be frozen although its state says running. An exec that returns shows that it is not.
	resumed := d.change(ctx, "resume", id, running)
	if _, err := d.Exec(ctx, id, runtime.Command{Args: []string{"/.paddock/none"}}); err == nil || ctx.Err() == nil && st.Process.Alive() && resumed == nil {
		return nil
	}
	return errors.Join(resumed, d.kill(context.WithoutCancel(ctx), func(sandbox string) bool { return sandbox == id }))
}

// Restore starts a sandbox from a checkpoint: see runtime.Driver. The name, network, limits
// and log come from s, and the files from the checkpoint.
func (d *Driver) Restore(ctx context.Context, s runtime.Sandbox, dir string) (runtime.Process, error) {
	if err := d.CheckVersion(d.WrittenBy(dir)); err != nil {
		return runtime.Process{}, err
	}
	runsc, err := d.programFor(d.WrittenBy(dir))
	if err != nil {
		return runtime.Process{}, err
	}
	if isPacked(dir) && (!d.build.packs || runsc != d.installed()) {
		flat := filepath.Join(s.Dir, "flat")
		defer os.RemoveAll(flat)
		if err := writeFlat(ctx, dir, flat); err != nil {
			return runtime.Process{}, err
		}
		dir, s.Share = flat, false
	}
	loading, err := d.restoreFlag(ctx, runsc, s, dir)
	if err != nil {
		return runtime.Process{}, err
	}
	p, err := d.run(ctx, runsc, s, "--restore-spec-validation=ignore", "restore", "-detach", loading, "-image-path", dir, "-bundle", bundle(s), "-pid-file", pidFile(s), s.ID)
	if err != nil {
		return p, err
	}
	return p, d.recordShared(ctx, s)
}

// Diff writes what a sandbox changed: see runtime.Driver.
func (d *Driver) Diff(ctx context.Context, id, path string, limit int64) (err error) {
	out, err := os.OpenFile(filepath.Clean(path), os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer func() {
		if err = errors.Join(err, out.Close()); err != nil {
			err = errors.Join(err, os.Remove(path))
		}
	}()
	if s, ok, err := d.read(id); err == nil && ok && s.Spec.Root.ReadOnly {
		return tar.NewWriter(out).Close() // a root that cannot be written has an empty layer
	}
	// The sandbox's kernel writes the archive itself. Given a file, it would keep writing
	// without limit, even after the command was killed.
	packed, pack, err := os.Pipe()
	if err != nil {
		return err
	}
	defer context.AfterFunc(ctx, func() { _ = packed.Close() })()
	done := make(chan error, 1)
	go func() {
		done <- errors.Join(d.commandWith(ctx, []*os.File{pack}, "tar", "rootfs-upper", "-file", "/proc/self/fd/3", id), pack.Close())
	}()
	err = layer.FromOverlay(ctx, packed, out, limit)
	_ = packed.Close() // stops the writer
	return errors.Join(err, <-done)
}

// A checkpoint begins with a magic number and a length, and then its metadata as JSON.
const (
	checkpointFile = "checkpoint.img"
	metadataOffset = 16
	maxMetadata    = 1 << 20
)

// WrittenBy returns the version in a checkpoint: see runtime.Driver. That is the
// version of the sandbox's kernel, which may be older than the installed program.
func (d *Driver) WrittenBy(dir string) string {
	f, err := os.Open(filepath.Join(dir, checkpointFile))
	if err != nil {
		return ""
	}
	defer f.Close()
	var metadata struct {
		Version string `json:"runsc_version"`
	}
	if json.NewDecoder(io.NewSectionReader(f, metadataOffset, maxMetadata)).Decode(&metadata) != nil {
		return ""
	}
	return fault.ClipEnd(metadata.Version, 100)
}
