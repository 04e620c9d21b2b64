package config

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/textfile"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
)

// Default returns the default settings.
func Default() Config {
	return Config{
		DataDir:   "/var/lib/paddock",
		Log:       Log{Level: "info", Format: "text"},
		Telemetry: Telemetry{SampleRatio: 1},
		Database:  Database{AutoMigrate: true, MaxConnections: 58},
		Auth:      Auth{OpenGuests: OpenGuestsAuto},
		TLS:       TLS{Lifetime: 30 * 24 * time.Hour},
		ArtifactStore: ArtifactStore{
			Backend: "dir",
			Layout:  "auto",
			S3:      S3{PathStyle: true, Presign: true, PresignFor: 15 * time.Minute},
		},
		Master: Master{
			Listen:            "127.0.0.1:8089",
			HostStaleAfter:    10 * time.Second,
			CreateTimeout:     time.Minute,
			TransitionTimeout: 3 * time.Minute,
			DomainFilter:      "auto",
			DistributeTimeout: 10 * time.Minute,
			DistributeWorkers: 4,
			FetchTimeout:      30 * time.Minute,
			E2BWait:           "auto",
			DurableState:      "auto",
			PausedDisk:        "auto",
			DurableTimeout:    time.Hour,
			DurableRetention:  24 * time.Hour,
			SweepInterval:     5 * time.Second,
			HealRebuild:       true,
			BuiltStaleAfter:   time.Minute,
			ArtifactGCAfter:   7 * 24 * time.Hour,
			AuditRetention:    90 * 24 * time.Hour,
		},
		TemplateCenter: TemplateCenter{
			Listen:              "127.0.0.1:8090",
			MaxConcurrentBuilds: 2,
			InsecureRegistries:  []string{"127.0.0.1:*", "localhost:*"},
			RegistryCertsDir:    "/etc/docker/certs.d",
			CacheQuotaMiB:       20 << 10,
			ImageLimits: ImageLimits{
				Entries:       2_000_000,
				FileMiB:       64 << 10,
				CompressedMiB: 64 << 10,
				Ratio:         200,
				WindowMiB:     128,
				Layers:        512,
				ManifestKiB:   4 << 10,
				ConfigKiB:     8 << 10,
				Depth:         128,
				PathBytes:     4096,
				GrowthMiB:     1 << 10,
				ConfigItems:   4096,
				ConfigListKiB: 1 << 10,
				Xattrs:        64,
				XattrKiB:      64,
				HeaderKiB:     1 << 10,
				AbsoluteNames: true,
			},
			ImagePolicy:       ImagePolicy{Devices: "strip", FIFOs: "allow", Setuid: "allow", Capabilities: "allow"},
			MaxUploadMiB:      10 << 10,
			UploadQuotaMiB:    20 << 10,
			UploadTTL:         7 * 24 * time.Hour,
			MaxEnvdMiB:        64,
			BuildTimeout:      30 * time.Minute,
			PendingStaleAfter: 10 * time.Minute,
			PullingStaleAfter: 2 * time.Minute,
			RunningStaleAfter: 2 * time.Minute,
			ReconcileInterval: 30 * time.Second,
		},
		Control:      defaultControl(),
		WorkspaceAPI: defaultWorkspaceAPI(),
		E2B:          defaultE2B(),
		Console:      defaultConsole(),
		SSO:          defaultSSO(),
		Objects:      defaultObjects(),
		Controller:   defaultController(),
		Proxy: Proxy{
			Listen:        "127.0.0.1:3002",
			Domain:        "localhost",
			WakeTimeout:   time.Minute,
			MaxRequests:   20_000,
			MaxPerSandbox: 1000,
		},
		Cubelet: Cubelet{
			Listen:            "127.0.0.1:9999",
			MetricsListen:     "127.0.0.1:9998",
			HostIP:            "127.0.0.1",
			InstanceType:      "cubebox",
			Drivers:           []string{host.DriverRunsc},
			DefaultDriver:     host.DriverRunsc,
			Runc:              "runc",
			RunscPlatform:     "systrap",
			PinSmallSandboxes: true,
			ShareMemory:       true,
			Subnet:            "10.231.0.0/16",
			NetworkPool:       8,
			ResolvConf:        "/etc/resolv.conf",
			CPUOvercommit:     2,
			MemOvercommit:     1.25,
			CreateConcurrency: 100,
			MaxSandboxes:      256,
			HeartbeatInterval: 2 * time.Second,
			AutosaveInterval:  3 * time.Minute,
			MicroVM:           MicroVM{Accel: "kvm", BootedTemplates: 16, QEMU: defaultQEMU},
			StartTimeout:      30 * time.Second,
			Warm:              Warm{AutoCheckpoints: true, MaxPerTemplate: 4, MinPerTemplate: 1, MaxTotal: 16, MemoryMiB: 8192},
			OnStop:            "keep",
		},
	}
}

