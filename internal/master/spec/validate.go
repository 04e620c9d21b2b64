// Package spec validates and merges what requests specify for a sandbox or template,
// and defines how those requests are stored. It does no I/O.
package spec

import (
	"cmp"
	"net/netip"
	"path"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/paddock-dev/paddock/internal/cubeapi"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/hostpb"
	"github.com/paddock-dev/paddock/internal/sandbox"
)

const (
	MaxRequestIDLength = 190
	MaxTypeLength      = 64 // of instance_type and network_type
)

// What the kernel takes of a program's arguments and environment: of one string,
// and, well below its limit, of all.
const (
	maxString  = 128<<10 - 1
	maxStrings = 1 << 20
)

const (
	NetworkType        = "tap"
	backend            = "xfs" // hosts keep writes in a file of their own; the name is what tools call that
	maxDNS             = 3     // servers that a resolver asks
	maxSearches        = 6
	maxOptions         = 16
	MaxAnnotations     = 64
	MaxAnnotationBytes = 4096 // bytes of one
	maxOpenFiles       = 1 << 20
	minOpenFiles       = 64
)

// CheckRequestID refuses an id that cannot be shown or stored as it is.
func CheckRequestID(id string) error {
	if len(id) > MaxRequestIDLength {
		return fault.New(fault.InvalidInput, "requestID has %d characters, at most %d", len(id), MaxRequestIDLength)
	}
	if i := strings.IndexFunc(id, unicode.IsControl); i >= 0 || !IsText(id) {
		return fault.New(fault.InvalidInput, "requestID %q: must be text without control characters", id)
	}
	return nil
}

// IsText reports whether s is valid UTF-8 without NUL.
func IsText(s string) bool { return utf8.ValidString(s) && !strings.ContainsRune(s, 0) }

// IsName is isText without what moves a terminal's cursor.
func IsName(s string) bool { return utf8.ValidString(s) && !strings.ContainsFunc(s, unicode.IsControl) }

// CheckBuildFields refuses what a build request asks for and no sandbox would have.
// What older tools call otherwise is given its name, so that one request is
// stored in one way.
func CheckBuildFields(r *cubeapi.FromImageRequest) error {
	name, err := MergeAlias("alias", r.Alias, "display_name", r.DisplayName)
	if err != nil {
		return err
	}
	r.Alias, r.DisplayName, r.Wait = name, "", false
	switch {
	case r.TemplateID != "":
		return fault.New(fault.Unsupported, "template_id %.64q: the id of a template is given by the server; alias is a name of your own", r.TemplateID)
	case r.NetworkType != NetworkType:
		return fault.New(fault.Unsupported, "network_type %.64q: %s is the only one", r.NetworkType, NetworkType)
	case r.Backend != "" && r.Backend != backend:
		return fault.New(fault.Unsupported, "backend %.64q: %s is the only one; what a sandbox writes is kept on its host", r.Backend, backend)
	case r.EnableIvshmem != nil && *r.EnableIvshmem:
		return fault.New(fault.Unsupported, "enable_ivshmem: sandboxes share no memory with their host")
	}
	r.Backend, r.EnableIvshmem = "", nil
	if r.Network, r.OldNetwork, err = NormalizeNetwork(r.Network, r.OldNetwork); err != nil {
		return err
	}
	return checkOverrides(r.Overrides)
}

// MergeAlias returns what two names of one field say, which must not differ.
func MergeAlias(name, value, older, old string) (string, error) {
	if value != "" && old != "" && value != old {
		return "", fault.New(fault.InvalidInput, "%s %.64q and %s %.64q: they are two names of one field", name, value, older, old)
	}
	return cmp.Or(value, old), nil
}

