package sandbox

import (
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
)

// defaultCapabilities resemble those of root in common container runtimes: enough for package managers and
// servers, with no control over the host kernel. CAP_NET_RAW allows forged packets, so it must be requested
// explicitly.
var defaultCapabilities = []string{
	"CAP_AUDIT_WRITE", "CAP_CHOWN", "CAP_DAC_OVERRIDE", "CAP_FOWNER", "CAP_FSETID", "CAP_KILL", "CAP_MKNOD", "CAP_NET_BIND_SERVICE",
	"CAP_SETFCAP", "CAP_SETGID", "CAP_SETPCAP", "CAP_SETUID", "CAP_SYS_CHROOT", "CAP_SYS_PTRACE",
}

// allCapabilities lists the Linux capabilities in numeric order. See capabilities(7).
var allCapabilities = []string{
	"CAP_CHOWN", "CAP_DAC_OVERRIDE", "CAP_DAC_READ_SEARCH", "CAP_FOWNER", "CAP_FSETID",
	"CAP_KILL", "CAP_SETGID", "CAP_SETUID", "CAP_SETPCAP", "CAP_LINUX_IMMUTABLE",
	"CAP_NET_BIND_SERVICE", "CAP_NET_BROADCAST", "CAP_NET_ADMIN", "CAP_NET_RAW", "CAP_IPC_LOCK",
	"CAP_IPC_OWNER", "CAP_SYS_MODULE", "CAP_SYS_RAWIO", "CAP_SYS_CHROOT", "CAP_SYS_PTRACE",
	"CAP_SYS_PACCT", "CAP_SYS_ADMIN", "CAP_SYS_BOOT", "CAP_SYS_NICE", "CAP_SYS_RESOURCE",
	"CAP_SYS_TIME", "CAP_SYS_TTY_CONFIG", "CAP_MKNOD", "CAP_LEASE", "CAP_AUDIT_WRITE",
	"CAP_AUDIT_CONTROL", "CAP_SETFCAP", "CAP_MAC_OVERRIDE", "CAP_MAC_ADMIN", "CAP_SYSLOG",
	"CAP_WAKE_ALARM", "CAP_BLOCK_SUSPEND", "CAP_AUDIT_READ", "CAP_PERFMON", "CAP_BPF",
	"CAP_CHECKPOINT_RESTORE",
}

// DefaultCapabilities returns a sandbox's default capabilities, sorted.
func DefaultCapabilities() []string { return slices.Clone(defaultCapabilities) }

// CapabilityNumber returns the kernel's number for a canonical capability name.
func CapabilityNumber(name string) (n int, ok bool) {
	n = slices.Index(allCapabilities, name)
	return n, n >= 0
}

// Capability returns the canonical name of a capability: CAP_NET_ADMIN for NET_ADMIN or cap_net_admin. It
// returns fault.InvalidInput for an unknown name.
func Capability(name string) (string, error) {
	n := strings.ToUpper(name)
	if !strings.HasPrefix(n, "CAP_") {
		n = "CAP_" + n
	}
	if !slices.Contains(allCapabilities, n) {
		return "", fault.New(fault.InvalidInput, "unknown capability %.64q", name)
	}
	return n, nil
}

// Capabilities applies drop and then add to the defaults, and returns the sorted result. ALL is valid only
// in drop.
func Capabilities(add, drop []string) ([]string, error) {
	list := DefaultCapabilities()
	for _, d := range drop {
		if strings.EqualFold(d, "ALL") {
			list = nil
			continue
		}
		name, err := Capability(d)
		if err != nil {
			return nil, err
		}
		list = slices.DeleteFunc(list, func(have string) bool { return have == name })
	}
	for _, a := range add {
		name, err := Capability(a)
		if err != nil {
			return nil, err
		}
		if !slices.Contains(list, name) {
			list = append(list, name)
		}
	}
	slices.Sort(list)
	return list, nil
}

// ExtraCapabilities returns the members of list that are not among the defaults.
func ExtraCapabilities(list []string) (extra []string) {
	for _, name := range list {
		if !slices.Contains(defaultCapabilities, name) {
			extra = append(extra, name)
		}
	}
	return extra
}

// HasCapabilities reports whether allowed contains all of needed.
func HasCapabilities(allowed, needed []string) bool {
	return !slices.ContainsFunc(needed, func(name string) bool { return !slices.Contains(allowed, name) })
}

// CapabilitiesDenied returns fault.CapabilityDenied, with the setting that allows needed under runsc or
// microvm alone. The message begins with who, such as "no host allows".
func CapabilitiesDenied(driver, who string, needed []string) error {
	list := strings.Join(needed, ", ")
	// The advice is in the message, because E2B's SDKs and a build's log show only that.
	return fault.New(fault.CapabilityDenied, "%s %s; the operator can set `cubelet.%s_capabilities_allowed: [%s]` "+
		"(or PADDOCK_%s_CAPABILITIES_ALLOWED=%s) and restart the cubelet or `paddock up`",
		who, list, driver, list, strings.ToUpper(driver), strings.Join(needed, ","))
}
