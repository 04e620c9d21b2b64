package template

import (
	"time"

	"github.com/paddock-dev/paddock/internal/platform/fsm"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
)

// State is the lifecycle state of a template.
type State string

// The states of a template.
const (
	Creating       State = "creating"
	Ready          State = "ready"
	PartiallyReady State = "partially_ready"
	Failed         State = "failed"
	Deleting       State = "deleting"
	Gone           State = "gone"
)

// Event triggers a transition of a template.
type Event string

// Template events. A sweep raises OnLost if the template's job ended without reporting a result.
const (
	OnAllReady        Event = "all_ready"
	OnSomeReady       Event = "some_ready"
	OnNoneReady       Event = "none_ready"
	OnLost            Event = "lost"
	OnDeleteRequested Event = "delete_asked"
	OnRemoved         Event = "removed"
)

// Definitions is the template state machine. Deletion takes precedence over all other events.
var Definitions = fsm.Must(fsm.Spec[State, Event, fsm.None]{
	Name:    "template",
	Initial: Creating,
	States:  []State{Creating, Ready, PartiallyReady, Failed, Deleting, Gone},
	Final:   []State{Gone},
	Rules: []fsm.Rule[State, Event]{
		{On: OnAllReady, From: []State{Creating, PartiallyReady, Ready, Failed}, To: Ready},
		{On: OnSomeReady, From: []State{Creating, PartiallyReady, Ready, Failed}, To: PartiallyReady},
		{On: OnNoneReady, From: []State{Creating, PartiallyReady, Ready, Failed}, To: Failed},
		{On: OnLost, From: []State{Creating}, To: Failed, Why: "its job ended without reporting a result"},
		{On: OnDeleteRequested, From: []State{Creating, Ready, PartiallyReady, Failed, Deleting}, To: Deleting},
		{On: OnRemoved, From: []State{Deleting}, To: Gone, Why: "the row is deleted"},
	},
})

// BuildSandboxImage is the image of the templates that the sandboxes of builds start from.
const BuildSandboxImage = "build://sandbox"

// Usable reports whether sandboxes can be created from a template in state s.
func (s State) Usable() bool { return s == Ready || s == PartiallyReady }

// Definition is the database record of a template.
type Definition struct {
	ID           ID
	Tenant       string // its owner; empty for the operator's tenant
	Shared       bool   // every tenant may use it
	OnDemand     bool   // hosts fetch it at first use; as in Request
	Alias        string // unique within its tenant
	InstanceType string
	State        State
	Version      int64
	ArtifactID   ArtifactID
	JobID        JobID
	ImageRef     string
	Digest       string
	Request      []byte // the create request stored with the template, as JSON
	Error        string
	CreatedAt    time.Time
	ChangedAt    time.Time
}

// ReplicaState is the lifecycle state of a replica.
type ReplicaState string

// Replica states. A replica starts as pending, which counts as needing cleanup, so that a crash cannot
// leave untracked data on a host.
const (
	ReplicaPending  ReplicaState = "pending"
	ReplicaReady    ReplicaState = "ready"
	ReplicaFailed   ReplicaState = "failed"
	ReplicaCleaning ReplicaState = "cleaning"
	ReplicaGone     ReplicaState = "gone"
)

// ReplicaEvent triggers a transition of a replica.
type ReplicaEvent string

// The events of a replica.
const (
	OnReplicaVerified         ReplicaEvent = "held"
	OnReplicaFailed           ReplicaEvent = "failed"
	OnReplicaRetried          ReplicaEvent = "retried"
	OnReplicaCleanupRequested ReplicaEvent = "clean_asked"
	OnReplicaCleaned          ReplicaEvent = "cleaned"
)

// Replicas is the replica state machine.
var Replicas = fsm.Must(fsm.Spec[ReplicaState, ReplicaEvent, fsm.None]{
	Name:    "replica",
	Initial: ReplicaPending,
	States:  []ReplicaState{ReplicaPending, ReplicaReady, ReplicaFailed, ReplicaCleaning, ReplicaGone},
	Final:   []ReplicaState{ReplicaGone},
	Rules: []fsm.Rule[ReplicaState, ReplicaEvent]{
		{On: OnReplicaVerified, From: []ReplicaState{ReplicaPending, ReplicaReady}, To: ReplicaReady, Why: "the host verified the artifact"},
		{On: OnReplicaFailed, From: []ReplicaState{ReplicaPending, ReplicaReady, ReplicaFailed}, To: ReplicaFailed},
		{On: OnReplicaRetried, From: []ReplicaState{ReplicaFailed, ReplicaPending}, To: ReplicaPending},
		{On: OnReplicaCleanupRequested, From: []ReplicaState{ReplicaPending, ReplicaReady, ReplicaFailed, ReplicaCleaning}, To: ReplicaCleaning},
		{On: OnReplicaCleaned, From: []ReplicaState{ReplicaCleaning}, To: ReplicaGone, Why: "the row is deleted"},
	},
})

// Replica is a template prepared on one host.
type Replica struct {
	TemplateID ID
	HostID     host.ID
	State      ReplicaState
	Version    int64
	ArtifactID ArtifactID
	JobID      JobID
	Phase      Phase // the current phase if pending, or the phase that failed
	Error      string
	CreatedAt  time.Time
	ChangedAt  time.Time
}

// Spec holds the properties of a template that affect its sandboxes. Requests with equal Specs describe the
// same template.
type Spec struct {
	ImageDigest       string
	GuestSHA256       string
	CASHA256          string
	WritableLayerSize string
	ExposedPorts      string // sorted, joined by ':'
	InstanceType      string
	NetworkType       string
	Overrides         string // container overrides as canonical JSON
}

// SpecFingerprint returns the hex SHA-256 of s.
func SpecFingerprint(s Spec) string {
	return fingerprint("spec", s.ImageDigest, s.GuestSHA256, s.CASHA256, s.WritableLayerSize, s.ExposedPorts, s.InstanceType, s.NetworkType, s.Overrides)
}
