package client

// ContainerOverride replaces parts of an image's configuration in a template.
// Command replaces the image's entrypoint and discards its arguments. Args alone
// replaces only the arguments.
type ContainerOverride struct {
	Command    []string      `json:"command,omitempty" max:"32768"`
	Args       []string      `json:"args,omitempty" max:"32768"`
	WorkingDir string        `json:"working_dir,omitempty"`
	Envs       []KeyValue    `json:"envs,omitempty" max:"10000"`
	Resources  *ResourceSpec `json:"resources,omitempty"`
	Probe      *Probe        `json:"probe,omitempty"` // readiness probe of each sandbox

	DNS          *DNSConfig        `json:"dns_config,omitempty"`
	Security     *SecurityContext  `json:"security_context,omitempty" strict:"true"`
	RLimit       *RLimit           `json:"r_limit,omitempty"`
	Annotations  map[string]string `json:"annotations,omitempty"` // stored and returned, not interpreted
	VolumeMounts []VolumeMount     `json:"volume_mounts,omitempty" strict:"true" except:"propagation,uid,gid,exec,sub_path,recursive_read_only"`
	// MaxResources lets a create choose the CPU or memory up to this maximum, which
	// also limits a resize. The value in Resources is then only the default.
	MaxResources *ResourceLimit `json:"max_resources,omitempty"`
}

// Container overrides a template's container settings for one sandbox. Command
// and Args behave as in [ContainerOverride].
type Container struct {
	Name      string        `json:"name,omitempty"`
	Command   []string      `json:"command,omitempty" max:"32768"`
	Args      []string      `json:"args,omitempty" max:"32768"`
	Envs      []KeyValue    `json:"envs,omitempty" max:"10000"`
	Resources *ResourceSpec `json:"resources,omitempty"`

	// These fields replace the template's values.
	WorkingDir string     `json:"working_dir,omitempty"`
	DNS        *DNSConfig `json:"dns_config,omitempty"`
	RLimit     *RLimit    `json:"r_limit,omitempty"`

	// Security applies only if the template has no security context.
	Security *SecurityContext `json:"security_context,omitempty" strict:"true"`
	// VolumeMounts are added to the template's, and replace any at the same path.
	VolumeMounts []VolumeMount `json:"volume_mounts,omitempty" strict:"true" except:"propagation,uid,gid,exec,sub_path,recursive_read_only"`
}

// KeyValue is an environment variable.
type KeyValue struct {
	Key   string `json:"key"`
	Value string `json:"value"`
}

// ResourceSpec requests resources as quantities with units.
type ResourceSpec struct {
	CPU string `json:"cpu,omitempty" schema:"Quantity"` // such as "2" or "500m"
	Mem string `json:"mem,omitempty"`                   // such as "512Mi"
	// Shm is the size of /dev/shm, 64Mi by default. Files there count as memory.
	Shm string `json:"shm,omitempty"`
	// Limit must equal the request if it is set: a sandbox cannot exceed its request.
	Limit *ResourceLimit `json:"limit,omitempty"`
}

// ResourceLimit is the maximum CPU and memory of a sandbox.
type ResourceLimit struct {
	CPU string `json:"cpu,omitempty" schema:"Limit"`
	Mem string `json:"mem,omitempty"`
}

// NetworkConfig is a sandbox's network policy. Outbound traffic is denied unless
// the policy allows it. AllowOut takes precedence over DenyOut.
type NetworkConfig struct {
	// AllowInternetAccess allows all public addresses. The default is false.
	AllowInternetAccess *bool `json:"allowInternetAccess,omitempty"`
	// AllowOut lists domains (including wildcards such as *.example.com), NAME:PORT for one TCP port, IPv4
	// addresses and CIDR blocks. Private addresses must be listed explicitly.
	AllowOut []string `json:"allowOut,omitempty"`
	DenyOut  []string `json:"denyOut,omitempty"`
	// Inject sets headers on HTTPS requests. Templates and builds cannot have such rules.
	Inject []InjectRule `json:"inject,omitempty"`
	// Rules is CubeSandbox's list. The server translates it to Inject, and rejects
	// rules that have no exact equivalent.
	Rules []any `json:"rules,omitempty"`
	// AllowPublicTraffic lets anyone reach the sandbox's ports through the proxy.
	// The default is true. If it is false, the proxy requires the sandbox's
	// TrafficToken, and the guest API requires its AccessToken.
	AllowPublicTraffic *bool `json:"allowPublicTraffic,omitempty"`
	// MaskRequestHost replaces the Host header of proxied requests. ${PORT} in it
	// expands to the port. By default the header is unchanged.
	MaskRequestHost string `json:"maskRequestHost,omitempty"`
}

