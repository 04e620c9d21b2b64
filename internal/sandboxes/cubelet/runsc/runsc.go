// Package runsc runs sandboxes under gVisor. The caller provides their networks and cgroups.
// A driver only touches processes that were started with its root directory.
package runsc

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/opencontainers/runtime-spec/specs-go"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/child"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/layer"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

// Driver is one runsc binary with one root directory for its state. It
// implements runtime.Driver.
type Driver struct {
	runtime.Defaults

	// Platform is gVisor's platform for new sandboxes; empty: systrap. Set it before the first start.
	Platform string

	binary  string
	root    string
	patched bool // it enforces limits: see limits.go
	build   Build
	store   Store

	mu     sync.Mutex
	loaded map[string]*os.File // the older versions that have been run

	readFeatures sync.Once
	features     []string
}

var _ runtime.Driver = (*Driver)(nil)

// Open returns a driver that keeps its state in root, which must not be shared. The path must be
// short enough for a Unix socket: otherwise runsc would put the socket in a shared directory.
func Open(binary, root string) (*Driver, error) {
	if _, err := os.Stat(binary); err != nil {
		return nil, err
	}
	if n := len(filepath.Join(root, socketOf(strings.Repeat("x", idLength)))); n >= socketPathMax {
		return nil, fmt.Errorf("%s: the path is %d bytes too long to hold a Unix socket", root, n-socketPathMax+1)
	}
	build := Describe(binary)
	return &Driver{binary: binary, root: root, build: build, patched: strings.HasPrefix(build.Version, "paddock-"), loaded: map[string]*os.File{}}, os.MkdirAll(root, 0o700)
}

// Capabilities implements runtime.Driver.
func (d *Driver) Capabilities() runtime.Capabilities {
	c := runtime.Capabilities{
		DriverCapabilities: host.DriverCapabilities{SavesFiles: true, SavesMemory: true, Volumes: true, ReadOnlyVolumes: true, IdlePause: true},
		HostMounts:         true, WarmPools: true, Grows: d.patched, NoticesFullDisk: d.patched,
		FasterOnOneCore: d.patched && cmp.Or(d.Platform, "systrap") == "systrap", // a stock build would poll on that core
	}
	if d.build.assigns {
		c.StandbyVersion = d.build.Version
	}
	return c
}

const (
	idLength      = 25
	socketPathMax = 108
)

func bundle(s runtime.Sandbox) string  { return filepath.Join(s.Dir, "bundle") }
func upper(s runtime.Sandbox) string   { return filepath.Join(cmp.Or(s.ExecDir, s.Dir), "upper") }
func pidFile(s runtime.Sandbox) string { return filepath.Join(s.Dir, "pid") }
func archive(s runtime.Sandbox) string { return filepath.Join(s.Dir, "files.tar") }

// Flags returns runsc's flags for s. The cubelet sets up cgroups and networks, and writes go to
// a private file of limited size.
func (d *Driver) Flags(s runtime.Sandbox) []string {
	flags := append(d.common(), "--network=sandbox", "--platform="+cmp.Or(d.Platform, "systrap"), "--allow-rootfs-tar-annotation", "--host-settings=ignore",
		fmt.Sprintf("--overlay2=root:dir=%s,size=%d", upper(s), s.WritableBytes))
	if !s.Privileges.NoNewPrivs { // runsc ignores setuid bits by default
		flags = append(flags, "--allow-suid")
	}
	if slices.Contains(s.Privileges.Capabilities, capNetRaw) {
		flags = append(flags, "--net-raw") // otherwise runsc drops the capability
	}
	if s.GPU.Driver != "" {
		flags = append(flags, "--nvproxy-driver-version="+s.GPU.Driver)
	}
	return flags
}

func (d *Driver) common() []string { return []string{"--root", d.root, "--ignore-cgroups"} }

// Start starts the sandbox: see runtime.Driver.
func (d *Driver) Start(ctx context.Context, s runtime.Sandbox) (runtime.Process, error) {
	p, err := d.run(ctx, d.installed(), s, "run", "-detach", "-bundle", bundle(s), "-pid-file", pidFile(s), s.ID)
	if err == nil {
		_ = os.Truncate(archive(s), 0) // the runtime has unpacked it, so a failure only wastes space
	}
	return p, err
}

// run starts s in its cgroup.
func (d *Driver) run(ctx context.Context, runsc program, s runtime.Sandbox, args ...string) (p runtime.Process, err error) {
	if err := d.prepare(ctx, s, runsc.version); err != nil {
		return p, fmt.Errorf("bundle: %w", err)
	}
	pid, err := child.StartDetached(s.Join(ctx, runsc.path, append(d.Flags(s), args...)...), "runsc "+args[0], s.Log, pidFile(s))
	if err != nil {
		return p, err
	}
	p, ok := runtime.Find(pid)
	if !ok {
		return p, fmt.Errorf("the kernel of sandbox %s exited immediately: %s", s.ID, child.LogTail(s.Log))
	}
	return p, nil
}

