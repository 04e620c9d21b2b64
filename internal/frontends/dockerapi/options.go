package dockerapi

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/platform/lazyregexp"
	"github.com/paddock-dev/paddock/internal/sandboxes/containerlink"
	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
	"github.com/paddock-dev/paddock/internal/templates/buildplan"
)

// The sizes of a container of an image, unless the container or the command line gives others.
const (
	DefaultCPU    = "1"
	DefaultMemory = "2Gi"
	DefaultDisk   = "10Gi"
)

// minOpenFiles leaves the guest, which shares the container's limit, room for its own connections and pipes.
const minOpenFiles = 256

// logDriver is what inspections report, because docker-py reads no log of most other drivers.
const logDriver = "json-file"

// createBody has the options of a create that are supported. The names of its fields are Docker's.
type createBody struct {
	containerConfig
	internal         bool // its network has no way out
	HostConfig       hostConfig
	NetworkingConfig struct {
		EndpointsConfig map[string]struct {
			Aliases, DNSNames []string
			NetworkID         string
		}
	}
}

// containerConfig is the part of a create that an inspection returns as Config.
type containerConfig struct {
	Image, Hostname                         string
	Entrypoint, Cmd                         words
	Env                                     []string
	User, WorkingDir                        string
	Tty, OpenStdin, StdinOnce               bool
	AttachStdin, AttachStdout, AttachStderr bool // these only tell `docker start` and `docker attach` what to do
	Labels                                  map[string]string
	ExposedPorts, Volumes                   map[string]struct{}
	Healthcheck                             *buildplan.ImageHealthcheck `json:",omitempty"`
	NetworkDisabled                         bool                        `json:",omitempty"`
	StopSignal                              string                      `json:",omitempty"`
	StopTimeout                             *int                        `json:",omitempty"`
}

//nolint:revive,staticcheck // Docker's spelling
type hostConfig struct {
	AutoRemove   bool
	NetworkMode  string
	PortBindings portMap
	ConsoleSize  [2]uint32 // rows and columns

	Memory, MemorySwap, ShmSize   int64
	MemorySwappiness              *int64
	NanoCpus, CpuQuota, CpuPeriod int64
	Ulimits                       []ulimit `max:"64"`
	DeviceRequests                []deviceRequest

	CapAdd, CapDrop, SecurityOpt []string `max:"1000"`
	ReadonlyRootfs               bool
	Dns, DnsOptions, DnsSearch   []string

	Binds, ExtraHosts    []string          `max:"1000"`
	Mounts               []mountOption     `json:",omitempty" max:"64"`
	Tmpfs                map[string]string `json:",omitempty"`
	PidsLimit            *int64
	CpuCount, CpuPercent int64 // Docker applies them only on Windows

	Init            *bool  // the guest is always the container's init, but shields the main process only without this
	ContainerIDFile string // the CLI writes it
	LogConfig       struct {
		Type   string
		Config map[string]string
	}
	RestartPolicy struct {
		Name              string
		MaximumRetryCount int
	}
}

type ulimit struct {
	Name       string
	Soft, Hard int64
}