const defaultQEMU = "qemu-system-x86_64"

// LoadOptions specifies the sources of settings.
type LoadOptions struct {
	File    string   // YAML; empty: the file that PADDOCK_CONFIG names, if any
	Text    []byte   // if not nil, the content of File, which then need not exist
	Environ []string // KEY=value, as os.Environ returns
	// Override applies command-line flags, after the file and the environment.
	Override func(*Config)
}

// sources maps each key that was set to the source of its value.
type sources map[string]string

// record notes the source of f under the key that was used.
func (s sources) record(f field, source string) {
	delete(s, f.aliasKey)
	s[f.key] = source
}

// of returns the source of f under either of its keys: default, derived, command
// line, a line of the file, or an environment variable.
func (s sources) of(f field) string { return cmp.Or(s[f.key], s[f.aliasKey], "default") }

// Loaded is a configuration together with the source of each value.
type Loaded struct {
	Config
	// Notices has one warning for each legacy or ignored variable, and for each value that looks mistyped.
	Notices []string
	File    string // the file that was read, if any
	from    sources
}

// Load applies the file, the environment and the override to the defaults, in that order, and returns the
// result and any notices. All errors are joined under fault.BadConfig; after an error, use the Config only
// for display.
func Load(o LoadOptions) (Config, []string, error) {
	l, err := Read(o)
	return l.Config, l.Notices, err
}

// Read is like Load, but also records the source of each value.
func Read(o LoadOptions) (*Loaded, error) {
	l := &Loaded{Config: Default(), from: sources{}}
	fields := fieldsOf(&l.Config)
	environ := readEnviron(o.Environ, withAliases(fields))
	l.Notices = environ.notices
	o.File = cmp.Or(o.File, environ.vars[FileVariable])
	l.File = o.File
	errs := readFile(o.File, o.Text, fields, l.from)
	errs = append(errs, environ.apply(withAliases(fields), l.from)...)
	if o.Override != nil {
		l.change("command line", fields, o.Override)
	}
	l.change("derived", fields, derive)
	for _, err := range l.check() {
		errs = append(errs, l.locate(err, fields))
	}
	for _, f := range fields {
		if source := l.from.of(f); source != "default" && source != "derived" {
			for _, slip := range f.slips(strings.HasPrefix(source, "environment ")) {
				l.Notices = append(l.Notices, l.locate(errors.New(f.key+": "+slip), fields).Error())
			}
		}
	}
	return l, joinErrors(errs)
}

// locate adds the file and line, or the variable, that a bad value came from,
// and names the setting as it was written there.
func (l *Loaded) locate(err error, fields []field) error {
	key, problem, _ := strings.Cut(err.Error(), ": ")
	for _, f := range fields {
		if f.key == key && l.from[f.aliasKey] != "" {
			key, err = f.aliasKey, errors.New(f.aliasKey+": "+problem)
		}
	}
	if place, ok := strings.CutPrefix(l.from[key], "file "); ok {
		return fmt.Errorf("%s: %w", place, err)
	}
	if variable, ok := strings.CutPrefix(l.from[key], "environment "); ok {
		return fmt.Errorf("%w (from %s)", err, variable)
	}
	return err
}