// DNSConfig configures a sandbox's resolver. The network policy must allow its
// servers; without servers, the host's are used. If the policy lists domains,
// the host queries the servers on the sandbox's behalf.
type DNSConfig struct {
	Servers  []string `json:"servers,omitempty"` // at most 3 IPv4 addresses
	Searches []string `json:"searches,omitempty"`
	Options  []string `json:"options,omitempty"`
}

// RLimit holds per-process resource limits.
type RLimit struct {
	NoFile uint64 `json:"no_file,omitempty"` // maximum open files; 0 means 1048576
}

// SecurityContext sets the user and privileges of a sandbox's processes. The
// server rejects settings that it cannot enforce.
type SecurityContext struct {
	Capabilities   *Capabilities `json:"capabilities,omitempty"`
	Privileged     bool          `json:"privileged,omitempty"` // rejected: a sandbox already has its own kernel
	RunAsUser      *IntValue     `json:"run_as_user,omitempty"`
	RunAsGroup     *IntValue     `json:"run_as_group,omitempty"`
	RunAsUsername  string        `json:"run_as_username,omitempty"`
	NoNewPrivs     bool          `json:"no_new_privs,omitempty"`    // setuid programs gain no privileges
	ReadonlyRootfs bool          `json:"readonly_rootfs,omitempty"` // only /tmp, /run and volumes are writable
}

// Capabilities adds and drops Linux capabilities, written as CAP_NET_RAW or
// NET_RAW. The host's operator must allow any beyond the default container set.
type Capabilities struct {
	Add        []string `json:"add,omitempty"`
	Drop       []string `json:"drop,omitempty"`        // ALL drops every capability before Add applies
	AddAmbient []string `json:"add_ambient,omitempty"` // not supported; the server rejects it
	// RunscOnly selects the runsc driver and rejects any other, so that the capabilities apply only
	// inside gVisor. A build that starts from such a template inherits them.
	RunscOnly bool `json:"runsc_only,omitempty"`
	// MicroVMOnly is the same for the microvm driver. At most one of the two may be set.
	MicroVMOnly bool `json:"microvm_only,omitempty"`
}

// IntValue is an optional integer.
type IntValue struct {
	Value int64 `json:"value"`
}

// VolumeMount mounts a host directory in a sandbox. The host's operator must
// allow the directory.
type VolumeMount struct {
	Name          string `json:"name,omitempty"`
	ContainerPath string `json:"container_path,omitempty"`
	HostPath      string `json:"host_path,omitempty"` // absolute, without symbolic links
	ReadOnly      bool   `json:"readonly,omitempty"`
}

// Probe is a readiness probe. A create returns after the probe succeeds, and a
// template is ready on a host after the probe succeeds in a trial sandbox
// there. Zero fields take their defaults.
type Probe struct {
	Handler             ProbeHandler `json:"probe_handler"`
	InitialDelayMS      int64        `json:"initial_delay_ms,omitempty"`
	InitialDelaySeconds int64        `json:"initial_delay_seconds,omitempty"` // added to InitialDelayMS
	TimeoutMS           int64        `json:"timeout_ms,omitempty"`            // for all attempts together; default 30000
	TimeoutSeconds      int64        `json:"timeout_seconds,omitempty"`       // added to TimeoutMS
	PeriodMS            int64        `json:"period_ms,omitempty"`             // default 500
	ProbeTimeoutMS      int64        `json:"probe_timeout_ms,omitempty"`      // for one attempt; default 5000
	SuccessThreshold    int          `json:"success_threshold,omitempty"`     // consecutive successes; default 1
	FailureThreshold    int          `json:"failure_threshold,omitempty"`     // consecutive failures; by default only the timeout applies
}

// ProbeHandler selects the kind of probe. Exactly one field must be set.
type ProbeHandler struct {
	HTTPGet   *HTTPGetProbe   `json:"http_get,omitempty"`
	TCPSocket *TCPSocketProbe `json:"tcp_socket,omitempty"`
	Exec      *ExecProbe      `json:"exec,omitempty"`
}

// HTTPGetProbe succeeds on a status from 200 to 399. It does not follow redirects.
type HTTPGetProbe struct {
	Port    int         `json:"port"`
	Path    string      `json:"path,omitempty"` // default "/"
	Host    string      `json:"host,omitempty"` // the Host header; the request always goes to the sandbox
	Headers []NameValue `json:"http_headers,omitempty" max:"16"`
}

// NameValue is an HTTP header.
type NameValue struct {
	Name  string `json:"name"`
	Value string `json:"value"`
}

// TCPSocketProbe succeeds when the port accepts a connection.
type TCPSocketProbe struct {
	Port int `json:"port"`
}

// ExecProbe succeeds when the command exits with status 0 in the sandbox.
type ExecProbe struct {
	Command []string `json:"command"`
}
