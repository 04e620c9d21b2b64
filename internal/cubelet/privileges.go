package cubelet

import (
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/cubelet/mount"
	"github.com/paddock-dev/paddock/internal/cubelet/runtime"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/hostpb"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/sandbox"
)

const (
	maxHostMounts = 16
	// boundingEnv tells the guest what the programs that it starts may at most
	// have. It has the usual ones itself: it starts them as who they are to be.
	boundingEnv = "PADDOCK_BOUNDING"
)

// privileges are what the programs of a sandbox may do.
type privileges struct {
	Capabilities []string `json:"capabilities,omitempty"`
	Set          bool     `json:"set,omitempty"` // Capabilities counts
	NoNewPrivs   bool     `json:"no_new_privs,omitempty"`
	ReadOnlyRoot bool     `json:"read_only_root,omitempty"`
}

// hostMount is a directory of the host that a sandbox asks for.
type hostMount struct {
	Source   string `json:"source"`
	Target   string `json:"target"`
	ReadOnly bool   `json:"read_only,omitempty"`
}

// privilegesOf refuses what the operator of the host does not let sandboxes have.
func (c *Cubelet) privilegesOf(p *hostpb.Privileges) (*privileges, error) {
	if p == nil {
		return nil, nil
	}
	own := privileges{Set: p.GetSetCapabilities(), NoNewPrivs: p.GetNoNewPrivs(), ReadOnlyRoot: p.GetReadOnlyRoot()}
	if own.Set {
		var err error
		if own.Capabilities, err = sandbox.Capabilities(p.GetCapabilities(), []string{"ALL"}); err != nil {
			return nil, err
		}
		for _, name := range sandbox.BeyondUsual(own.Capabilities) {
			if !slices.Contains(c.cfg.Cubelet.CapabilitiesAllowed, name) {
				return nil, fault.New(fault.CapabilityDenied, "%s on host %s", name, c.cfg.Cubelet.NodeID)
			}
		}
	}
	return &own, nil
}

// hostMountsOf refuses directories that the operator of the host does not offer.
// Where they lead is looked at when they are opened.
func (c *Cubelet) hostMountsOf(list []*hostpb.HostMount) (own []hostMount, err error) {
	if len(list) > maxHostMounts {
		return nil, fault.New(fault.InvalidInput, "%d directories of the host, at most %d", len(list), maxHostMounts)
	}
	for _, m := range list {
		one := hostMount{Source: path.Clean(m.GetSource()), Target: path.Clean(m.GetTarget()), ReadOnly: m.GetReadOnly()}
		if err := checkTarget(one.Target); err != nil {
			return nil, err
		}
		for _, other := range own {
			if within(one.Target, other.Target) || within(other.Target, one.Target) {
				return nil, fault.New(fault.InvalidInput, "mounts at %s and at %s: one is in the other", other.Target, one.Target)
			}
		}
		if _, err := c.offer(one); err != nil {
			return nil, err
		}
		own = append(own, one)
	}
	return own, nil
}

// kernelDirs are made by the runtime.
var kernelDirs = []string{"/proc", "/sys", "/dev", "/.paddock"}

func checkTarget(target string) error {
	if !path.IsAbs(target) || target == "/" || len(target) > 1024 || strings.ContainsRune(target, 0) ||
		slices.ContainsFunc(kernelDirs, func(dir string) bool { return within(target, dir) }) {
		return fault.New(fault.InvalidInput, "mount at %.128q: must be an absolute path, not /, and not within %s", target, strings.Join(kernelDirs, ", "))
	}
	return nil
}

// within reports whether a clean path is dir or below it.
func within(name, dir string) bool {
	return name == dir || strings.HasPrefix(name, strings.TrimSuffix(dir, "/")+"/")
}

// offer returns the directory of the operator's list that m is in.
func (c *Cubelet) offer(m hostMount) (dir string, err error) {
	for _, o := range c.cfg.Cubelet.HostMounts {
		dir, writable := config.HostMount(o)
		if path.IsAbs(m.Source) && within(m.Source, dir) && (m.ReadOnly || writable) {
			return dir, nil
		}
	}
	way := "to write"
	if m.ReadOnly {
		way = "to read"
	}
	return "", fault.New(fault.MountDenied, "%.128q %s on host %s", m.Source, way, c.cfg.Cubelet.NodeID)
}

// binds is where the directories of the host that a box has are mounted. It is
// never below what is removed with all that is in it.
func (c *Cubelet) binds(box string) string { return filepath.Join(c.run, "binds", box) }

