package host

import (
	"strings"
	"time"
)

// Machine tells apart the machines that claim one host ID. It has the form DIRECTORY/BOOT.
// A copy of the data directory's files has another DIRECTORY, and a reboot or a copy of the whole
// disk another BOOT. Only one cubelet at a time can have a Machine, because it locks its data directory.
type Machine string

func (m Machine) directory() string {
	directory, _, _ := strings.Cut(string(m), "/")
	return directory
}

// Duplicate is a machine whose registration was refused, because another one had the ID.
type Duplicate struct {
	Machine Machine   `json:"machine,omitempty"`
	Address string    `json:"address"`
	FirstAt time.Time `json:"first_at"`
	LastAt  time.Time `json:"last_at"`
	// Confirmed is set if both ran at the same time. Otherwise this may be the host after a reboot.
	Confirmed bool `json:"confirmed,omitempty"`
}

// Matches reports whether a registration comes from d, which may have rebooted or changed its address.
func (d Duplicate) Matches(m Machine, address string) bool {
	return m != "" && m == d.Machine || address == d.Address && m.directory() == d.Machine.directory()
}

// MarkFile, in the cubelet's directory, contains its Mark once a master has accepted the host.
const MarkFile = "installation"

// Mark ties the data of a host to a database. An empty one means that the host has none.
type Mark struct {
	Installation string `json:"installation"` // the installation's ID
	Name         string `json:"name"`         // the location's name when it got the mark
	Counter      int64  `json:"counter"`      // reveals a database that is older than the host
}
