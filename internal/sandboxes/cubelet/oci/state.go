package oci

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/child"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/layer"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/mount"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
)

// state is the part of the runtime's state file that is read here.
type state struct {
	PID     int               `json:"init_process_pid"`
	Start   uint64            `json:"init_process_start"`
	Cgroups map[string]string `json:"cgroup_paths"`
	Config  struct {
		ReadOnly bool `json:"readonlyfs"`
	} `json:"config"`
}

func (d *Driver) read(id string) (s state, ok bool, err error) {
	b, err := os.ReadFile(filepath.Join(d.root, id, "state.json"))
	if errors.Is(err, fs.ErrNotExist) {
		return s, false, nil
	}
	if err == nil {
		err = json.Unmarshal(b, &s)
	}
	return s, err == nil, err
}

// process returns the sandbox's init process; ok is false if it has exited.
func (s state) process() (p runtime.Process, ok bool) {
	p, ok = runtime.Find(s.PID)
	start, _, _ := strings.Cut(p.StartTime, "@")
	return p, ok && start == strconv.FormatUint(s.Start, 10)
}

// Status implements runtime.Driver.
func (d *Driver) Status(_ context.Context, id string) (runtime.Status, bool, error) {
	s, ok, err := d.read(id)
	if err != nil {
		return runtime.Status{}, false, err
	}
	if !ok { // Start may have stopped before runc wrote its state
		_, err := os.Lstat(filepath.Join(d.linksDir, id))
		return runtime.Status{ID: id}, err == nil, nil
	}
	st := runtime.Status{ID: id}
	if p, ok := s.process(); ok {
		st.Process, st.Running = p, true
	}
	return st, true, nil
}

// List implements runtime.Driver.
func (d *Driver) List(ctx context.Context) ([]runtime.Status, error) {
	names, err := os.ReadDir(d.linksDir)
	if err != nil {
		return nil, err
	}
	var list []runtime.Status
	for _, n := range names {
		st, ok, err := d.Status(ctx, n.Name())
		if err != nil {
			return nil, fmt.Errorf("sandbox %s: %w", n.Name(), err)
		}
		if ok {
			list = append(list, st)
		}
	}
	return list, nil
}

// Kill implements runtime.Driver.
func (d *Driver) Kill(ctx context.Context, id string) error {
	s, ok, err := d.read(id)
	if err == nil && ok {
		if p, ok := s.process(); ok {
			// Frozen processes do not exit until they are thawed.
			err = errors.Join(p.Kill(), s.freeze(ctx, false), p.Wait(ctx))
		}
	}
	if err != nil {
		return fmt.Errorf("stopping sandbox %s: %w", id, err)
	}
	return nil
}

// Delete implements runtime.Driver.
func (d *Driver) Delete(ctx context.Context, id string) error {
	if err := d.Kill(ctx, id); err != nil {
		return err
	}
	if _, err := os.Stat(filepath.Join(d.root, id)); err == nil {
		if err := d.command(ctx, "delete", "--force", id); err != nil {
			return err
		}
	}
	dir, err := os.Readlink(filepath.Join(d.linksDir, id))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	t := layout{dir}
	if err := errors.Join(mount.Detach(t.root()), mount.Detach(t.layer()), mount.Detach(t.proc()), removeStrayCgroups(ctx, id)); err != nil {
		return err
	}
	return errors.Join(remove(t.image()), remove(filepath.Join(d.linksDir, id)))
}

func remove(file string) error {
	return ignore.NotExist(os.Remove(file))
}

// command runs a runc subcommand.
func (d *Driver) command(ctx context.Context, args ...string) error {
	var output bytes.Buffer
	c := child.Command(ctx, d.binary, append(d.globalFlags(), args...)...)
	c.Stdout, c.Stderr = &output, &output
	if err := c.Run(); err != nil {
		return fmt.Errorf("runc %s: %w: %s", args[0], errors.Join(ctx.Err(), err), bytes.TrimSpace(output.Bytes()))
	}
	return nil
}

// Reclaim deletes every sandbox for which keep is false.
func (d *Driver) Reclaim(ctx context.Context, keep func(id string) bool) error {
	var errs []error
	for _, dir := range []string{d.linksDir, d.root} {
		names, err := os.ReadDir(dir)
		errs = append(errs, err)
		for _, n := range names {
			if !keep(n.Name()) {
				errs = append(errs, d.Delete(ctx, n.Name()))
			}
		}
	}
	return errors.Join(errs...)
}

