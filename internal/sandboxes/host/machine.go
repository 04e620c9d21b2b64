package host

import (
	"strings"
	"time"
)

// Machine tells apart the machines that claim one host ID. It has the form DIRECTORY/BOOT, and is empty for an
// older cubelet. A copy of the data directory's files has another DIRECTORY, and a reboot or a copy of the whole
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

// Mark is installdb.Mark as a host stores and reports it. The zero Mark means that it has none.
type Mark struct {
	Installation string `json:"installation"`
	Name         string `json:"name"`
	Counter      int64  `json:"counter"`
}
