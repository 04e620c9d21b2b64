package runsc

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/platform/lazyregexp"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
)

// The files of a sandbox in runsc's root.
func socketOf(id string) string { return "runsc-" + id + ".sock" }
func stateOf(id string) string  { return id + "_sandbox:" + id + ".state" }
func lockOf(id string) string   { return id + "_sandbox:" + id + ".lock" }

// nullNetwork is the file on which the runtime pins the empty network of its
// file servers. It is shared by all sandboxes of the root.
const nullNetwork = "null-netns"

// state is the part of the runtime's state file that is read here.
type state struct {
	Status  string `json:"status"`
	Sandbox struct {
		PID      int    `json:"pid"`
		Identity uint64 `json:"pidIdentity"` // FirstVersion does not write it
	} `json:"sandbox"`
	GoferPID int `json:"goferPid"`
	Spec     struct {
		Annotations map[string]string `json:"annotations"`
		Root        struct {
			ReadOnly bool `json:"readonly"`
		} `json:"root"`
	} `json:"spec"`
}

func (d *Driver) read(id string) (s state, ok bool, err error) {
	b, err := os.ReadFile(filepath.Join(d.root, stateOf(id)))
	if errors.Is(err, os.ErrNotExist) {
		return s, false, nil
	}
	if err == nil {
		err = json.Unmarshal(b, &s)
	}
	return s, err == nil, err
}

// Status implements runtime.Driver. It checks the process, because the state file still says
// running after a kill.
func (d *Driver) Status(_ context.Context, id string) (runtime.Status, bool, error) {
	s, ok, err := d.read(id)
	if err != nil || !ok {
		return runtime.Status{}, false, err
	}
	st := runtime.Status{ID: id}
	if p, ok := runtime.Find(s.Sandbox.PID); ok && d.started(p.PID, id) {
		st.Process, st.Running = p, s.Status == running || s.Status == "created"
	}
	return st, true, nil
}

// List returns every sandbox with state in the root: see runtime.Driver.
func (d *Driver) List(ctx context.Context) ([]runtime.Status, error) {
	names, err := os.ReadDir(d.root)
	if err != nil {
		return nil, err
	}
	var list []runtime.Status
	for _, n := range names {
		id, _, ok := strings.Cut(n.Name(), "_sandbox:")
		if !ok || n.Name() != stateOf(id) {
			continue
		}
		s, ok, err := d.Status(ctx, id)
		if err != nil {
			return nil, fmt.Errorf("sandbox %s: %w", id, err)
		}
		if ok {
			list = append(list, s)
		}
	}
	return list, nil
}

// Delete ends a sandbox and removes its state: see runtime.Driver. It does so directly,
// which is faster than starting `runsc delete`.
func (d *Driver) Delete(ctx context.Context, id string) error {
	if !d.hasExited(id) { // kill reads the arguments of every process on the host
		if err := d.kill(ctx, func(sandbox string) bool { return sandbox == id }); err != nil {
			return err
		}
	}
	return d.remove(stateOf(id), stateOf(id)+".tmp", spareOf(id, paused), spareOf(id, running), lockOf(id), socketOf(id))
}

// hasExited reports whether a sandbox had started, and both its kernel and its file server are gone.
func (d *Driver) hasExited(id string) bool {
	s, ok, _ := d.read(id) // not ok after an error
	_, kernel := runtime.Find(s.Sandbox.PID)
	_, gofer := runtime.Find(s.GoferPID)
	return ok && s.Status != "creating" && s.Sandbox.PID > 0 && s.GoferPID > 0 && !kernel && !gofer
}

// remove removes those of the named files that are in the root.
func (d *Driver) remove(names ...string) error {
	var errs []error
	for _, name := range names {
		errs = append(errs, ignore.NotExist(os.Remove(filepath.Join(d.root, name))))
	}
	return errors.Join(errs...)
}