// unsupported returns the values of supported options that cannot be honored.
func (b *createBody) unsupported() []unsupported {
	h := &b.HostConfig
	list := slices.Concat(b.checkMounts(), h.PortBindings.unsupported())
	add := func(refused bool, field, value, instead string, drop func()) {
		if refused {
			list = append(list, unsupported{field, value, instead, drop})
		}
	}
	for _, limit := range h.Ulimits {
		add(limit.Name != "nofile" || limit.Soft < minOpenFiles || limit.Soft > limit.Hard, "Ulimits", fmt.Sprintf("%s=%d:%d", limit.Name, limit.Soft, limit.Hard),
			fmt.Sprintf("it can only set nofile, with a soft limit from %d up to the hard limit", minOpenFiles), func() { h.Ulimits = without(h.Ulimits, limit) })
	}
	for _, option := range h.SecurityOpt {
		add(!slices.Contains([]string{"no-new-privileges", "no-new-privileges=true", "no-new-privileges:true"}, option), "SecurityOpt", option,
			"only no-new-privileges applies to a sandbox", func() { h.SecurityOpt = without(h.SecurityOpt, option) })
	}
	for _, entry := range h.ExtraHosts {
		drop := func() { h.ExtraHosts = without(h.ExtraHosts, entry) }
		add(strings.HasSuffix(entry, "host-gateway"), "ExtraHosts", entry, "a container cannot reach this machine, so give it a server's own address", drop)
		add(h.ReadonlyRootfs, "ExtraHosts", entry, "it cannot be combined with --read-only", drop)
	}
	for name := range b.NetworkingConfig.EndpointsConfig {
		add(name != cmp.Or(h.NetworkMode, "default"), "NetworkingConfig", name, useNetwork, func() { delete(b.NetworkingConfig.EndpointsConfig, name) })
	}
	for name, value := range h.LogConfig.Config {
		add(true, "LogConfig.Config", name+"="+value, unknownOption("LogConfig.Config").instead, func() { delete(h.LogConfig.Config, name) })
	}
	_, value, instead := h.gpu()
	add(instead != "", "DeviceRequests", value, instead, func() { h.DeviceRequests = nil })
	add(h.NetworkMode == "host" || strings.HasPrefix(h.NetworkMode, "container:"), "NetworkMode", h.NetworkMode, useNetwork, func() {
		h.NetworkMode, b.NetworkingConfig.EndpointsConfig = "", nil
	})
	add(b.offline() && len(h.PortBindings) > 0, "PortBindings", "with --network none",
		"pass --allow-internet-access=false to `paddock docker` instead", func() { h.PortBindings = nil })
	add(h.RestartPolicy.Name != "" && h.RestartPolicy.Name != "no", "RestartPolicy", h.RestartPolicy.Name,
		unknownOption("RestartPolicy").instead, func() { h.RestartPolicy.Name = "" })
	add(h.LogConfig.Type != "" && h.LogConfig.Type != logDriver, "LogConfig.Type", h.LogConfig.Type, "read the log with `docker logs`", func() { h.LogConfig.Type = "" })
	add(h.MemorySwappiness != nil && *h.MemorySwappiness > 0, "MemorySwappiness", "", "a sandbox has no swap", func() { h.MemorySwappiness = nil })
	add(h.MemorySwap > h.Memory || h.MemorySwap < 0, "MemorySwap", fmt.Sprint(h.MemorySwap), "use --memory alone", func() { h.MemorySwap = 0 })
	return list
}

// check returns the errors that Docker would return too.
func (b *createBody) check() error {
	switch h := &b.HostConfig; {
	case b.Image == "":
		return invalid("no image is specified")
	case b.WorkingDir != "" && !path.IsAbs(b.WorkingDir):
		return invalid("the working directory '%s' is invalid, it needs to be an absolute path", b.WorkingDir)
	case min(h.Memory, h.ShmSize, h.NanoCpus, h.CpuPeriod) < 0:
		return invalid("a size must not be negative")
	}
	_, err := parseSignal(b.StopSignal, sigterm)
	return cmp.Or(err, checkEnv(b.Env), b.HostConfig.PortBindings.check())
}

// hosts returns the container's further entries of /etc/hosts.
func (b *createBody) hosts() (list []containerlink.Host, _ error) {
	for _, entry := range b.HostConfig.ExtraHosts {
		name, address, _ := strings.Cut(strings.Replace(entry, "=", ":", 1), ":")
		ip, err := netip.ParseAddr(strings.Trim(address, "[]"))
		if err != nil || !hostPattern.MatchString(name) || ip.Zone() != "" {
			return nil, invalid("invalid entry for --add-host: %.100q", entry)
		}
		list = append(list, containerlink.Host{Name: name, Address: ip.String()})
	}
	for _, endpoint := range b.NetworkingConfig.EndpointsConfig {
		for _, name := range endpoint.Aliases {
			if hostPattern.MatchString(name) && !b.HostConfig.ReadonlyRootfs {
				list = append(list, containerlink.Host{Name: name})
			}
		}
	}
	return list, nil
}

