package cubelet

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/logs"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runsc"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/statestore"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/room"
)

// The states of a Runtime.
const (
	runtimeInstalled = "installed"
	runtimeKept      = "kept"
	runtimeMissing   = "missing"
	runtimeRetired   = "retired" // for the whole installation
)

// Runtime is a version of runsc, with the sandboxes and snapshots of a host whose memory needs it.
type Runtime struct {
	Version   string   `json:"version"`
	State     string   `json:"state"`
	Running   []string `json:"running"`
	Paused    []string `json:"paused"`
	Snapshots []string `json:"snapshots"`
}

func runtimeStore(dir string) runsc.Store { return runsc.Store(filepath.Join(dir, "runtimes")) }

// Runtimes lists the versions of runsc that this machine has or needs. Its cubelet may be running.
func Runtimes(cfg config.Config) ([]*Runtime, error) {
	dir := filepath.Join(cfg.DataDir, "cubelet")
	all := map[string]*Runtime{}
	of := func(version string) *Runtime {
		all[version] = cmp.Or(all[version], &Runtime{version, runtimeMissing, []string{}, []string{}, []string{}})
		return all[version]
	}
	snapshots, err := os.ReadDir(filepath.Join(dir, "snapshots"))
	if err != nil {
		return nil, &fault.Error{
			Code: fault.DataDirUnusable, Message: "reading the host's state", Cause: err,
			Remedy: "run this on a host, with the cubelet's configuration and user",
		}
	}
	boxes := journal.Journal{Dir: filepath.Join(dir, "sandboxes")}
	entries, _, journalErr := boxes.List()
	kept, err := runtimeStore(dir).Versions()
	if err := errors.Join(journalErr, err); err != nil {
		return nil, fault.Wrap(fault.DataDirUnusable, err, "%s", dir)
	}
	for _, version := range kept {
		of(version).State = runtimeKept
	}
	build := runsc.Describe(cfg.Cubelet.Runsc)
	for _, version := range runtimeStore(dir).Banned() {
		of(version).State = runtimeRetired
	}
	if build.Version != "" {
		of(build.Version).State = runtimeInstalled
	}
	for _, e := range entries {
		if e.Driver != host.DriverRunsc {
			continue
		}
		if e.Saved != nil && e.Saved.WithMemory {
			r := of(runsc.Needs(e.Saved.Runtime))
			r.Paused = append(r.Paused, e.ID)
		} else if version, err := runsc.StartedBy(filepath.Join(boxes.Path(e.BoxID()), "runtime")); err == nil && e.Kernel.Alive() {
			r := of(version)
			r.Running = append(r.Running, e.ID)
		}
	}
	for _, d := range snapshots {
		if !statestore.IsSnapshotID(d.Name()) {
			continue
		}
		s, err := savedstate.Read(filepath.Join(dir, "snapshots", d.Name()))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, fault.Wrap(fault.DataDirUnusable, err, "snapshot %s", d.Name())
		}
		if s.WithMemory && !strings.HasPrefix(s.Runtime, host.MicroVMRuntimePrefix) {
			r := of(runsc.Needs(s.Runtime))
			r.Snapshots = append(r.Snapshots, d.Name())
		}
	}
	evicted, _, err := statestore.Evictions(dir)
	if err != nil {
		return nil, fault.Wrap(fault.DataDirUnusable, err, "the record of evictions")
	}
	retired := runtimeStore(dir).Retired()
	for _, saved := range evicted {
		// The host does not know which evicted sandboxes still exist, so it lists only the version.
		version := runsc.Needs(saved)
		if !strings.HasPrefix(saved, host.MicroVMRuntimePrefix) && !slices.Contains(retired, version) {
			of(version)
		}
	}
	return slices.SortedFunc(maps.Values(all), func(a, b *Runtime) int { return cmp.Compare(a.Version, b.Version) }), nil
}

// InstallRuntime stores a version of runsc that a master sends.
func (c *Cubelet) InstallRuntime(version, sha256 string, size int64, from io.Reader) error {
	return transferError(runtimeStore(c.dir).Add(version, sha256, size, room.HostReserve, from), "runtime "+version)
}

// ListRuntimes is Runtimes for a master.
func (c *Cubelet) ListRuntimes() (list []*hostpb.Runtime, _ error) {
	all, err := Runtimes(c.cfg)
	for _, r := range all {
		list = append(list, &hostpb.Runtime{
			Version: r.Version, Installed: r.State == runtimeInstalled,
			RunningIds: r.Running, PausedIds: r.Paused, SnapshotIds: r.Snapshots,
		})
	}
	return list, err
}

// BanRuntime records that a version was retired for the whole installation.
func (c *Cubelet) BanRuntime(version string) error {
	return transferError(runtimeStore(c.dir).Ban(version), "runtime "+version)
}

// applyRetirements catches up with the retirements that happened before this host joined, or while it was cut off.
func (c *Cubelet) applyRetirements(ctx context.Context, versions []string) {
	for _, version := range versions {
		if err := c.BanRuntime(version); err != nil {
			c.log.WarnContext(ctx, "failed to record a retired runtime; will retry", logs.Err(err))
		}
	}
}

// RetireRuntime stops this machine's use of a version, and returns the state that needed it.
// It refuses while sandboxes run on the version and, without force, while saved memory needs it.
func RetireRuntime(cfg config.Config, version string, force bool) (*Runtime, error) {
	all, err := Runtimes(cfg)
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(all, func(r *Runtime) bool { return r.Version == version && r.State != runtimeMissing })
	if i < 0 {
		return nil, &fault.Error{
			Code: fault.InvalidInput, Message: fmt.Sprintf("this host has no runtime %.100q", version),
			Remedy: "see `paddock runtime list`",
		}
	}
	conflict := func(why string, ids []string, remedy string) error {
		return &fault.Error{
			Code: fault.StateConflict, Message: "runtime " + version + why + fault.ClipEnd(strings.Join(ids, ", "), 500), Remedy: remedy,
		}
	}
	r := all[i]
	evicted, _, err := statestore.Evictions(filepath.Join(cfg.DataDir, "cubelet"))
	if err != nil {
		return nil, fault.Wrap(fault.DataDirUnusable, err, "the record of evictions")
	}
	switch saved := slices.Concat(r.Paused, r.Snapshots); {
	case r.State == runtimeInstalled:
		return nil, conflict(" is the installed one", nil, "upgrade Paddock first")
	case len(r.Running) > 0:
		return nil, conflict(" is running ", r.Running, "delete each sandbox, or pause it and resume it with --files-only")
	case len(saved) > 0 && !force:
		return nil, conflict(" is needed by the saved memory of ",
			saved, "resume the sandboxes with --files-only and delete the snapshots, or give up their memory with --force")
	case !force && slices.ContainsFunc(evicted, func(saved string) bool { return runsc.Needs(saved) == version }):
		return nil, conflict(" may be needed by sandboxes that were evicted from this host",
			nil, "resume the evicted sandboxes with --files-only or keep the runtime on another host, and then add --force")
	}
	if err := runtimeStore(filepath.Join(cfg.DataDir, "cubelet")).Retire(version); err != nil {
		return nil, fault.Wrap(fault.DataDirUnusable, err, "runtime %s", version)
	}
	r.State = runtimeMissing
	return r, nil
}