// prepare writes the bundle of s.
func (d *Driver) prepare(ctx context.Context, s runtime.Sandbox, version string) error {
	for _, dir := range []string{bundle(s), upper(s)} {
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return err
		}
	}
	if err := d.keepContents(s); err != nil {
		return err
	}
	f, err := os.OpenFile(archive(s), os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	if err := errors.Join(layer.ToGVisor(ctx, f, s, d.build.exactLayers), f.Close()); err != nil {
		return err
	}
	if s.TemporaryLayer {
		_ = os.Remove(s.Layer) // makes room for the unpacked files; the caller removes it too
	}
	spec := d.spec(s)
	spec.Annotations[versionAnnotation] = version
	b, err := json.Marshal(spec)
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(bundle(s), "config.json"), b, 0o600)
}

// Exec runs one program with `runsc exec`: see runtime.Driver.
func (d *Driver) Exec(ctx context.Context, id string, command runtime.Command) (int, error) {
	runsc, err := d.programOf(id)
	if err != nil {
		return 0, err
	}
	c := child.Command(ctx, runsc.path, append(append(d.common(), "exec", id), command.Args...)...)
	c.Stdout, c.Stderr = command.Stdout, command.Stderr
	return child.ExitStatus(ctx, c, "runsc exec", failed)
}

// failed is the runtime's exit status for its own failures.
const failed = 128

// upperAnnotation names an archive that runsc unpacks into the writable layer. Its files count
// against the sandbox's disk, and need no mount from the host.
const upperAnnotation = "dev.gvisor.tar.rootfs.upper"

// The capabilities for changing the hostname and for raw sockets.
const capSysAdmin, capNetRaw = "CAP_SYS_ADMIN", "CAP_NET_RAW"

// openFiles is the limit of each process unless a sandbox has its own.
const openFiles = 1 << 20

// spec is the OCI bundle. Nothing of the host is visible but the template and what s was granted.
func (d *Driver) spec(s runtime.Sandbox) *specs.Spec {
	files := cmp.Or(s.OpenFiles, openFiles)
	caps := capabilities(s.Privileges.Capabilities)
	if s.Unnamed && !d.patched { // gVisor gives the first program nothing beyond the bounding set
		list := append(slices.Clone(caps.Bounding), capSysAdmin)
		caps = &specs.LinuxCapabilities{Bounding: list, Effective: list, Permitted: list}
	}
	annotations := map[string]string{}
	if d.patched {
		annotations[limitsAnnotation] = string(encodeLimits(s))
	}
	if !s.Privileges.ReadOnlyRoot { // a read-only root has no overlay
		annotations[upperAnnotation] = archive(s)
	}
	return &specs.Spec{
		Version:     specs.Version,
		Hostname:    s.Hostname,
		Annotations: annotations,
		Root:        &specs.Root{Path: s.RootFS, Readonly: s.Privileges.ReadOnlyRoot}, // writes go to the overlay, never to the mount
		Process: &specs.Process{
			Args: s.Args, Env: s.Env, Cwd: "/",
			User:         specs.User{},
			Capabilities: caps, NoNewPrivileges: s.Privileges.NoNewPrivs,
			Rlimits: []specs.POSIXRlimit{{Type: "RLIMIT_NOFILE", Hard: files, Soft: files}},
		},
		Mounts: append(mounts(s), d.cgroupMounts(s)...),
		Linux: &specs.Linux{Devices: gpuDevices(s), Namespaces: []specs.LinuxNamespace{
			{Type: specs.PIDNamespace},
			{Type: specs.IPCNamespace},
			{Type: specs.UTSNamespace},
			{Type: specs.MountNamespace},
			{Type: specs.NetworkNamespace, Path: s.NetNS},
		}},
	}
}

// mounts returns the standard mounts, followed by those of s.
func mounts(s runtime.Sandbox) []specs.Mount {
	list := []specs.Mount{
		{Destination: "/proc", Type: "proc", Source: "proc"},
		{Destination: "/dev", Type: "tmpfs", Source: "tmpfs", Options: []string{"nosuid", "mode=755", "size=1m"}},
		{Destination: "/dev/pts", Type: "devpts", Source: "devpts", Options: []string{"nosuid", "noexec", "newinstance", "ptmxmode=0666", "mode=0620"}},
		{Destination: "/dev/shm", Type: "tmpfs", Source: "shm", Options: []string{"nosuid", "noexec", "nodev", "mode=1777", fmt.Sprintf("size=%d", s.Shm())}},
		{Destination: "/sys", Type: "sysfs", Source: "sysfs", Options: []string{"nosuid", "noexec", "nodev", "ro"}},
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
	// Unless a mount names /tmp, gVisor covers it with a tmpfs if it is empty, which would be neither limited nor
	// saved. That also happens to a directory or volume that /tmp is a link to. gVisor skips a mount of an unknown type.
	if !slices.ContainsFunc(list, func(m specs.Mount) bool { return m.Destination == "/tmp" }) {
		list = append(list, specs.Mount{Destination: "/tmp", Type: "unmounted"})
	}
	return list
}

// capabilities returns the capability sets of the first process; nil selects the defaults.
func capabilities(list []string) *specs.LinuxCapabilities {
	if list == nil {
		list = sandbox.DefaultCapabilities()
	}
	return &specs.LinuxCapabilities{Bounding: list, Effective: list, Permitted: list}
}

// CheckKVM checks that the kvm platform can be used.
func CheckKVM() error {
	f, err := os.OpenFile("/dev/kvm", os.O_RDWR, 0)
	if err != nil {
		return err
	}
	return f.Close()
}
