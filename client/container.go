package client

// ContainerOverride replaces parts of an image's configuration in a template.
// Command replaces the image's entrypoint and discards its arguments. Args alone
// replaces only the arguments.
type ContainerOverride struct {
	Command    []string      `json:"command,omitempty" max:"32768"` // the start command; replaces the entrypoint and discards its arguments
	Args       []string      `json:"args,omitempty" max:"32768"`    // replaces the start command's arguments
	WorkingDir string        `json:"working_dir,omitempty"`         // the directory in which commands run
	Envs       []KeyValue    `json:"envs,omitempty" max:"10000"`    // variables of every process
	Resources  *ResourceSpec `json:"resources,omitempty"`           // the size of each sandbox
	Probe      *Probe        `json:"probe,omitempty"`               // readiness probe of each sandbox

	DNS          *DNSConfig        `json:"dns_config,omitempty"`                     // the resolver's settings
	Security     *SecurityContext  `json:"security_context,omitempty" strict:"true"` // the user and privileges of processes
	RLimit       *RLimit           `json:"r_limit,omitempty"`                        // limits of each process
	Annotations  map[string]string `json:"annotations,omitempty"`                    // stored and returned, not interpreted
	VolumeMounts []VolumeMount     `json:"volume_mounts,omitempty" strict:"true"`    // host directories to mount
	// MaxResources lets a create choose the CPU or memory up to this maximum, which
	// also limits a resize. The value in Resources is then only the default.
	MaxResources *ResourceLimit `json:"max_resources,omitempty"`
}

// Container overrides a template's container settings for one sandbox. Command
// and Args behave as in [ContainerOverride].
type Container struct {
	Name      string        `json:"name,omitempty"`                // a name for the container, which does not affect the sandbox
	Command   []string      `json:"command,omitempty" max:"32768"` // the start command; replaces the entrypoint and discards its arguments
	Args      []string      `json:"args,omitempty" max:"32768"`    // replaces the start command's arguments
	Envs      []KeyValue    `json:"envs,omitempty" max:"10000"`    // variables of every process
	Resources *ResourceSpec `json:"resources,omitempty"`           // the sandbox's size; it is an error if the template fixes another
	// NoStart runs neither the start command nor the template's readiness probe. It excludes Command and Args.
	NoStart bool `json:"no_start,omitempty"`

	// Hostname has up to 64 letters, digits, dots, hyphens and underscores. By default it is the sandbox's ID. Copies do not inherit it.
	Hostname string `json:"hostname,omitempty"`
	// Tmpfs mounts empty file systems, whose files count as memory, at up to 32 paths. Each value has Docker's options, such as "size=64m,exec".
	Tmpfs map[string]string `json:"tmpfs,omitempty" max:"32"`
	// MaxProcesses limits the number of processes, or is 0. Except under gVisor, threads count too.
	MaxProcesses int64 `json:"max_processes,omitempty"`

	WorkingDir string     `json:"working_dir,omitempty"` // replaces the template's working directory
	DNS        *DNSConfig `json:"dns_config,omitempty"`  // replaces the template's resolver settings
	RLimit     *RLimit    `json:"r_limit,omitempty"`     // replaces the template's limits of each process

	// Security adds to the restrictions of the template. It is an error if it would undo one.
	Security *SecurityContext `json:"security_context,omitempty" strict:"true"`
	// VolumeMounts are added to the template's, and replace any at the same path.
	VolumeMounts []VolumeMount `json:"volume_mounts,omitempty" strict:"true"`
}

// KeyValue is an environment variable.
type KeyValue struct {
	Key   string `json:"key"`   // the variable's name
	Value string `json:"value"` // its value, taken literally
}