// change applies a function and marks what it changed as coming from source.
func (l *Loaded) change(source string, fields []field, by func(*Config)) {
	before := make([]any, len(fields))
	for i, f := range fields {
		before[i] = f.raw()
	}
	by(&l.Config)
	for i, f := range fields {
		if f.raw() != before[i] {
			l.from.record(f, source)
		}
	}
}

func joinErrors(errs []error) error {
	if len(errs) == 0 {
		return nil
	}
	return fault.Wrap(fault.BadConfig, errors.Join(errs...), "configuration")
}

// derive computes the defaults that depend on other settings.
func derive(c *Config) {
	if c.ArtifactStore.Backend == "fs" {
		c.ArtifactStore.Backend = "dir" // CubeSandbox's name for it
	}
	set := func(s *string, v string) { *s = cmp.Or(*s, v) }
	set(&c.ArtifactStore.StateDir, filepath.Join(c.DataDir, "saved-state"))
	set(&c.ArtifactStore.Dir, filepath.Join(c.DataDir, "artifacts"))
	set(&c.Objects.Dir, filepath.Join(c.DataDir, "objects"))
	set(&c.TemplateCenter.WorkDir, filepath.Join(c.DataDir, "work"))
	set(&c.TemplateCenter.CacheDir, filepath.Join(c.DataDir, "layers"))
	if c.Master.Addr == "" && c.Master.TemplateCenterAddr == "" && loopback(dialAddr(c.Master.Listen)) {
		// All hosts are on this machine, so downloads can bypass the master.
		set(&c.Master.DownloadBaseURL, c.TLS.URL(c.TemplateCenter.Listen))
	}
	set(&c.Master.Addr, c.TLS.URL(c.Master.Listen))
	set(&c.Master.TemplateCenterAddr, c.TLS.URL(c.TemplateCenter.Listen))
	set(&c.Master.DownloadBaseURL, c.Master.Addr)
	c.Database.DSN = cmp.Or(c.Database.DSN, Secret("sqlite:"+filepath.Join(c.DataDir, "paddock.db")))
	if id, err := textfile.ReadFile(filepath.Join(c.DataDir, NodeIDFile)); err == nil {
		set(&c.Cubelet.NodeID, strings.TrimSpace(string(id)))
	}
	set(&c.Cubelet.NodeID, c.Cubelet.NodeName)
	if name, err := os.Hostname(); err == nil {
		set(&c.Cubelet.NodeID, name)
	}
	if exe, err := os.Executable(); err == nil {
		set(&c.TemplateCenter.GuestBinary, filepath.Join(filepath.Dir(exe), "paddock-guest"))
		set(&c.Cubelet.MicroVM.KernelDir, filepath.Join(filepath.Dir(exe), "microvm"))
		set(&c.Cubelet.MicroVM.Init, filepath.Join(filepath.Dir(exe), "paddock-vminit"))
		set(&c.Cubelet.Runsc, filepath.Join(filepath.Dir(exe), "runsc"))
		c.Cubelet.MicroVM.QEMU = preferBundledQEMU(c.Cubelet.MicroVM.QEMU, filepath.Dir(exe))
	}
}

// preferBundledQEMU replaces the default value of cubelet.microvm.qemu with the copy below dir, if there is one.
func preferBundledQEMU(setting, dir string) string {
	bundled := filepath.Join(dir, "qemu", defaultQEMU)
	if _, err := os.Stat(bundled); err == nil && setting == defaultQEMU {
		return bundled
	}
	return setting
}

func loopback(addr string) bool {
	host, _, err := net.SplitHostPort(addr)
	return err == nil && (host == "localhost" || net.ParseIP(host).IsLoopback())
}

// dialAddr returns the address at which this machine reaches a server that listens on addr. A wildcard
// address becomes loopback.
func dialAddr(addr string) string {
	host, port, err := net.SplitHostPort(addr)
	if ip := net.ParseIP(host); err == nil && (host == "" || ip != nil && ip.IsUnspecified()) {
		return net.JoinHostPort("127.0.0.1", port)
	}
	return addr
}
