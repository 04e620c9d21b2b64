package cubeapi

// NetworkConfig is what sandboxes may reach by themselves: nothing, unless it
// says so. Of allowOut and denyOut, allowOut counts.
type NetworkConfig struct {
	AllowInternetAccess *bool    `json:"allowInternetAccess,omitempty"` // every public address; default false
	AllowOut            []string `json:"allowOut,omitempty"`            // domains (also *.example.com), addresses or networks of IPv4; a private one must be named itself
	DenyOut             []string `json:"denyOut,omitempty"`
	Rules               []any    `json:"rules,omitempty"` // refused so far
	// AllowPublicTraffic is whether the proxy lets everybody reach the sandbox's
	// ports; default true. False makes it ask for the traffic_access_token of the
	// create's answer, and its guest for the envd_access_token.
	AllowPublicTraffic *bool `json:"allowPublicTraffic,omitempty"`
	// MaskRequestHost is the host that the sandbox's programs see in requests of
	// the proxy; ${PORT} in it is the port. Default: the one that was asked for.
	MaskRequestHost string `json:"maskRequestHost,omitempty"`
}

// DNSConfig is what a sandbox's resolver is told. Its servers must be reachable
// by NetworkConfig; without servers, those of the host are taken. Under a policy
// with domains the host asks them on the sandbox's behalf.
type DNSConfig struct {
	Servers  []string `json:"servers,omitempty"` // addresses of IPv4, at most 3
	Searches []string `json:"searches,omitempty"`
	Options  []string `json:"options,omitempty"`
}

// RLimit is the limits of each process.
type RLimit struct {
	NoFile uint64 `json:"no_file,omitempty"` // open files; 0: 1048576
}

// SecurityContext is who a sandbox's programs run as, and what they may do. What
// a sandbox cannot be held to is refused.
type SecurityContext struct {
	Capabilities   *Capabilities `json:"capabilities,omitempty"`
	Privileged     bool          `json:"privileged,omitempty"` // refused: root has its own kernel already
	RunAsUser      *IntValue     `json:"run_as_user,omitempty"`
	RunAsGroup     *IntValue     `json:"run_as_group,omitempty"`
	RunAsUsername  string        `json:"run_as_username,omitempty"`
	NoNewPrivs     bool          `json:"no_new_privs,omitempty"`    // no program gains any by its file, as setuid
	ReadonlyRootfs bool          `json:"readonly_rootfs,omitempty"` // nothing but /tmp, /run and volumes can be written
}

// Capabilities changes what root and setuid programs may do, as CAP_NET_RAW or
// NET_RAW. What is added beyond the usual of containers, the operator of the
// host must allow.
type Capabilities struct {
	Add        []string `json:"add,omitempty"`
	Drop       []string `json:"drop,omitempty"`        // ALL drops all, before others are added
	AddAmbient []string `json:"add_ambient,omitempty"` // refused
}

// IntValue is a number that may be absent.
type IntValue struct {
	Value int64 `json:"value"`
}

// VolumeMount puts a directory of the host into a sandbox, where the host's
// operator offers it.
type VolumeMount struct {
	Name          string `json:"name,omitempty"`
	ContainerPath string `json:"container_path,omitempty"`
	HostPath      string `json:"host_path,omitempty"` // absolute, without links
	ReadOnly      bool   `json:"readonly,omitempty"`
}