// ResourceSpec requests resources as quantities with units.
type ResourceSpec struct {
	CPU string `json:"cpu,omitempty" schema:"Quantity"` // cores, such as "2" or "500m"
	Mem string `json:"mem,omitempty"`                   // memory, such as "512Mi" or "4Gi"
	// Shm is the size of /dev/shm, 64Mi by default. Files there count as memory.
	Shm string `json:"shm,omitempty"`
	// Limit must equal the request if it is set: a sandbox cannot exceed its request.
	Limit *ResourceLimit `json:"limit,omitempty"`
	// DefaultCPU says that the CPU of a create is only its client's default. A template's fixed size then replaces it,
	// instead of failing the create.
	DefaultCPU bool `json:"default_cpu,omitempty"`
	// DefaultMem says the same of the memory. Running out of such memory is an incident.
	DefaultMem bool `json:"default_mem,omitempty"`
	// DefaultDisk says that the create's writable layer size is only its client's default, so that filling it is an incident.
	DefaultDisk bool `json:"default_disk,omitempty"`
	// GPU asks for NVIDIA cards, which needs the grant "gpus". A create's replaces the template's.
	GPU *GPUSpec `json:"gpu,omitempty" strict:"true"`
}

// GPUSpec asks for whole cards of one host. No other sandbox has them while the sandbox runs.
type GPUSpec struct {
	Count int64 `json:"count" api:"required"` // number of cards, up to 64; 0 means none
	// Types are the acceptable models, such as "H100" or "A100-80GB"; empty means any. A card
	// has a type if its name has all words of that type, in any case.
	Types []string `json:"types,omitempty" max:"16"`
}

// ResourceLimit is the maximum CPU and memory of a sandbox.
type ResourceLimit struct {
	CPU string `json:"cpu,omitempty" schema:"Limit"` // cores, such as "2" or "500m"
	Mem string `json:"mem,omitempty"`                // memory, such as "512Mi" or "4Gi"
}

// NetworkConfig is a sandbox's network policy. Outbound traffic is denied unless
// the policy allows it. Of two entries that match, the more specific one wins: a name is more
// specific than a network, and a denial wins a tie.
type NetworkConfig struct {
	// AllowInternetAccess allows all public addresses. The default is false.
	AllowInternetAccess *bool `json:"allowInternetAccess,omitempty"`
	// AllowOut lists domains (including wildcards such as *.example.com), NAME:PORT for one TCP port, IPv4
	// addresses and CIDR blocks. Private addresses must be listed explicitly.
	AllowOut []string `json:"allowOut,omitempty"`
	DenyOut  []string `json:"denyOut,omitempty"` // destinations to deny, in the form of AllowOut but without ports
	// Inject sets headers on HTTPS requests. Templates and builds cannot have such rules.
	Inject []InjectRule `json:"inject,omitempty"`
	// Rules is CubeSandbox's list. The server translates it to Inject, and rejects
	// rules that have no exact equivalent.
	Rules []any `json:"rules,omitempty"`
	// AllowPublicTraffic lets anyone reach the sandbox's ports through the proxy.
	// The default is true. If it is false, the proxy requires the sandbox's
	// traffic token, and the guest API requires its access token.
	AllowPublicTraffic *bool `json:"allowPublicTraffic,omitempty"`
	// MaskRequestHost replaces the Host header of proxied requests. ${PORT} in it
	// expands to the port. By default the header is unchanged.
	MaskRequestHost string `json:"maskRequestHost,omitempty"`
}

// DNSConfig configures a sandbox's resolver. The network policy must allow its
// servers; without servers, the host's are used. If the policy lists domains,
// the host queries the servers on the sandbox's behalf.
type DNSConfig struct {
	Servers  []string `json:"servers,omitempty"`  // at most 3 IPv4 addresses
	Searches []string `json:"searches,omitempty"` // search domains
	Options  []string `json:"options,omitempty"`  // options of resolv.conf, such as "ndots:2"
}

// RLimit holds per-process resource limits.
type RLimit struct {
	NoFile uint64 `json:"no_file,omitempty"` // maximum open files; 0 means 1048576
}

// SecurityContext sets the user and privileges of a sandbox's processes. The
// server rejects settings that it cannot enforce.
type SecurityContext struct {
	Capabilities   *Capabilities `json:"capabilities,omitempty"`    // changes to the default set of Linux capabilities
	Privileged     bool          `json:"privileged,omitempty"`      // rejected: a sandbox already has its own kernel
	RunAsUser      *IntValue     `json:"run_as_user,omitempty"`     // the uid of the default user
	RunAsGroup     *IntValue     `json:"run_as_group,omitempty"`    // the gid of the default user
	RunAsUsername  string        `json:"run_as_username,omitempty"` // the default user by name, instead of RunAsUser
	NoNewPrivs     bool          `json:"no_new_privs,omitempty"`    // setuid programs gain no privileges
	ReadonlyRootfs bool          `json:"readonly_rootfs,omitempty"` // only /tmp, /run and volumes are writable
}