func checkOverrides(o *cubeapi.ContainerOverride) error {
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
func CheckLimits(d *cubeapi.DNSConfig, l *cubeapi.RLimit, q *cubeapi.Quantity) error {
	if l != nil && l.NoFile != 0 && (l.NoFile < minOpenFiles || l.NoFile > maxOpenFiles) {
		return fault.New(fault.InvalidInput, "r_limit.no_file %d: must be %d to %d", l.NoFile, minOpenFiles, maxOpenFiles)
	}
	if q != nil && q.Limit != nil {
		if lim := *q.Limit; lim.CPU != "" && lim.CPU != q.CPU || lim.Mem != "" && lim.Mem != q.Mem {
			return fault.New(fault.Unsupported, "resources.limit: a sandbox is limited to its cpu and mem; say the same, or leave it out")
		}
	}
	return checkDNS(d)
}

func checkDNS(d *cubeapi.DNSConfig) error {
	if d == nil {
		return nil
	}
	if len(d.Servers) > maxDNS || len(d.Searches) > maxSearches || len(d.Options) > maxOptions {
		return fault.New(fault.InvalidInput, "dns_config: at most %d servers, %d searches, %d options", maxDNS, maxSearches, maxOptions)
	}
	for _, s := range d.Servers {
		if a, err := netip.ParseAddr(s); err != nil || !a.Is4() {
			return fault.New(fault.InvalidInput, "dns_config: server %.64q must be an address of IPv4", s)
		}
	}
	for _, s := range slices.Concat(d.Searches, d.Options) {
		if s == "" || len(s) > 253 || strings.ContainsFunc(s, func(r rune) bool { return r <= ' ' || r > '~' || r == '#' || r == ';' }) {
			return fault.New(fault.InvalidInput, "dns_config: %.64q is no search domain or option", s)
		}
	}
	return nil
}

// Resolver is what a sandbox's resolver is told: as the request says, else its
// template.
func Resolver(t *cubeapi.ContainerOverride, asked []cubeapi.Container) *hostpb.Resolver {
	var d *cubeapi.DNSConfig
	if t != nil {
		d = t.DNS
	}
	for _, c := range asked {
		if c.DNS != nil {
			d = c.DNS
		}
	}
	if d == nil {
		return nil
	}
	return &hostpb.Resolver{Servers: d.Servers, Searches: d.Searches, Options: d.Options}
}

// OpenFiles is resolver for the limit of open files.
func OpenFiles(t *cubeapi.ContainerOverride, asked []cubeapi.Container) (n uint64) {
	if t != nil && t.RLimit != nil {
		n = t.RLimit.NoFile
	}
	for _, c := range asked {
		if c.RLimit != nil && c.RLimit.NoFile != 0 {
			n = c.RLimit.NoFile
		}
	}
	return n
}

// CheckSandboxID refuses what can be no sandbox's id.
func CheckSandboxID(id string) error {
	if id == "" {
		return fault.New(fault.InvalidInput, "sandbox_id is missing")
	}
	return sandbox.CheckID(id)
}

var snapshotForm = regexp.MustCompile(`^` + sandbox.SnapshotPrefix + `[0-9a-f]{24}$`)

// CheckSnapshotID refuses what can be no snapshot's id.
func CheckSnapshotID(id string) error {
	if id == "" {
		return fault.New(fault.InvalidInput, "snapshot_id is missing")
	}
	if !snapshotForm.MatchString(id) {
		return fault.New(fault.InvalidInput, "%.64q is no snapshot's id", id)
	}
	return nil
}

// CheckProgram refuses a command and variables that no kernel can start.
func CheckProgram(command, args []string, envs []cubeapi.KeyValue) error {
	total := 0
	if len(command) > 0 && command[0] == "" {
		return fault.New(fault.InvalidInput, "command: its first word, the program, is empty")
	}
	for list, words := range [][]string{command, args} {
		for i, word := range words {
			total += len(word) + 1
			if strings.ContainsRune(word, 0) || len(word) > maxString {
				return fault.New(fault.InvalidInput, "word %d of command and args: at most %d bytes, none of them zero", list*len(command)+i, maxString)
			}
		}
	}
	for _, e := range envs {
		total += len(e.Key) + len(e.Value) + 2
		switch {
		case e.Key == "" || strings.ContainsAny(e.Key, "=\x00") || !IsName(e.Key) || strings.ContainsRune(e.Value, 0):
			return fault.New(fault.InvalidInput, "environment variable %.128q", e.Key)
		case len(e.Key)+len(e.Value)+1 > maxString:
			return fault.New(fault.InvalidInput, "environment variable %.128q: over %d bytes", e.Key, maxString)
		}
	}
	if total > maxStrings {
		return fault.New(fault.InvalidInput, "command, args and environment have %d bytes, at most %d", total, maxStrings)
	}
	return nil
}
