package host

import (
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
)

// Label limits. The lengths are those of Kubernetes; MaxLabels is per host.
const (
	MaxLabels      = 64
	maxLabelPrefix = 253
	maxLabelName   = 63
)

var reservedPrefixes = []string{"kubernetes.io/", "topology.kubernetes.io/", "cube.cloud.tencentcloud.com/", "paddock.dev/"}

// ReservedLabel reports whether a key is reserved for the system, so that users cannot set it.
func ReservedLabel(key string) bool {
	return slices.ContainsFunc(reservedPrefixes, func(p string) bool { return strings.HasPrefix(key, p) })
}

// CheckLabels validates a host's labels.
func CheckLabels(labels map[string]string) error {
	if len(labels) > MaxLabels {
		return fault.New(fault.InvalidInput, "too many labels: %d, the limit is %d", len(labels), MaxLabels)
	}
	for key, value := range labels {
		if err := CheckLabel(key, value); err != nil {
			return err
		}
	}
	return nil
}

// CheckLabel validates a key and value by the rules of Kubernetes.
func CheckLabel(key, value string) error {
	prefix, name, found := strings.Cut(key, "/")
	if !found {
		prefix = ""
		name = key
	}
	switch {
	case found && (len(prefix) > maxLabelPrefix || !isDomainName(prefix)):
		return fault.New(fault.InvalidInput, "label %.80q: the prefix before / must be a lowercase domain name of at most %d characters",
			key, maxLabelPrefix)
	case name == "" || !isLabelName(name):
		return fault.New(fault.InvalidInput,
			"label %.80q: the name must be 1 to %d characters of A-Z, a-z, 0-9, '-', "+
				"'_' and '.', and start and end with a letter or digit", key, maxLabelName)
	}
	return CheckLabelValue(key, value)
}

// CheckLabelValue validates a value. The key is used only in the error.
func CheckLabelValue(key, value string) error {
	if value == "" || isLabelName(value) {
		return nil
	}
	return fault.New(fault.InvalidInput,
		"label %.80q: value %.80q must be at most %d characters of A-Z, a-z, 0-9, '-', "+
			"'_' and '.', and start and end with a letter or digit", key, value, maxLabelName)
}

// isLabelName reports whether the non-empty s is a valid label name or value.
func isLabelName(s string) bool {
	if len(s) > maxLabelName || !alnum(s[0]) || !alnum(s[len(s)-1]) {
		return false
	}
	for i := range len(s) {
		if c := s[i]; !alnum(c) && c != '-' && c != '_' && c != '.' {
			return false
		}
	}
	return true
}

// isDomainName reports whether s is a lowercase domain name.
func isDomainName(s string) bool {
	for part := range strings.SplitSeq(s, ".") {
		if part == "" || len(part) > maxLabelName || part != strings.ToLower(part) || strings.Contains(part, "_") || !isLabelName(part) {
			return false
		}
	}
	return true
}

func alnum(c byte) bool {
	return '0' <= c && c <= '9' || 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z'
}