// Capabilities adds and drops Linux capabilities, written as CAP_NET_RAW or
// NET_RAW. The host's operator must allow any beyond the default container set.
type Capabilities struct {
	Add        []string `json:"add,omitempty"`         // capabilities to add
	Drop       []string `json:"drop,omitempty"`        // capabilities to drop before Add applies; ALL drops every one
	AddAmbient []string `json:"add_ambient,omitempty"` // not supported; the server rejects it
	// RunscOnly selects the runsc driver and rejects any other, so that the capabilities apply only
	// inside gVisor. A build that starts from such a template inherits them.
	RunscOnly bool `json:"runsc_only,omitempty"`
	// MicroVMOnly is the same for the microvm driver. At most one of the two may be set.
	MicroVMOnly bool `json:"microvm_only,omitempty"`
}

// IntValue is an optional integer.
type IntValue struct {
	Value int64 `json:"value"` // the integer
}

// VolumeMount mounts a host directory in a sandbox. The host's operator must
// allow the directory.
type VolumeMount struct {
	Name          string `json:"name,omitempty"`           // an optional name for the mount
	ContainerPath string `json:"container_path,omitempty"` // absolute path in the sandbox
	HostPath      string `json:"host_path,omitempty"`      // absolute path on the host, without symbolic links
	ReadOnly      bool   `json:"readonly,omitempty"`       // the sandbox cannot write to it
}

// Probe is a readiness probe. A create returns after the probe succeeds, and a
// template is ready on a host after the probe succeeds in a trial sandbox
// there. Zero fields take their defaults.
type Probe struct {
	Handler             ProbeHandler `json:"probe_handler"`                   // what to check
	InitialDelayMS      int64        `json:"initial_delay_ms,omitempty"`      // delay before the first attempt
	InitialDelaySeconds int64        `json:"initial_delay_seconds,omitempty"` // added to InitialDelayMS
	TimeoutMS           int64        `json:"timeout_ms,omitempty"`            // timeout of all attempts together; default 30000
	TimeoutSeconds      int64        `json:"timeout_seconds,omitempty"`       // added to TimeoutMS
	PeriodMS            int64        `json:"period_ms,omitempty"`             // interval between attempts; default 500
	ProbeTimeoutMS      int64        `json:"probe_timeout_ms,omitempty"`      // timeout of one attempt; default 5000
	SuccessThreshold    int          `json:"success_threshold,omitempty"`     // consecutive successes; default 1
	FailureThreshold    int          `json:"failure_threshold,omitempty"`     // consecutive failures; by default only the timeout applies
}

// ProbeHandler selects the kind of probe. Exactly one field must be set.
type ProbeHandler struct {
	HTTPGet   *HTTPGetProbe   `json:"http_get,omitempty"`   // send an HTTP request
	TCPSocket *TCPSocketProbe `json:"tcp_socket,omitempty"` // open a connection
	Exec      *ExecProbe      `json:"exec,omitempty"`       // run a command
}

// HTTPGetProbe succeeds on a status from 200 to 399. It does not follow redirects.
type HTTPGetProbe struct {
	Port    int         `json:"port"`                            // the sandbox's port; the host connects from outside, so not to loopback
	Path    string      `json:"path,omitempty"`                  // the request's path; default "/"
	Host    string      `json:"host,omitempty"`                  // the Host header; the request always goes to the sandbox
	Headers []NameValue `json:"http_headers,omitempty" max:"16"` // up to 16 headers; they are stored with the template, so include no secrets
}

// NameValue is an HTTP header.
type NameValue struct {
	Name  string `json:"name"`  // the header's name
	Value string `json:"value"` // the header's value
}

// TCPSocketProbe succeeds when the port accepts a connection.
type TCPSocketProbe struct {
	Port int `json:"port"` // the sandbox's port; the host connects from outside, so not to loopback
}

// ExecProbe succeeds when the command exits with status 0 in the sandbox.
type ExecProbe struct {
	Command []string `json:"command"` // program and arguments
}
