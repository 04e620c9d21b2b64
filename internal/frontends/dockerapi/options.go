package dockerapi

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/sandboxes/containerlink"
	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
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
	HostConfig       hostConfig
	NetworkingConfig struct{ EndpointsConfig map[string]object }
}

// containerConfig is the part of a create that an inspection returns as Config.
type containerConfig struct {
	Image                                   string
	Entrypoint, Cmd                         words
	Env                                     []string
	User, WorkingDir                        string
	Tty, OpenStdin, StdinOnce               bool
	AttachStdin, AttachStdout, AttachStderr bool // these only tell `docker start` and `docker attach` what to do
	Labels                                  map[string]string
	ExposedPorts                            map[string]struct{}
	NetworkDisabled                         bool   `json:",omitempty"`
	StopSignal                              string `json:",omitempty"`
	StopTimeout                             *int   `json:",omitempty"`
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
	Ulimits                       []ulimit
	DeviceRequests                []deviceRequest

	CapAdd, CapDrop, SecurityOpt []string
	ReadonlyRootfs               bool
	Dns, DnsOptions, DnsSearch   []string

	Init            *bool  // the guest is always the container's init
	ContainerIDFile string // the CLI writes it
	LogConfig       struct{ Type string }
	RestartPolicy   struct{ Name string }
}

type ulimit struct {
	Name       string
	Soft, Hard int64
}

// check refuses the values of supported options that cannot be honored.
func (b *createBody) check() error {
	h := &b.HostConfig
	for name, endpoint := range b.NetworkingConfig.EndpointsConfig {
		if name != cmp.Or(h.NetworkMode, "default") || !isEmpty(endpoint) {
			return refuseOption("NetworkingConfig")
		}
	}
	for _, limit := range h.Ulimits {
		if limit.Name != "nofile" || limit.Soft < minOpenFiles || limit.Soft > limit.Hard {
			return refuse("that --ulimit", fmt.Sprintf("it can only set nofile, with a soft limit from %d up to the hard limit", minOpenFiles))
		}
	}
	switch {
	case b.Image == "":
		return invalid("no image is specified")
	case b.WorkingDir != "" && !path.IsAbs(b.WorkingDir):
		return invalid("the working directory '%s' is invalid, it needs to be an absolute path", b.WorkingDir)
	case !slices.Contains([]string{"", "default", "bridge", "none"}, h.NetworkMode):
		return refuse("the network "+h.NetworkMode, useNetwork)
	case b.offline() && len(h.PortBindings) > 0:
		return refuse("published ports without a network", "pass --allow-internet-access=false to `paddock docker` instead of --network none")
	case h.RestartPolicy.Name != "" && h.RestartPolicy.Name != "no":
		return refuse("restart policies", "use `docker wait` and `docker start`")
	case h.LogConfig.Type != "" && h.LogConfig.Type != logDriver:
		return refuse("the log driver "+h.LogConfig.Type, "read the log with `docker logs`")
	case h.MemorySwappiness != nil && *h.MemorySwappiness > 0, h.MemorySwap > h.Memory, h.MemorySwap < 0:
		return refuse("swap", "use --memory alone")
	case min(h.Memory, h.ShmSize, h.NanoCpus, h.CpuPeriod) < 0:
		return invalid("a size must not be negative")
	}
	_, err := parseSignal(b.StopSignal, sigterm)
	return cmp.Or(err, checkEnv(b.Env), h.PortBindings.check())
}

func checkEnv(env []string) error {
	for _, entry := range env {
		if entry == "" || entry[0] == '=' || strings.ContainsRune(entry, 0) {
			return invalid("invalid environment variable: %.100q", entry)
		}
	}
	return nil
}

func (b *createBody) offline() bool { return b.NetworkDisabled || b.HostConfig.NetworkMode == "none" }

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
	spec := containerlink.Spec{Command: c.command(), Env: own, User: c.User, Dir: c.dir(), Terminal: c.Tty, OpenInput: c.OpenStdin}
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
func (s *Server) sandboxRequest(b *createBody, img image) (r client.SandboxCreateRequest, err error) {
	h := &b.HostConfig
	size := &client.ResourceSpec{
		CPU: cmp.Or(quantity(h.milliCPU(), "m"), s.CPU), Mem: cmp.Or(quantity(h.Memory, "B"), s.Memory), Shm: quantity(h.ShmSize, "B"),
		DefaultCPU: h.milliCPU() == 0, DefaultMem: h.Memory == 0, DefaultDisk: true,
	}
	if size.GPU, err = h.gpu(); err != nil {
		return r, err
	}
	r = client.SandboxCreateRequest{
		TemplateID: img.TemplateID, Driver: s.Driver, WritableLayerSize: s.Disk, Secure: new(true), Network: new(s.Network),
		Timeout: new(client.Seconds(lifetime)), Throwaway: h.AutoRemove, Wait: client.Seconds(s.Wait), Ports: h.PortBindings.ports(),
	}
	if img.pulled {
		size.CPU = cmp.Or(size.CPU, DefaultCPU)
		size.Mem = cmp.Or(size.Mem, DefaultMemory)
		r.WritableLayerSize = cmp.Or(s.Disk, DefaultDisk)
	}
	if b.offline() {
		r.Network = &client.NetworkConfig{AllowInternetAccess: new(false), DenyOut: []string{netpolicy.Everything}}
	}
	r.Network.AllowPublicTraffic = new(false) // only published ports are reachable, and only on this machine
	c := client.Container{NoStart: true, Resources: size}
	if len(h.Dns)+len(h.DnsSearch)+len(h.DnsOptions) > 0 {
		c.DNS = &client.DNSConfig{Servers: h.Dns, Searches: h.DnsSearch, Options: h.DnsOptions}
	}
	if hard := h.openFiles()[1]; hard != 0 {
		c.RLimit = &client.RLimit{NoFile: hard}
	}
	c.Security, err = s.security(h)
	r.Containers = []client.Container{c}
	return r, err
}

func capabilityName(name string) string { return strings.TrimPrefix(strings.ToUpper(name), "CAP_") }

// addedCaps returns the capabilities that a container adds, without those that the command line ignores.
func (s *Server) addedCaps(h *hostConfig) (added []string) {
	for _, name := range h.CapAdd {
		if !slices.ContainsFunc(s.IgnoredCaps, func(ignored string) bool { return capabilityName(ignored) == capabilityName(name) }) {
			added = append(added, capabilityName(name))
		}
	}
	return added
}

// security returns a container's privileges, or nil for the default ones.
func (s *Server) security(h *hostConfig) (*client.SecurityContext, error) {
	security := client.SecurityContext{ReadonlyRootfs: h.ReadonlyRootfs}
	for _, option := range h.SecurityOpt {
		if !slices.Contains([]string{"no-new-privileges", "no-new-privileges=true", "no-new-privileges:true"}, option) {
			return nil, refuse(fmt.Sprintf("the security option %.100q", option), "only no-new-privileges applies to a sandbox")
		}
		security.NoNewPrivs = true
	}
	if added := s.addedCaps(h); len(added)+len(h.CapDrop) > 0 {
		security.Capabilities = &client.Capabilities{Add: added, Drop: h.CapDrop}
	}
	if security == (client.SecurityContext{}) {
		return nil, nil
	}
	return &security, nil
}
