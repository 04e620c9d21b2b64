package netpolicy

import (
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/lazyregexp"
)

// taskName matches the name of a task, which becomes a file name in a recording.
var taskName = lazyregexp.New(`^[A-Za-z0-9][A-Za-z0-9._-]{0,127}$`)

// Downloads makes a sandbox record its downloads, or replay them. It allows no traffic: the rest of the policy decides
// which names the sandbox may ask for, and the recording only changes where the responses come from.
//
// Both modes confine the sandbox alike, so a run that succeeds while it records needs nothing that a replay lacks.
// Without the recording it reaches only live domains, and the networks that the policy lists.
type Downloads struct {
	Task string   `json:"task"`           // selects the index
	Live []Domain `json:"live,omitempty"` // are reached as usual, as are the domains of injection rules
}

// ParseDownloads validates the name of a task and its live domains.
func ParseDownloads(task string, live []string) (*Downloads, error) {
	if !taskName.MatchString(task) {
		return nil, fault.New(fault.InvalidInput,
			"task %.140q of a recording: must be 1 to 128 letters, digits, dots, underscores and hyphens, and start with a letter or a digit", task)
	}
	if len(live) > maxEgressEntries {
		return nil, fault.New(fault.InvalidInput, "a recording has %d live domains; the limit is %d", len(live), maxEgressEntries)
	}
	d := &Downloads{Task: task}
	for i, s := range live {
		name, ok := ParseDomain(s)
		if !ok { // The entry may be a URL with a password, so it is not quoted.
			return nil, fault.New(fault.InvalidInput, "live domain %d of a recording: must be a domain such as example.com or *.example.com", i+1)
		}
		d.Live = append(d.Live, name)
	}
	return d, nil
}

// Freezes reports whether requests for a name are recorded or replayed.
func (p Policy) Freezes(name Domain) bool {
	return p.Downloads != nil && name != "" && !name.In(p.Downloads.Live) && !p.Inject.Covers(name)
}
