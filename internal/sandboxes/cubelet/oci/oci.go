// Package oci runs sandboxes as runc containers. They share the host's kernel, so they suit only trusted
// workloads. The driver never exposes a device, capability or host path that the sandbox was not granted,
// and never writes to the shared root file system.
package oci

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"

	"github.com/moby/profiles/seccomp"
	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/child"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/layer"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/mount"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

// Driver implements runtime.Driver with runc.
type Driver struct {
	runtime.Defaults

	binary   string
	root     string // runc's state directory
	linksDir string // holds a symlink from each sandbox's ID to its directory
}

var _ runtime.Driver = (*Driver)(nil)

// Open returns a driver that runs binary and keeps its state in root, which must not be shared.
func Open(binary, root string) (*Driver, error) {
	found, err := exec.LookPath(binary)
	if err != nil {
		return nil, err
	}
	if _, err := exec.LookPath("mke2fs"); err != nil {
		return nil, fmt.Errorf("mke2fs is required to create writable layers: %w", err)
	}
	d := &Driver{binary: found, root: filepath.Join(root, "state"), linksDir: filepath.Join(root, "places")}
	return d, errors.Join(os.MkdirAll(d.root, 0o700), os.MkdirAll(d.linksDir, 0o700))
}

// Capabilities implements runtime.Driver.
func (d *Driver) Capabilities() runtime.Capabilities {
	return runtime.Capabilities{DriverCapabilities: host.DriverCapabilities{SavesFiles: true, Volumes: true, ReadOnlyVolumes: true}, HostMounts: true, WarmPools: true, OwnCgroup: true}
}

// layout provides the paths within a sandbox's directory.
type layout struct{ dir string }

func (t layout) bundle() string  { return filepath.Join(t.dir, "bundle") }
func (t layout) image() string   { return filepath.Join(t.dir, "layer.ext4") }
func (t layout) layer() string   { return filepath.Join(t.dir, "layer") }
func (t layout) upper() string   { return filepath.Join(t.layer(), "up") }
func (t layout) work() string    { return filepath.Join(t.layer(), "work") }
func (t layout) root() string    { return filepath.Join(t.dir, "root") }
func (t layout) pidFile() string { return filepath.Join(t.dir, "pid") }

// Start implements runtime.Driver.
func (d *Driver) Start(ctx context.Context, s runtime.Sandbox) (p runtime.Process, err error) {
	if err := d.prepare(ctx, s); err != nil {
		return p, fmt.Errorf("bundle: %w", err)
	}
	t := layout{s.Dir}
	// runc makes a cgroup below its own on v1, and beside it on v2: Join's limits cover both.
	c := s.Join(ctx, d.binary, append(d.globalFlags(), "run", "-d", "-b", t.bundle(), "--pid-file", t.pidFile(), s.ID)...)
	pid, err := child.StartDetached(c, "runc run", s.Log, t.pidFile())
	if err != nil {
		return p, err
	}
	p, ok := runtime.Find(pid)
	if !ok {
		return p, fmt.Errorf("the init process of sandbox %s exited immediately: %s", s.ID, child.LogTail(s.Log))
	}
	return p, nil
}

func (d *Driver) globalFlags() []string { return []string{"--root", d.root} }

// prepare creates the root file system and bundle of s. It records their directory first, so that Delete
// can find them.
func (d *Driver) prepare(ctx context.Context, s runtime.Sandbox) error {
	t := layout{s.Dir}
	// A symlink is created atomically. A crash could leave a regular file empty, and Delete would then
	// unmount relative paths.
	if err := os.Symlink(s.Dir, filepath.Join(d.linksDir, s.ID)); err != nil {
		return err
	}
	if err := errors.Join(os.MkdirAll(t.bundle(), 0o700), os.MkdirAll(t.root(), 0o755)); err != nil {
		return err
	}
	root := s.RootFS
	if !s.Privileges.ReadOnlyRoot {
		if err := d.mountOverlay(ctx, t, s); err != nil {
			return err
		}
		root = t.root()
	}
	if err := errors.Join(os.MkdirAll(t.proc(), 0o700), unix.Mount("tmpfs", t.proc(), "tmpfs", 0, "size=16k,mode=700")); err != nil {
		return fmt.Errorf("file system for /proc/meminfo: %w", err)
	}
	if err := writeMeminfo(s); err != nil {
		return err
	}
	config, err := spec(s, root)
	if err != nil {
		return err
	}
	b, err := json.Marshal(config)
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(t.bundle(), "config.json"), b, 0o600)
}