// Close removes the driver's directories.
func (d *Driver) Close() error {
	return errors.Join(remove(d.linksDir), remove(d.root), remove(filepath.Dir(d.root)))
}

// Freeze implements runtime.Driver.
func (d *Driver) Freeze(ctx context.Context, id string) error { return d.setFrozen(ctx, id, true) }

// Thaw implements runtime.Driver.
func (d *Driver) Thaw(ctx context.Context, id string) error { return d.setFrozen(ctx, id, false) }

func (d *Driver) setFrozen(ctx context.Context, id string, frozen bool) error {
	s, ok, err := d.read(id)
	if err == nil && !ok {
		err = errors.New("the runtime has no such sandbox")
	}
	if err == nil {
		err = s.freeze(ctx, frozen)
	}
	if err != nil {
		return fmt.Errorf("freezer of sandbox %s: %w", id, err)
	}
	return nil
}

// freeze freezes or thaws the sandbox's processes and waits for the change to take effect. On cgroup v1 the
// freezer is a separate hierarchy.
func (s state) freeze(ctx context.Context, frozen bool) error {
	file, values, eventsFile := filepath.Join(s.Cgroups["freezer"], "freezer.state"), map[bool]string{true: "FROZEN", false: "THAWED"}, ""
	if dir, ok := s.Cgroups[""]; ok {
		file, values, eventsFile = filepath.Join(dir, "cgroup.freeze"), map[bool]string{true: "1", false: "0"}, filepath.Join(dir, "cgroup.events")
	}
	b := backoff.New(time.Millisecond, 50*time.Millisecond)
	for {
		// Repeat the write, because the freezer may miss a process that forks meanwhile.
		err := os.WriteFile(file, []byte(values[frozen]), 0)
		if _, statErr := os.Stat(file); err != nil && errors.Is(statErr, fs.ErrNotExist) && !frozen {
			return nil // nothing is left to thaw
		}
		if err != nil {
			return err
		}
		if current, err := isFrozen(file, eventsFile); err != nil || current == frozen {
			return err
		}
		if b.Wait(ctx) != nil {
			return ctx.Err()
		}
	}
}

func isFrozen(file, eventsFile string) (bool, error) {
	if eventsFile == "" {
		b, err := os.ReadFile(file)
		return strings.TrimSpace(string(b)) == "FROZEN", err
	}
	b, err := os.ReadFile(eventsFile)
	return strings.Contains(string(b), "frozen 1"), err
}

// Diff implements runtime.Driver.
func (d *Driver) Diff(ctx context.Context, id, path string, limit int64) error {
	s, ok, err := d.read(id)
	if err != nil || !ok {
		return errors.Join(err, fmt.Errorf("sandbox %s: the runtime has no such sandbox", id))
	}
	dir, err := os.Readlink(filepath.Join(d.linksDir, id))
	if err != nil {
		return err
	}
	if s.Config.ReadOnly { // a root that cannot be written has an empty layer
		return layer.WriteEmpty(path)
	}
	return layout{dir}.diff(ctx, path, limit)
}

const cgroupRoot = "/sys/fs/cgroup"

// removeStrayCgroups removes the cgroups of a runc that was killed before it wrote its state. In v1
// hierarchies that the cubelet does not use, such as the freezer, they are below this process's own cgroup.
func removeStrayCgroups(ctx context.Context, id string) error {
	b, err := os.ReadFile("/proc/self/cgroup")
	for line := range strings.Lines(string(b)) {
		_, rest, _ := strings.Cut(strings.TrimSpace(line), ":")
		hierarchy, own, _ := strings.Cut(rest, ":")
		hierarchy = cmp.Or(hierarchy, "unified")
		dir := filepath.Join(cgroupRoot, strings.TrimPrefix(hierarchy, "name="), own, id)
		if _, statErr := os.Stat(dir); statErr == nil {
			err = errors.Join(err, removeCgroup(ctx, dir))
		}
	}
	return err
}

// removeCgroup removes a cgroup, which is busy until its killed processes have finished exiting.
func removeCgroup(ctx context.Context, dir string) error {
	for retry := backoff.New(time.Millisecond, 50*time.Millisecond); ; {
		if err := remove(dir); !errors.Is(err, unix.EBUSY) || retry.Wait(ctx) != nil {
			return err
		}
	}
}
