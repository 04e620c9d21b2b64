package journal

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/egress"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/hostpolicy"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/network"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/volume"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

// Entry is everything that the host owns for one sandbox. It is stored as one flat JSON object.
type Entry struct {
	Spec
	Status
}

// Spec is the part of an Entry that the create request fixes for the sandbox's lifetime. Only Resources can grow.
type Spec struct {
	ID         string            `json:"id"`
	TemplateID string            `json:"template_id"`
	ArtifactID string            `json:"artifact_id"`
	Driver     string            `json:"driver"`
	Resources  host.Resources    `json:"resources"`
	Writable   int64             `json:"writable_bytes"`
	Envs       map[string]string `json:"envs,omitempty"`
	Command    []string          `json:"command,omitempty"`
	WorkingDir string            `json:"working_dir,omitempty"`
	User       string            `json:"user,omitempty"`
	Hostname   string            `json:"hostname"`
	Metadata   map[string]string `json:"metadata,omitempty"`
	Probe      *sandbox.Probe    `json:"probe,omitempty"`
	CreatedAt  time.Time         `json:"created_at"`
	OpenFiles  uint64            `json:"open_files,omitempty"` // 0: the runtime's default
	Shm        int64             `json:"shm_bytes,omitempty"`  // 0: runtime.DefaultShmBytes
	Snapshot   string            `json:"snapshot,omitempty"`   // source snapshot, if any

	IdlePause time.Duration `json:"idle_pause,omitempty"` // 0: never
	Throwaway bool          `json:"throwaway,omitempty"`  // a crash ends it

	PreferredUser string `json:"preferred_user,omitempty"` // replaces User, except for Command, if the image has it

	Resolver   *hostpolicy.Resolver   `json:"resolver,omitempty"`
	Privileges *hostpolicy.Privileges `json:"privileges,omitempty"` // nil: the defaults
	HostMounts []hostpolicy.HostMount `json:"host_mounts,omitempty"`
	Volumes    []volume.Mount         `json:"volumes,omitempty"`

	ReadOnlyVolumes []volume.ReadOnly `json:"read_only_volumes,omitempty"`
	// Downloads is set if one of the volumes is a recording, which has no target.
	Downloads *netpolicy.Downloads `json:"downloads,omitempty"`

	// HostGuest gives a start from files the host's guest in place of the template's. The master
	// sets it again for each generation.
	HostGuest bool `json:"host_guest,omitempty"`

	// Standby marks a runtime of the warm pool that runs no program and waits for a memory image.
	Standby bool `json:"standby,omitempty"`

	Tenant string           `json:"tenant,omitempty"`
	Terms  *CheckpointTerms `json:"-"` // nil unless the template declares them; only the create needs them
	// PreloadKey selects a checkpoint that has preloaded files and no running program.
	PreloadKey string `json:"preload_key,omitempty"`

	// Secrets stay in memory. After a restart, the master sends them again.
	Secrets *egress.Secrets `json:"-"`

	// Record is opaque data from which a master can recover the sandbox's row.
	Record []byte `json:"record,omitempty"`
}

// CheckpointTerms describes a start command that needs no network, and that renews its secrets in a
// restored sandbox before the probe passes there.
type CheckpointTerms struct {
	LateEnvs []string // names of the variables that it does not need at its start
}

// Status is the part of an Entry that changes.
type Status struct {
	Box     string          `json:"box,omitempty"`     // see Entry.BoxID
	Runtime string          `json:"runtime,omitempty"` // see Entry.RuntimeID
	Network network.Network `json:"network"`
	// Protected is set if the files of this generation outlast a crash: see runtime.Driver.Protect.
	Protected bool `json:"protected,omitempty"`
	// Released is set once Network is destroyed. Another sandbox may then have its address.
	Released bool `json:"released,omitempty"`

	Egress          *network.Policy `json:"egress,omitempty"`           // nil: deny all
	Ports           []int32         `json:"ports,omitempty"`            // exposed ports; empty: all
	NetworkRevision int64           `json:"network_revision,omitempty"` // version of Egress and Ports

	// AccessToken is the token that the guest requires, if any. A restarted cubelet needs it too.
	AccessToken string `json:"access_token,omitempty"`

	// Guest is the SHA-256 of the guest that the host has put into the sandbox's root, if any.
	Guest string `json:"guest_sha256,omitempty"`

	// Cards are the UUIDs of the GPUs of its latest generation on this host, and GPU is their model and driver.
	Cards []string `json:"cards,omitempty"`
	GPU   string   `json:"gpu,omitempty"`

	// Kernel is journaled once the sandbox is ready, which confirms its create.
	Kernel runtime.Process          `json:"kernel,omitzero"`
	Steps  map[string]time.Duration `json:"steps_ns,omitempty"`

	// EndedAt and Reason are set when the sandbox has exited and only its entry remains. A paused sandbox has a
	// Reason if it has lost work.
	EndedAt time.Time `json:"ended_at,omitzero"`
	Reason  string    `json:"reason,omitempty"`

	// Generation is the highest generation that the host has accepted for the sandbox.
	Generation int64 `json:"generation,omitempty"`
	Phase      Phase `json:"phase,omitempty"`
	// Saved is set from when the saved state is complete until the sandbox runs again.
	Saved *savedstate.State `json:"kept,omitempty"`
	// Installed names the durable copy from which the sandbox came to this host, if any.
	Installed string `json:"installed,omitempty"`
	// Failed is the error of the last transition, if it failed.
	Failed *Failure `json:"failed,omitempty"`
}