var hostPattern = lazyregexp.New(`^[\w.-]{1,253}$`)

func checkEnv(env []string) error {
	for _, entry := range env {
		if entry == "" || entry[0] == '=' || strings.ContainsRune(entry, 0) {
			return invalid("invalid environment variable: %.100q", entry)
		}
	}
	return nil
}

func (b *createBody) offline() bool {
	return b.NetworkDisabled || b.HostConfig.NetworkMode == "none" || b.internal
}

// inherit completes the configuration from the image's, by Docker's rules. It returns the main process.
func (c *containerConfig) inherit(image imageConfig) (containerlink.Spec, error) {
	if len(c.Entrypoint) == 0 {
		if len(c.Cmd) == 0 {
			c.Cmd = image.Cmd
		}
		if c.Entrypoint == nil {
			c.Entrypoint = image.Entrypoint
		}
	}
	if slices.Equal(c.Entrypoint, words{""}) {
		c.Entrypoint = nil
	}
	own := slices.Clip(c.Env)
	for _, entry := range image.Env {
		if !slices.ContainsFunc(own, func(other string) bool { return envName(other) == envName(entry) }) {
			c.Env = append(c.Env, entry)
		}
	}
	c.User = cmp.Or(c.User, image.User)
	c.WorkingDir = cmp.Or(c.WorkingDir, image.WorkingDir)
	c.StopSignal = cmp.Or(c.StopSignal, image.StopSignal)
	labels := map[string]string{}
	maps.Copy(labels, image.Labels)
	maps.Copy(labels, c.Labels)
	c.Labels = labels
	if own, base := c.Healthcheck, image.Healthcheck; own == nil || base == nil {
		c.Healthcheck = cmp.Or(own, base)
	} else {
		if len(own.Test) == 0 {
			own.Test = base.Test
		}
		c.Healthcheck = &buildplan.ImageHealthcheck{
			Test: own.Test, Retries: cmp.Or(own.Retries, base.Retries),
			Interval: cmp.Or(own.Interval, base.Interval), Timeout: cmp.Or(own.Timeout, base.Timeout),
			StartPeriod: cmp.Or(own.StartPeriod, base.StartPeriod), StartInterval: cmp.Or(own.StartInterval, base.StartInterval),
		}
	}
	spec := containerlink.Spec{Command: c.command(), Env: own, User: c.User, Dir: c.dir(), Terminal: c.Tty, OpenInput: c.OpenStdin}
	if h := c.Healthcheck.Parse(); h != nil {
		orDefault := func(d, byDefault time.Duration) time.Duration { return max(cmp.Or(d, byDefault), time.Millisecond) }
		spec.Check = &containerlink.Check{
			Command: h.Command, Interval: orDefault(h.Interval, 30*time.Second), Timeout: orDefault(h.Timeout, 30*time.Second),
			StartPeriod: h.StartPeriod, StartInterval: orDefault(h.StartInterval, 5*time.Second), Retries: cmp.Or(h.Retries, 3),
		}
	}
	if len(spec.Command) == 0 {
		return spec, invalid("no command specified")
	}
	return spec, nil
}

func (c *containerConfig) command() []string { return slices.Concat(c.Entrypoint, c.Cmd) }

func (c *containerConfig) dir() string { return path.Join("/", c.WorkingDir) }

func envName(entry string) string {
	name, _, _ := strings.Cut(entry, "=")
	return name
}

// milliCPU returns the CPU that a container asks for, or 0.
func (h *hostConfig) milliCPU() int64 {
	if h.CpuQuota > 0 {
		return max(1, int64(1000*float64(h.CpuQuota)/float64(cmp.Or(h.CpuPeriod, 100_000))))
	}
	return (h.NanoCpus + 999_999) / 1_000_000
}

