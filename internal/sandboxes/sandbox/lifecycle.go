package sandbox

import (
	"time"

	"github.com/paddock-dev/paddock/internal/platform/fsm"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

// Generation is a sandbox's fencing token. The transaction that requests a pause, resume or rollback
// increments it. A host rejects any generation below the highest it has seen, so a delayed command has no
// effect.
type Generation int64

// OnTimeout is the action taken when a sandbox's idle timeout expires.
type OnTimeout string

// The timeout actions.
const (
	Kill  OnTimeout = "kill"
	Pause OnTimeout = "pause"
)

// Lifecycle contains the settings and state that can change after a sandbox is created.
type Lifecycle struct {
	Generation Generation
	// Timeout is the idle timeout; zero means none. Each use postpones
	// Sandbox.ExpiresAt.
	Timeout    time.Duration
	OnTimeout  OnTimeout
	AutoResume bool // incoming traffic resumes the sandbox

	Driver     string     // the runtime; empty until the host reports it
	Snapshot   SnapshotID // the snapshot it was created from, if any
	WithMemory bool       // the saved state includes memory
	SavedBytes int64      // size of the saved state on the host while paused

	// Network is the egress and ingress policy, as API JSON. Revision counts its changes.
	Network  []byte
	Revision int64

	AccessToken  string // required by the guest, unless empty
	TrafficToken string // required by the proxy, unless empty

	Pending Transition
}

// Transition contains the parameters of a pending pause, resume or rollback, and the marks from which Sandbox.Phase
// is derived. Only this package reads or writes the marks.
type Transition struct {
	Cause    Cause `json:"cause,omitempty"`     // of the latest transition; see Why
	PausedBy Cause `json:"paused_by,omitempty"` // lasts until the sandbox runs again
	Loss     Loss  `json:"loss,omitempty"`
	WantedUS int64 `json:"wanted_us,omitempty"` // see Sandbox.Wanted

	Memory    bool       `json:"memory,omitempty"`     // fail the pause if memory cannot be saved
	Snapshot  SnapshotID `json:"snapshot,omitempty"`   // the snapshot to roll back to
	FilesOnly bool       `json:"files_only,omitempty"` // resume from the files, without the saved memory
	Failures  int        `json:"tries,omitempty"`      // consecutive failed pauses on timeout
	RetryUS   int64      `json:"retry_us,omitempty"`   // the expiry set by the last failure, in Unix microseconds

	Move Move `json:"move,omitzero"`

	Evicted bool `json:"evicted,omitempty"` // see Sandbox.Evicted

	Idle    bool  `json:"idle,omitempty"`     // see Sandbox.Idle
	UsageUS int64 `json:"usage_us,omitempty"` // end of the usage interval that the last idle pause closed
}

// Move marks a sandbox that a drain has paused and must resume. It lasts until the sandbox runs again.
// An idle sandbox has it only during its move, and stays idle.
type Move struct {
	From      string        `json:"from"`                // ID of the drained host
	Remaining time.Duration `json:"remaining,omitempty"` // of the sandbox's timeout at the pause
}

// TimedOut returns the transition for the pause that became due at expiry. Earlier failures count only if
// no activity has moved the expiry since.
func (t Transition) TimedOut(expiry time.Time) Transition {
	if expiry.UnixMicro() != t.RetryUS {
		return Transition{}
	}
	return Transition{Failures: t.Failures}
}

// SnapshotID identifies a snapshot. The master generates it from SnapshotPrefix and 24 hex digits.
type SnapshotID string

// SnapshotPrefix starts every snapshot ID, and no template ID or alias.
const SnapshotPrefix = "snap-"

// SnapshotState is a state of SnapshotMachine.
type SnapshotState string

// The states of a snapshot.
const (
	SnapCreating SnapshotState = "creating"
	SnapReady    SnapshotState = "ready"
	SnapFailed   SnapshotState = "failed"
	SnapDeleting SnapshotState = "deleting"
	SnapGone     SnapshotState = "gone"
)

// SnapshotEvent is an event of SnapshotMachine.
type SnapshotEvent string

// The events of a snapshot.
const (
	OnSnapSaved           SnapshotEvent = "kept"
	OnSnapFailed          SnapshotEvent = "failed"
	OnSnapDeleteRequested SnapshotEvent = "delete_asked"
	OnSnapRemoved         SnapshotEvent = "removed"
)

// SnapshotMachine is the snapshot state machine: the table of legal state transitions. A failed
// snapshot is deleted like any other, which removes whatever its host has stored of it.
var SnapshotMachine = fsm.Must(fsm.Spec[SnapshotState, SnapshotEvent, fsm.None]{
	Name:    "snapshot",
	Initial: SnapCreating,
	States:  []SnapshotState{SnapCreating, SnapReady, SnapFailed, SnapDeleting, SnapGone},
	Final:   []SnapshotState{SnapGone},
	Rules: []fsm.Rule[SnapshotState, SnapshotEvent]{
		{On: OnSnapSaved, From: []SnapshotState{SnapCreating}, To: SnapReady},
		{
			On: OnSnapFailed, From: []SnapshotState{SnapCreating, SnapReady},
			To: SnapFailed, Why: "the host failed to create the snapshot or lost it",
		},
		{On: OnSnapDeleteRequested, From: []SnapshotState{SnapCreating, SnapReady, SnapFailed, SnapDeleting}, To: SnapDeleting},
		{On: OnSnapRemoved, From: []SnapshotState{SnapDeleting}, To: SnapGone},
	},
})

// Snapshot is the record of a point-in-time copy of a sandbox, stored on one host.
type Snapshot struct {
	ID         SnapshotID
	Tenant     string // the source sandbox's tenant
	Name       string // chosen by the user; need not be unique
	SandboxID  ID     // the source sandbox, which may no longer exist
	TemplateID template.ID
	ArtifactID template.ArtifactID
	HostID     host.ID
	State      SnapshotState
	Version    int64
	Driver     string
	WithMemory bool
	Bytes      int64
	Request    []byte // the source's expanded request as JSON; the base for sandboxes created from the snapshot
	Error      string
	ExpiresAt  time.Time // time of automatic deletion; zero: never
	CreatedAt  time.Time
	ChangedAt  time.Time
}
