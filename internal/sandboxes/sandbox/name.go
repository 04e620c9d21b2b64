package sandbox

import (
	"fmt"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/lazyregexp"
)

// MinIDEnd is the least number of digits from the end of an ID that may stand for it.
const MinIDEnd = 8

var (
	// A name is a DNS label in lower case, because ssh converts host names to that.
	namePattern  = lazyregexp.New(`^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$`)
	idEndPattern = lazyregexp.New(`^[0-9a-f]{8,24}$`)

	snapshotIDPattern = lazyregexp.New(`^` + SnapshotPrefix + `[0-9a-f]{24}$`)
)

// IsSnapshotID reports whether text has the form of a snapshot's ID.
func IsSnapshotID(text string) bool { return snapshotIDPattern.MatchString(text) }

// IsIDEnd reports whether text has the form of the end of a sandbox's ID.
func IsIDEnd(text string) bool { return idEndPattern.MatchString(text) }

// CheckName validates a sandbox's name. No name can be mistaken for the ID of a sandbox or snapshot.
func CheckName(name string) error {
	var rule string
	switch {
	case !namePattern.MatchString(name):
		rule = "must be 1 to 63 lowercase letters, digits and hyphens, with no hyphen at either end"
	case IsIDEnd(strings.TrimPrefix(name, IDPrefix)):
		rule = "must not look like an ID, or like the end of one: 8 to 24 hexadecimal digits"
	case strings.HasPrefix(name, SnapshotPrefix):
		rule = "must not start with " + SnapshotPrefix + ", as the IDs of snapshots do"
	default:
		return nil
	}
	return &fault.Error{
		Code: fault.InvalidInput, Message: "sandbox name " + quote(name) + ": " + rule,
		Remedy: "choose another name, such as dev or job-42",
	}
}

// CheckReference validates text that stands for a sandbox: its ID, the end of its ID, or its name.
func CheckReference(text string) error {
	if CheckID(text) == nil || IsIDEnd(text) || CheckName(text) == nil {
		return nil
	}
	return &fault.Error{
		Code: fault.InvalidInput, Message: "sandbox " + quote(text) + ": must be a name, an ID, or at least the last 8 digits of an ID",
		Remedy: "`paddock sandbox list` shows the sandboxes",
	}
}

func quote(text string) string { return fmt.Sprintf("%.80q", text) }