// Reclaim cleans up after a crash: it deletes the processes and state of each sandbox that keep rejects.
func (d *Driver) Reclaim(ctx context.Context, keep func(id string) bool) error {
	if err := d.kill(ctx, func(id string) bool { return !keep(id) }); err != nil {
		return err
	}
	names, err := os.ReadDir(d.root)
	if err != nil {
		return err
	}
	var errs []error
	for _, n := range names {
		id, _, ok := strings.Cut(n.Name(), "_sandbox:")
		if !ok {
			id, ok = strings.CutSuffix(strings.TrimPrefix(n.Name(), "runsc-"), ".sock")
		}
		if ok && !keep(id) {
			errs = append(errs, os.Remove(filepath.Join(d.root, n.Name())))
		}
	}
	return errors.Join(errs...)
}

// Close removes the root and the shared network namespace. All sandboxes must have been deleted.
func (d *Driver) Close() error {
	pinned := filepath.Join(d.root, nullNetwork)
	// Concurrent starts may have stacked several mounts.
	for range 64 {
		if err := unix.Unmount(pinned, unix.MNT_DETACH); err != nil {
			break
		}
	}
	if err := d.remove(nullNetwork); err != nil {
		return err
	}
	return ignore.NotExist(os.Remove(d.root))
}

// kill ends the processes of every sandbox that match selects, and waits until
// they are gone. It looks again after each round: a process may have started
// another just before it died.
func (d *Driver) kill(ctx context.Context, match func(id string) bool) error {
	for {
		all, err := d.processes(match)
		if err != nil {
			return err
		}
		if len(all) == 0 {
			return nil
		}
		for _, p := range all {
			if err := p.Kill(); err != nil {
				return err
			}
		}
		// An exiting process has no arguments, so the next round would miss it.
		for _, p := range all {
			if err := p.Wait(ctx); err != nil {
				return fmt.Errorf("process %d in %s did not exit: %w", p.PID, d.root, err)
			}
		}
	}
}

// processes returns the processes of the sandboxes that match selects, found by the root in their
// arguments. No other process has a reason to name it.
func (d *Driver) processes(match func(id string) bool) ([]runtime.Process, error) {
	names, err := os.ReadDir("/proc")
	if err != nil {
		return nil, err
	}
	var list []runtime.Process
	for _, n := range names {
		pid, err := strconv.Atoi(n.Name())
		if err != nil {
			continue
		}
		// Most are not wanted, and cost one read. The arguments are read again once the process is pinned:
		// its number may have been reused.
		id, ok := d.sandboxOf(arguments(pid))
		if !ok || !match(id) {
			continue
		}
		if p, ok := runtime.Find(pid); ok && d.started(pid, id) {
			list = append(list, p)
		}
	}
	return list, nil
}

// started reports whether process pid was started by this driver for id.
func (d *Driver) started(pid int, id string) bool {
	found, ok := d.sandboxOf(arguments(pid))
	return ok && found == id
}

func arguments(pid int) []string {
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
	if err != nil {
		return nil // it has just ended
	}
	return strings.Split(strings.TrimSuffix(string(b), "\x00"), "\x00")
}

var idIn = lazyregexp.New(`(?:^|[/=])(i[0-9a-f]{24})(?:/|$)`)

// sandboxOf returns the sandbox of a runsc process with these arguments. Each such process names
// the root, and then the sandbox by ID or in a path, before any argument that a user chooses.
func (d *Driver) sandboxOf(args []string) (string, bool) {
	if len(args) == 0 || !strings.HasPrefix(args[0], "runsc-") && !slices.Contains(args, d.binary) && !slices.ContainsFunc(args, isLoaded) {
		return "", false
	}
	if !slices.ContainsFunc(args, func(a string) bool { return a == d.root || a == "--root="+d.root }) {
		return "", false // it belongs to another root
	}
	for _, a := range args {
		if m := idIn.FindStringSubmatch(a); m != nil {
			return m[1], true
		}
	}
	return "", false
}