// openFiles returns the soft and the hard limit that a container asks for, or zeros.
func (h *hostConfig) openFiles() (limits [2]uint64) {
	for _, limit := range h.Ulimits {
		limits = [2]uint64{uint64(max(limit.Soft, 0)), uint64(max(limit.Hard, 0))}
	}
	return limits
}

// quantity formats an amount with its unit. It returns "" for 0.
func quantity(n int64, unit string) string {
	if n == 0 {
		return ""
	}
	return fmt.Sprint(n, unit)
}

// sandboxRequest translates a create, apart from its name and labels.
func (s *Server) sandboxRequest(b *createBody, img image, tmpfs map[string]string) client.SandboxCreateRequest {
	h := &b.HostConfig
	size := &client.ResourceSpec{
		CPU: cmp.Or(quantity(h.milliCPU(), "m"), s.CPU), Mem: cmp.Or(quantity(h.Memory, "B"), s.Memory), Shm: quantity(h.ShmSize, "B"),
		DefaultCPU: h.milliCPU() == 0, DefaultMem: h.Memory == 0, DefaultDisk: true,
	}
	size.GPU, _, _ = h.gpu()
	r := client.SandboxCreateRequest{
		TemplateID: img.TemplateID, Driver: s.Driver, WritableLayerSize: s.Disk, Secure: new(true), Network: new(s.Network),
		Timeout: new(client.Seconds(lifetime)), Throwaway: h.AutoRemove, Wait: client.Seconds(s.Wait), Ports: h.PortBindings.ports(),
	}
	if !h.AutoRemove {
		r.OnTimeout, r.PausedRetention = client.OnTimeoutPause, client.Seconds(retention)
	}
	if img.IsImage {
		size.CPU = cmp.Or(size.CPU, DefaultCPU)
		size.Mem = cmp.Or(size.Mem, DefaultMemory)
		r.WritableLayerSize = cmp.Or(s.Disk, DefaultDisk)
	}
	if b.offline() {
		r.Network = &client.NetworkConfig{AllowInternetAccess: new(false), DenyOut: []string{netpolicy.Everything}}
	}
	r.Network.AllowPublicTraffic = new(false) // only published ports are reachable, and only on this machine
	c := client.Container{NoStart: true, Resources: size, Hostname: b.Hostname, Tmpfs: tmpfs, MaxProcesses: max(*cmp.Or(h.PidsLimit, new(int64)), 0)}
	if h.ReadonlyRootfs {
		c.WorkingDir = b.dir()
	}
	if len(h.Dns)+len(h.DnsSearch)+len(h.DnsOptions) > 0 {
		c.DNS = &client.DNSConfig{Servers: h.Dns, Searches: h.DnsSearch, Options: h.DnsOptions}
	}
	if hard := h.openFiles()[1]; hard != 0 {
		c.RLimit = &client.RLimit{NoFile: hard}
	}
	c.Security = s.security(h)
	r.Containers = []client.Container{c}
	return r
}

func capabilityName(name string) string { return strings.TrimPrefix(strings.ToUpper(name), "CAP_") }

// addedCaps returns the capabilities that a container adds, without those that the command line ignores.
func (s *Server) addedCaps(h *hostConfig) (added []string) {
	for _, name := range h.CapAdd {
		if !slices.ContainsFunc(s.IgnoredCaps, func(ignored string) bool { return capabilityName(ignored) == capabilityName(name) }) {
			added = append(added, capabilityName(name))
		} else {
			s.warnOnce("ignored --cap-add " + capabilityName(name))
		}
	}
	return added
}

// security returns a container's privileges, or nil for the default ones.
func (s *Server) security(h *hostConfig) *client.SecurityContext {
	security := client.SecurityContext{ReadonlyRootfs: h.ReadonlyRootfs, NoNewPrivs: len(h.SecurityOpt) > 0} // No other is supported.
	if added := s.addedCaps(h); len(added)+len(h.CapDrop) > 0 {
		security.Capabilities = &client.Capabilities{Add: added, Drop: h.CapDrop}
	}
	if security == (client.SecurityContext{}) {
		return nil
	}
	return &security
}