// mountOverlay mounts a size-limited writable layer over the shared root file system.
func (d *Driver) mountOverlay(ctx context.Context, t layout, s runtime.Sandbox) error {
	if err := mount.AttachLayer(ctx, t.image(), t.layer(), s.WritableBytes, !s.Throwaway); err != nil {
		return fmt.Errorf("writable layer: %w", err)
	}
	if err := errors.Join(os.MkdirAll(t.upper(), 0o755), os.MkdirAll(t.work(), 0o700)); err != nil {
		return err
	}
	if err := layer.Unpack(ctx, t.upper(), s); err != nil {
		return fmt.Errorf("writable layer: %w", err)
	}
	// Refer to the directories by descriptor, so that the sandbox's mount table reveals no host paths.
	var fds [3]int
	for i, dir := range []string{s.RootFS, t.upper(), t.work()} {
		fd, err := unix.Open(dir, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
		if err != nil {
			return fmt.Errorf("%s: %w", dir, err)
		}
		defer unix.Close(fd)
		fds[i] = fd
	}
	options := fmt.Sprintf("lowerdir=/proc/self/fd/%d,upperdir=/proc/self/fd/%d,workdir=/proc/self/fd/%d", fds[0], fds[1], fds[2])
	// Override the kernel's defaults: Diff needs complete files and directories in the upper layer.
	options += ",redirect_dir=off,metacopy=off,index=off"
	if err := unix.Mount("overlay", t.root(), "overlay", unix.MS_NODEV|unix.MS_NOATIME, options); err != nil {
		return fmt.Errorf("overlay: %w", err)
	}
	return nil
}

// Exec implements runtime.Driver with runc exec.
func (d *Driver) Exec(ctx context.Context, id string, command runtime.Command) (int, error) {
	c := child.Command(ctx, d.binary, append(append(d.globalFlags(), "exec", id), command.Args...)...)
	c.Stdout, c.Stderr = command.Stdout, command.Stderr
	return child.ExitStatus(ctx, c, "runc exec", runcFailureStatus)
}

// runcFailureStatus is the exit status of runc's own failures.
const runcFailureStatus = 255

// hostnameCapability is required to change the hostname.
const hostnameCapability = "CAP_SYS_ADMIN"

// defaultOpenFiles is the default RLIMIT_NOFILE of a sandbox.
const defaultOpenFiles = 1 << 20

// maxOpenFiles returns this process's hard RLIMIT_NOFILE, which even root may be unable to raise.
func maxOpenFiles() uint64 {
	var own unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &own); err != nil {
		return defaultOpenFiles
	}
	return own.Max
}