// bind mounts the directories of the host that s asks for where only we can
// change the way to them: whoever may write in them cannot lead a later sandbox
// elsewhere.
func (c *Cubelet) bind(s *instance) error {
	s.box.Mounts = nil
	for n, m := range s.entry.HostMounts {
		at := filepath.Join(c.binds(s.box.ID), strconv.Itoa(n))
		if err := c.bindOne(m, at); err != nil {
			return err
		}
		bound, err := restrict(m, at)
		if err != nil {
			return fault.Wrap(fault.RuntimeFailed, err, "mount of %s", m.Source)
		}
		s.box.Mounts = append(s.box.Mounts, bound)
	}
	return nil
}

func (c *Cubelet) bindOne(m hostMount, at string) (err error) {
	dir, err := c.offer(m) // the list may have changed since
	if err != nil {
		return err
	}
	// The operator's own path may have links in it; what is below may not.
	base, err := unix.Open(dir, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return fault.Wrap(fault.MountDenied, err, "%s", dir)
	}
	defer unix.Close(base)
	below, err := filepath.Rel(dir, m.Source)
	if err != nil {
		return fault.Wrap(fault.MountDenied, err, "%s", m.Source)
	}
	fd, err := unix.Openat2(base, below, &unix.OpenHow{Flags: unix.O_PATH | unix.O_DIRECTORY | unix.O_CLOEXEC, Resolve: unix.RESOLVE_BENEATH | unix.RESOLVE_NO_SYMLINKS | unix.RESOLVE_NO_MAGICLINKS})
	if err != nil {
		return fault.Wrap(fault.MountDenied, err, "%s: must be a directory without links in its path", m.Source)
	}
	defer unix.Close(fd)
	if err := os.MkdirAll(at, 0o700); err != nil {
		return fault.Wrap(fault.RuntimeFailed, err, "mount of %s", m.Source)
	}
	// Without MS_REC: what is mounted below is not offered.
	if err := unix.Mount(fmt.Sprintf("/proc/self/fd/%d", fd), at, "", unix.MS_BIND, ""); err != nil {
		return fault.Wrap(fault.RuntimeFailed, err, "mount of %s", m.Source)
	}
	return nil
}

// restrict sets the flags of the bind mount at. A remount replaces all flags, so
// the restrictions of the host's own mount are repeated, here and to the runtime.
func restrict(m hostMount, at string) (runtime.Mount, error) {
	var st unix.Statfs_t
	if err := unix.Statfs(at, &st); err != nil {
		return runtime.Mount{}, err
	}
	bound := runtime.Mount{Source: at, Target: m.Target, ReadOnly: m.ReadOnly || st.Flags&unix.ST_RDONLY != 0, NoExec: st.Flags&unix.ST_NOEXEC != 0}
	flags := uintptr(unix.MS_BIND | unix.MS_REMOUNT | unix.MS_NOSUID | unix.MS_NODEV)
	if bound.ReadOnly {
		flags |= unix.MS_RDONLY
	}
	if bound.NoExec {
		flags |= unix.MS_NOEXEC
	}
	return bound, errors.Join(unix.Mount("", at, "", unix.MS_PRIVATE, ""), unix.Mount("", at, "", flags, ""))
}

// unbind unmounts what bind mounted for a box. Only empty directories are
// removed: what is still mounted would lose its files.
func (c *Cubelet) unbind(box string) error {
	dir := c.binds(box)
	if err := mount.DetachBelow(dir); err != nil {
		return err
	}
	list, err := os.ReadDir(dir)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	errs := []error{err}
	for _, e := range list {
		errs = append(errs, os.Remove(filepath.Join(dir, e.Name())))
	}
	return errors.Join(append(errs, os.Remove(dir))...)
}

// sweepBinds unmounts what boxes have that are not to be kept.
func (c *Cubelet) sweepBinds(keep func(box string) bool) error {
	list, err := os.ReadDir(filepath.Join(c.run, "binds"))
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	errs := []error{err}
	for _, e := range list {
		if !keep(e.Name()) {
			errs = append(errs, c.unbind(e.Name()))
		}
	}
	return errors.Join(errs...)
}

// runtimePrivileges is what the runtime gives the guest, and bounding what the
// guest leaves to the programs that it starts; empty: as much as it has.
func (p *privileges) runtimePrivileges() (r runtime.Privileges, bounding string) {
	if p == nil {
		return r, ""
	}
	r = runtime.Privileges{NoNewPrivs: p.NoNewPrivs, ReadOnlyRoot: p.ReadOnlyRoot}
	if p.Set {
		r.Capabilities = slices.Concat(sandbox.UsualCapabilities(), sandbox.BeyondUsual(p.Capabilities))
		var mask uint64
		for _, name := range p.Capabilities {
			if n, ok := sandbox.CapabilityNumber(name); ok {
				mask |= 1 << n
			}
		}
		bounding = strconv.FormatUint(mask, 16)
	}
	return r, bounding
}