// NeedsCA reports whether the egress proxy decrypts some of the sandbox's traffic, for injection rules or for a recording.
func (e Entry) NeedsCA() bool {
	return e.Downloads != nil || e.Egress != nil && len(e.Egress.Inject) > 0
}

// Policy returns the current egress policy with the sandbox's use of a recording, or nil if it denies all egress.
func (e Entry) Policy() *network.Policy {
	if e.Egress == nil {
		return nil
	}
	policy := *e.Egress
	policy.Downloads = e.Downloads
	return &policy
}

// BoxID returns the name of the sandbox's directory. A claimed warm
// sandbox keeps the name that it was started with, so only the entry maps it to the sandbox ID.
func (e Entry) BoxID() string { return cmp.Or(e.Box, e.ID) }

// RuntimeID returns the name of the sandbox's runtime container, cgroup and mounts. It is that of the
// box, unless this generation has resumed in a standby.
func (e Entry) RuntimeID() string { return cmp.Or(e.Runtime, e.BoxID()) }

// GenerationID identifies one generation of one sandbox to its guest.
func (e Entry) GenerationID() string { return fmt.Sprintf("%s.%d", e.ID, e.Generation) }

// Portable returns e as a paused sandbox that holds nothing of a particular host.
func (e Entry) Portable() Entry {
	e.Box, e.Network, e.Released, e.Kernel, e.Steps = "", network.Network{}, true, runtime.Process{}, nil
	e.Phase, e.Failed, e.Installed, e.HostGuest, e.Guest, e.Runtime = Paused, nil, "", false, "", ""
	e.Cards, e.GPU, e.Protected = nil, "", false
	e.Throwaway = false // A host of 0.6.0 would refuse the field.
	return e
}

// LayerLimit bounds the archive of a sandbox's file changes, in bytes. Each file adds a header,
// and under gVisor only the sandbox's memory limits the number of files.
func (s Spec) LayerLimit() int64 { return 2*s.Writable + 4*s.Resources.MemBytes }

// DriverOrDefault returns the driver of a stored entry or snapshot. Records that predate the field
// have none and were all written for runsc.
func DriverOrDefault(name string) string { return cmp.Or(name, host.DriverRunsc) }

// Phase records a transition in progress, or that the sandbox is paused. It is empty otherwise.
type Phase string

const (
	Pausing     Phase = "pausing"
	Paused      Phase = "paused"
	Resuming    Phase = "resuming"
	RollingBack Phase = "rolling_back"
)

// Failure is the error of a transition, stored for a caller that missed the response and retries.
type Failure struct {
	Generation int64        `json:"generation"`
	Detail     fault.Detail `json:"detail"`
	HTTP       int          `json:"http"`
	Damaged    bool         `json:"damaged,omitempty"` // its cause is fault.MemoryImageDamaged
}

// NewFailure returns the stored form of the error of a transition.
func NewFailure(generation int64, err error) *Failure {
	return &Failure{Generation: generation, Detail: fault.Describe(err), HTTP: fault.Of(err).Class.HTTP, Damaged: errors.Is(err, fault.MemoryImageDamaged)}
}

// Err returns the stored error.
func (f *Failure) Err() error {
	err := fault.Parse(f.Detail, f.HTTP)
	if f.Damaged {
		return fault.WithCause(err, fault.MemoryImageDamaged)
	}
	return err
}
