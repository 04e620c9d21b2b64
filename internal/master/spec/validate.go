// Package spec validates and merges what requests specify for a sandbox or template,
// and defines how those requests are stored. It does no I/O.
package spec

import (
	"cmp"
	"net/netip"
	"path"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

const (
	MaxRequestIDLength = 190
	MaxTypeLength      = 64 // of instance_type and network_type
)

// Limits of a program's arguments and environment: the kernel's for one string, and a total well
// below the kernel's.
const (
	maxString  = 128<<10 - 1
	maxStrings = 1 << 20
)

const (
	NetworkType        = "tap"
	backend            = "xfs" // CubeSandbox's name for a writable layer on the host
	maxDNS             = 3     // a resolver ignores further servers
	maxSearches        = 6
	maxOptions         = 16
	MaxAnnotations     = 64
	MaxAnnotationBytes = 4096
	maxOpenFiles       = 1 << 20
	minOpenFiles       = 64
)

// CheckRequestID rejects an ID that cannot be stored or shown unchanged.
func CheckRequestID(id string) error {
	if len(id) > MaxRequestIDLength {
		return fault.New(fault.InvalidInput, "requestID has %d characters; the limit is %d", len(id), MaxRequestIDLength)
	}
	if i := strings.IndexFunc(id, unicode.IsControl); i >= 0 || !IsText(id) {
		return fault.New(fault.InvalidInput, "requestID %q: must be text without control characters", id)
	}
	return nil
}

// IsText reports whether s is valid UTF-8 without NUL.
func IsText(s string) bool { return utf8.ValidString(s) && !strings.ContainsRune(s, 0) }

// IsName reports whether s is valid UTF-8 without control characters.
func IsName(s string) bool { return utf8.ValidString(s) && !strings.ContainsFunc(s, unicode.IsControl) }

// CheckBuildFields rejects unsupported fields of a build request, and replaces CubeSandbox's
// alternative field names, so that equal requests are stored equally.
func CheckBuildFields(r *client.FromImageRequest) error {
	name, err := MergeAlias("alias", r.Alias, "display_name", r.DisplayName)
	if err != nil {
		return err
	}
	r.Alias = name
	r.DisplayName = ""
	r.Wait = false
	switch {
	case r.TemplateID != "":
		return fault.New(fault.Unsupported, "template_id %.64q: the server assigns template ids; use alias to choose a name", r.TemplateID)
	case r.NetworkType != NetworkType:
		return fault.New(fault.Unsupported, "network_type %.64q: only %s is supported", r.NetworkType, NetworkType)
	case r.Backend != "" && r.Backend != backend:
		return fault.New(fault.Unsupported, "backend %.64q: only %s is supported; a sandbox's writes are stored on its host",
			r.Backend, backend)
	case r.EnableIvshmem != nil && *r.EnableIvshmem:
		return fault.New(fault.Unsupported, "enable_ivshmem: shared memory with the host is not supported")
	}
	r.Backend = ""
	r.EnableIvshmem = nil
	if r.Network, r.LegacyNetwork, err = NormalizeNetwork(r.Network, r.LegacyNetwork); err != nil {
		return err
	}
	if err := checkNoInjections(r.Network); err != nil {
		return err
	}
	return checkOverrides(r.Overrides)
}

// MergeAlias returns the value of a field that has two names. Different values are an error.
func MergeAlias(name, value, older, old string) (string, error) {
	if value != "" && old != "" && value != old {
		return "", fault.New(fault.InvalidInput, "%s %.64q and %s %.64q differ, but name the same field", name, value, older, old)
	}
	return cmp.Or(value, old), nil
}

func checkOverrides(o *client.ContainerOverride) error {
	if o == nil {
		return nil
	}
	if err := CheckVolumeMounts(o.VolumeMounts); err != nil {
		return err
	}
	if strings.ContainsRune(o.WorkingDir, 0) || o.WorkingDir != "" && !path.IsAbs(o.WorkingDir) {
		return fault.New(fault.InvalidInput, "working_dir %.128q: must be an absolute path", o.WorkingDir)
	}
	if err := checkAnnotations(o.Annotations); err != nil {
		return err
	}
	if err := CheckSecurity(o.Security); err != nil {
		return err
	}
	return CheckLimits(o.DNS, o.RLimit, o.Resources)
}

// CheckLimits validates a container's DNS settings, open file limit and resource
// limits.
func CheckLimits(d *client.DNSConfig, l *client.RLimit, q *client.ResourceSpec) error {
	if l != nil && l.NoFile != 0 && (l.NoFile < minOpenFiles || l.NoFile > maxOpenFiles) {
		return fault.New(fault.InvalidInput, "r_limit.no_file %d: must be %d to %d", l.NoFile, minOpenFiles, maxOpenFiles)
	}
	if q != nil && q.Limit != nil {
		if lim := *q.Limit; lim.CPU != "" && lim.CPU != q.CPU || lim.Mem != "" && lim.Mem != q.Mem {
			return fault.New(fault.Unsupported, "resources.limit must equal cpu and mem, or be omitted")
		}
	}
	if q != nil && q.GPU != nil {
		if err := host.CheckGPUs(q.GPU.Count, q.GPU.Types); err != nil {
			return err
		}
	}
	return checkDNS(d)
}

func checkDNS(d *client.DNSConfig) error {
	if d == nil {
		return nil
	}
	if len(d.Servers) > maxDNS || len(d.Searches) > maxSearches || len(d.Options) > maxOptions {
		return fault.New(fault.InvalidInput, "dns_config: at most %d servers, %d searches, %d options", maxDNS, maxSearches, maxOptions)
	}
	for _, s := range d.Servers {
		if a, err := netip.ParseAddr(s); err != nil || !a.Is4() {
			return fault.New(fault.InvalidInput, "dns_config: server %.64q must be an IPv4 address", s)
		}
	}
	for _, s := range slices.Concat(d.Searches, d.Options) {
		if s == "" || len(s) > 253 || strings.ContainsFunc(s, func(r rune) bool { return r <= ' ' || r > '~' || r == '#' || r == ';' }) {
			return fault.New(fault.InvalidInput, "dns_config: %.64q is not a valid search domain or option", s)
		}
	}
	return nil
}

// resolver returns the request's DNS configuration, else the template's.
func resolver(t *client.ContainerOverride, requested []client.Container) *hostpb.Resolver {
	var d *client.DNSConfig
	if t != nil {
		d = t.DNS
	}
	for _, c := range requested {
		if c.DNS != nil {
			d = c.DNS
		}
	}
	if d == nil {
		return nil
	}
	return &hostpb.Resolver{Servers: d.Servers, Searches: d.Searches, Options: d.Options}
}

// openFiles returns the request's limit on open files, else the template's.
func openFiles(t *client.ContainerOverride, requested []client.Container) (n uint64) {
	if t != nil && t.RLimit != nil {
		n = t.RLimit.NoFile
	}
	for _, c := range requested {
		if c.RLimit != nil && c.RLimit.NoFile != 0 {
			n = c.RLimit.NoFile
		}
	}
	return n
}

// CheckSandboxID validates the form of a sandbox ID.
func CheckSandboxID(id string) error {
	if id == "" {
		return fault.New(fault.InvalidInput, "sandbox_id is missing")
	}
	return sandbox.CheckID(id)
}

// MaxSnapshotName is the length limit of a snapshot's name, in bytes.
const MaxSnapshotName = 128

// CheckSnapshotRef validates text that stands for a snapshot: its ID or its name.
func CheckSnapshotRef(ref string) error {
	if ref == "" {
		return fault.New(fault.InvalidInput, "snapshot_id is missing")
	}
	if len(ref) > MaxSnapshotName || !IsName(ref) {
		return fault.New(fault.InvalidInput, "%.64q is neither the ID nor the name of a snapshot; `paddock snapshot list` shows both", ref)
	}
	return nil
}

// CheckProgram rejects a command or environment that the kernel could not execute.
func CheckProgram(command, args []string, envs []client.KeyValue) error {
	total := 0
	if len(command) > 0 && command[0] == "" {
		return fault.New(fault.InvalidInput, "command: the program name is empty")
	}
	for list, values := range [][]string{command, args} {
		for i, arg := range values {
			total += len(arg) + 1
			if strings.ContainsRune(arg, 0) || len(arg) > maxString {
				return fault.New(fault.InvalidInput, "argument %d of command and args: must have at most %d bytes and no NUL",
					list*len(command)+i, maxString)
			}
		}
	}
	for _, e := range envs {
		total += len(e.Key) + len(e.Value) + 2
		switch {
		case e.Key == "" || strings.ContainsAny(e.Key, "=\x00") || !IsName(e.Key) || strings.ContainsRune(e.Value, 0):
			return fault.New(fault.InvalidInput, "environment variable %.128q has an invalid name or value", e.Key)
		case len(e.Key)+len(e.Value)+1 > maxString:
			return fault.New(fault.InvalidInput, "environment variable %.128q exceeds %d bytes", e.Key, maxString)
		}
	}
	if total > maxStrings {
		return fault.New(fault.InvalidInput, "command, args and environment have %d bytes; the limit is %d", total, maxStrings)
	}
	return nil
}
