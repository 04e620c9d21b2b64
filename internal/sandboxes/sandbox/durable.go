package sandbox

import (
	"time"

	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

// Kind is the type of an object that has saved state. Its values are stored.
type Kind string

// The kinds of objects.
const (
	KindSandbox  Kind = "sandbox"
	KindSnapshot Kind = "snapshot"
	KindVolume   Kind = "volume"
)

// Object identifies a sandbox, a snapshot or a volume.
type Object struct {
	Kind   Kind
	ID     string
	Tenant string
	Name   string // of a volume
}

func (o Object) String() string {
	if o.Kind == KindVolume {
		return "volume " + o.Name
	}
	return string(o.Kind) + " " + o.ID
}

// Object returns the identity of s.
func (s Sandbox) Object() Object {
	return Object{Kind: KindSandbox, ID: string(s.ID), Tenant: s.Tenant}
}

// Object returns the identity of n.
func (n Snapshot) Object() Object {
	return Object{Kind: KindSnapshot, ID: string(n.ID), Tenant: n.Tenant}
}

// Object returns the identity of v.
func (v Volume) Object() Object {
	return Object{Kind: KindVolume, ID: string(v.ID), Tenant: v.Tenant, Name: v.Name}
}

// Special values of Copy.Generation.
const (
	AnyGeneration Generation = 0  // the writer has ended, or has not started
	NoGeneration  Generation = -1 // the writer continued after the copy was made
)

// Copy is the record of an object's durable copy, or of the attempts to make one.
type Copy struct {
	Object
	Manifest string // in the object store; empty until an upload has succeeded
	// The copy is Current while Writer is the last sandbox that used the object, and has this
	// Generation. Current is derived, so a resume or a mount cannot fail to end it.
	Writer     ID
	Generation Generation
	Current    bool
	// HostGeneration is the sandbox's generation or the volume's version at the upload. A host with a lower one has older data.
	HostGeneration Generation

	AsOf       time.Time // when the state was saved, by its host's clock
	Bytes      int64
	WithMemory bool
	ArtifactID template.ArtifactID
	Needs      []byte // what a host needs to restore it, as JSON
	Damage     string // why the stored copy was unusable when it was last read

	Error    string // of the last upload
	Failures int    // consecutive failed uploads
	RetryAt  time.Time
}

// Durable reports whether the object store has the object's latest state.
func (c Copy) Durable() bool { return c.Current && c.Damage == "" }

// Outdated reports whether the object store has an earlier state of the object.
func (c Copy) Outdated() bool { return c.Manifest != "" && !c.Current }

// Spare records that a host may have data of an object that it does not hold: it is receiving the
// object, it held it earlier, or it caches a snapshot.
type Spare struct {
	Kind   Kind
	ID     string
	HostID host.ID
	// Generation fences the removal: the host keeps data with a higher one, which a later move installed.
	Generation int64
	// Lock is held by the transfer that installs the data. It is empty on a former holder.
	Lock   string
	UsedAt time.Time
}

// DamagePrefix starts each reason with which a cubelet reports damaged saved state.
const DamagePrefix = "memory_image_damaged: "

// The reasons with which a cubelet reports an exit that its host caused. Masters compare them, and keep
// the sandbox's durable copy.
const (
	ExitHostRestarted = "exited: the host restarted without pausing the sandbox, and had no autosave of its files"
	ExitCrashed       = "runtime_failed: the sandbox's virtual machine crashed"
	ExitImageDamaged  = DamagePrefix + "the memory image that the sandbox started from is corrupt or unreadable"
)