// spec returns the OCI runtime configuration for s.
func spec(s runtime.Sandbox, root string) (*specs.Spec, error) {
	files := min(cmp.Or(s.OpenFiles, defaultOpenFiles), maxOpenFiles())
	caps := s.Privileges.Capabilities
	if caps == nil {
		caps = sandbox.DefaultCapabilities()
	}
	p := &specs.Spec{
		Version:  "1.0.2",
		Hostname: s.Hostname,
		Root:     &specs.Root{Path: root, Readonly: s.Privileges.ReadOnlyRoot},
		Process: &specs.Process{
			Args: s.Args, Env: s.Env, Cwd: "/",
			Capabilities:    &specs.LinuxCapabilities{Bounding: caps, Effective: caps, Permitted: caps},
			NoNewPrivileges: s.Privileges.NoNewPrivs,
			Rlimits:         []specs.POSIXRlimit{{Type: "RLIMIT_NOFILE", Hard: files, Soft: files}},
		},
		Mounts: mounts(s),
		Linux: &specs.Linux{
			Namespaces: []specs.LinuxNamespace{
				{Type: specs.PIDNamespace},
				{Type: specs.IPCNamespace},
				{Type: specs.UTSNamespace},
				{Type: specs.MountNamespace},
				{Type: specs.CgroupNamespace},
				{Type: specs.NetworkNamespace, Path: s.NetNS},
			},
			// runc adds the standard devices.
			Resources: &specs.LinuxResources{Devices: []specs.LinuxDeviceCgroup{{Allow: false, Access: "rwm"}}},
			// As under Docker, any user may listen on any port of the sandbox's own network.
			Sysctl:        map[string]string{"net.ipv4.ip_unprivileged_port_start": "0"},
			MaskedPaths:   masked,
			ReadonlyPaths: readonly,
		},
	}
	addDevices(p.Linux, s.GPU.Devices)
	profile, err := seccomp.GetDefaultProfile(p)
	if err != nil {
		return nil, fmt.Errorf("seccomp profile: %w", err)
	}
	if s.Unnamed {
		// Added after the filter was derived from the capabilities: the guest drops
		// the capability, but a filter that allows namespaces would stay.
		caps = append(slices.Clone(caps), hostnameCapability)
		p.Process.Capabilities = &specs.LinuxCapabilities{Bounding: caps, Effective: caps, Permitted: caps}
		profile.Syscalls = append(profile.Syscalls, specs.LinuxSyscall{Names: []string{"sethostname"}, Action: specs.ActAllow})
	}
	p.Linux.Seccomp = profile
	return p, nil
}

// Paths that reveal information about the host, and paths that could change its settings.
var (
	masked = []string{
		"/proc/asound", "/proc/acpi", "/proc/interrupts", "/proc/kcore", "/proc/keys", "/proc/latency_stats", "/proc/timer_list", "/proc/timer_stats", "/proc/sched_debug", "/proc/scsi",
		"/proc/config.gz", "/proc/kallsyms", "/proc/modules", "/sys/firmware", "/sys/devices/virtual/powercap", "/sys/kernel/debug", "/sys/block", "/sys/class/block",
	}
	readonly = []string{"/proc/bus", "/proc/fs", "/proc/irq", "/proc/sys", "/proc/sysrq-trigger"}
)

// mounts returns the standard mounts followed by those of s.
func mounts(s runtime.Sandbox) []specs.Mount {
	list := []specs.Mount{
		{Destination: "/proc", Type: "proc", Source: "proc", Options: []string{"nosuid", "noexec", "nodev"}},
		{Destination: "/dev", Type: "tmpfs", Source: "tmpfs", Options: []string{"nosuid", "strictatime", "mode=755", "size=1m"}},
		{Destination: "/dev/pts", Type: "devpts", Source: "devpts", Options: []string{"nosuid", "noexec", "newinstance", "ptmxmode=0666", "mode=0620"}},
		{Destination: "/dev/shm", Type: "tmpfs", Source: "shm", Options: []string{"nosuid", "noexec", "nodev", "mode=1777", fmt.Sprintf("size=%d", s.Shm())}},
		{Destination: "/dev/mqueue", Type: "mqueue", Source: "mqueue", Options: []string{"nosuid", "noexec", "nodev"}},
		{Destination: "/sys", Type: "sysfs", Source: "sysfs", Options: []string{"nosuid", "noexec", "nodev", "ro"}},
		{Destination: "/sys/fs/cgroup", Type: "cgroup", Source: "cgroup", Options: []string{"nosuid", "noexec", "nodev", "ro"}},
		{Destination: "/proc/meminfo", Type: "bind", Source: layout{s.Dir}.meminfo(), Options: []string{"bind", "private", "nosuid", "noexec", "nodev", "ro"}},
	}
	for _, dir := range s.ScratchDirs() {
		options := []string{"nosuid", "nodev", dir.Mode, fmt.Sprintf("size=%d", s.WritableBytes)}
		list = append(list, specs.Mount{Destination: dir.Path, Type: "tmpfs", Source: "tmpfs", Options: options})
	}
	for _, t := range s.Privileges.Tmpfs {
		list = append(list, specs.Mount{Destination: t.Path, Type: "tmpfs", Source: "tmpfs", Options: t.Options()})
	}
	for _, m := range s.Mounts {
		list = append(list, specs.Mount{Destination: m.Target, Type: "bind", Source: m.Source, Options: m.Options()})
	}
	return list
}
