package host

// PausedDisk is what a paused sandbox reserves on its host.
type PausedDisk string

// The values of PausedDisk.
const (
	ReserveSaved PausedDisk = "saved" // its saved state
	ReserveFull  PausedDisk = "full"  // at least its writable layer's size
)

// Sleepers describes the disk space of a host's paused sandboxes. Without ReserveSaved, only Vacant is set.
// The package room interprets it.
type Sleepers struct {
	WakeRoom int64 `json:"wake_room,omitempty"` // bytes of the free space that only a resume may take
	Bytes    int64 `json:"bytes,omitempty"`     // what their eviction would free, with their volumes and cached templates
	Excess   int64 `json:"excess,omitempty"`    // the part of bytes that the host needs back
	Margin   int64 `json:"margin,omitempty"`    // bytes beyond the allocatable disk that resumes may take, but creates may not
	Vacant   int64 `json:"vacant,omitempty"`    // bytes that a resume could take if the host had no sandboxes
	// Stay is the reason why they cannot be evicted now, or empty. The master sets it when it receives a heartbeat.
	Stay string `json:"stay,omitempty"`
}
