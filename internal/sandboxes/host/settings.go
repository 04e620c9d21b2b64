package host

import "time"

// Settings is the desired state that operators set for a host, apart from its cordon.
// No registration or heartbeat changes it.
type Settings struct {
	// Labels override the host's own.
	Labels map[string]string `json:"labels,omitempty"`
	Quota  Quota             `json:"quota,omitzero"`
	Drain  Drain             `json:"drain,omitzero"`
	Moves  MoveReport        `json:"moves,omitzero"`
	// Quarantined counts the sandboxes, snapshots and volumes that await an operator's decision.
	Quarantined int `json:"quarantined,omitempty"`
	// Duplicates are the machines that were refused this ID, the latest last.
	Duplicates []Duplicate `json:"duplicates,omitempty"`
	// Version counts the changes of these settings and of the cordon.
	Version int64 `json:"-"`
}

// Quota overrides the resources that a host offers to sandboxes. A nil field keeps
// the host's own value.
type Quota struct {
	Revision    int64  `json:"revision"`                        // increases with each change; 0 if no quota was ever set
	MilliCPU    *int64 `json:"milli_cpu,omitempty"`             // CPU in thousandths of a core
	MemBytes    *int64 `json:"mem_bytes,omitempty"`             // memory in bytes
	DiskBytes   *int64 `json:"disk_bytes,omitempty"`            // disk space in bytes
	Slots       *int64 `json:"slots,omitempty"`                 // number of sandboxes
	CreateLimit *int64 `json:"create_concurrent_num,omitempty"` // maximum concurrent creates; 0 means no limit
}

// Apply applies q to a host's own resources and create limit. Negative overrides count as 0.
func (q Quota) Apply(own Resources, limit int64) (Resources, int64) {
	for _, f := range []struct{ to, by *int64 }{
		{&own.MilliCPU, q.MilliCPU},
		{&own.MemBytes, q.MemBytes},
		{&own.DiskBytes, q.DiskBytes},
		{&own.Slots, q.Slots},
		{&limit, q.CreateLimit},
	} {
		if f.by != nil {
			*f.to = max(0, *f.by)
		}
	}
	return own, limit
}

// Drain is a request to empty a host.
type Drain struct {
	RequestedAt time.Time `json:"asked_at,omitzero"` // zero: not requested
	Deadline    time.Time `json:"deadline,omitzero"` // zero: none
	// Force deletes the sandboxes that remain at the deadline.
	Force bool `json:"force,omitempty"`
	// Move moves the host's sandboxes, snapshots and volumes to other hosts.
	Move bool `json:"move,omitempty"`
	// Cause is empty for an operator's drain.
	Cause DrainCause `json:"cause,omitempty"`
	// WasCordoned is set if an operator had cordoned the host before the master began this drain.
	WasCordoned bool `json:"was_cordoned,omitempty"`
}

// DrainCause is why the master started a drain by itself.
type DrainCause string

// The causes of a drain.
const (
	DrainIdle         DrainCause = "idle"          // the master cancels it if the host is needed again
	DrainNodeDeleted  DrainCause = "node_deleted"  // Kubernetes waits to delete the host's node
	DrainNodeCordoned DrainCause = "node_cordoned" // the master cancels it if the node is uncordoned
)

// MoveReport contains the outcome so far of a drain that moves. Its maps give reasons by ID.
type MoveReport struct {
	Total      int               `json:"total,omitempty"` // items at the start
	Blocked    map[string]string `json:"blocked,omitempty"`
	Unlisted   int               `json:"unlisted,omitempty"` // blocked items beyond the size limit of Blocked
	NotResumed map[string]string `json:"not_resumed,omitempty"`
}

// Requested reports whether a drain was requested.
func (d Drain) Requested() bool { return !d.RequestedAt.IsZero() }

// Due reports whether the remaining sandboxes must be deleted.
func (d Drain) Due(now time.Time) bool { return d.Requested() && d.Force && !now.Before(d.Deadline) }

// DrainState is the progress of a drain.
type DrainState string

// The states of a drain.
const (
	NoDrain  DrainState = ""
	Draining DrainState = "draining" // waiting for sandboxes to end
	Ending   DrainState = "ending"   // deleting the remaining sandboxes
	Overdue  DrainState = "overdue"  // past the deadline, with something left that the drain does not delete
	Drained  DrainState = "drained"
)

// State returns the state of d at now, given the number of sandboxes left.
func (d Drain) State(now time.Time, left int) DrainState {
	switch {
	case !d.Requested():
		return NoDrain
	case left == 0:
		return Drained
	case d.Due(now):
		return Ending
	case !d.Force && !d.Deadline.IsZero() && !now.Before(d.Deadline):
		return Overdue
	}
	return Draining
}
