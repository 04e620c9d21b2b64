package sandbox

import (
	"path"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/fsm"
	"github.com/paddock-dev/paddock/internal/platform/lazyregexp"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
)

// Limits of volumes.
const (
	MinVolumeBytes = 16 << 20
	MaxVolumeBytes = 512 << 30
	MaxVolumes     = 8 // per sandbox
)

// VolumePrefix starts every VolumeID.
const VolumePrefix = "vol-"

// VolumeID names a volume's data on a host. Each placement gets a new ID, so a delayed removal
// cannot reach the data of a later one.
type VolumeID string

// VolumeState is the state of a volume's data. Whether a sandbox holds the volume is independent
// of it; see Volume.Holder.
type VolumeState string

// The states of a volume.
const (
	VolumeUnplaced VolumeState = "unplaced"
	VolumeCreating VolumeState = "creating"
	VolumeReady    VolumeState = "ready"
	VolumeLost     VolumeState = "lost"
	VolumeDeleting VolumeState = "deleting"
	VolumeGone     VolumeState = "gone"
)

// VolumeEvent is an event of VolumeMachine.
type VolumeEvent string

// The events of a volume.
const (
	OnVolumePlaced          VolumeEvent = "placed"
	OnVolumeAbandoned       VolumeEvent = "abandoned"
	OnVolumeCreated         VolumeEvent = "created"
	OnVolumeHostRemoved     VolumeEvent = "host_removed"
	OnVolumeHostReturned    VolumeEvent = "host_returned"
	OnVolumeMoved           VolumeEvent = "moved"
	OnVolumeDeleteRequested VolumeEvent = "delete_requested"
	OnVolumeRemoved         VolumeEvent = "removed"
)

// VolumeMachine is the lifecycle of a volume. Only a user's delete removes the data of a volume
// that has been ready.
var VolumeMachine = fsm.Must(fsm.Spec[VolumeState, VolumeEvent, fsm.None]{
	Name:    "volume",
	Initial: VolumeUnplaced,
	States:  []VolumeState{VolumeUnplaced, VolumeCreating, VolumeReady, VolumeLost, VolumeDeleting, VolumeGone},
	Final:   []VolumeState{VolumeGone},
	Rules: []fsm.Rule[VolumeState, VolumeEvent]{
		{On: OnVolumePlaced, From: []VolumeState{VolumeUnplaced}, To: VolumeCreating, Why: "a host was chosen for its first sandbox"},
		{
			On: OnVolumeAbandoned, From: []VolumeState{VolumeCreating},
			To: VolumeUnplaced, Why: "its first sandbox did not start on that host",
		},
		{On: OnVolumeCreated, From: []VolumeState{VolumeCreating}, To: VolumeReady, Why: "its first sandbox runs"},
		{
			On: OnVolumeHostRemoved, From: []VolumeState{VolumeReady}, To: VolumeLost,
			Why: "an operator forced the removal of its host, or the host lacks its data",
		},
		{On: OnVolumeHostReturned, From: []VolumeState{VolumeLost}, To: VolumeReady, Why: "its host registered again"},
		{
			On: OnVolumeMoved, From: []VolumeState{VolumeReady, VolumeLost},
			To: VolumeReady, Why: "its durable copy replaces the data on its host",
		},
		{
			On: OnVolumeDeleteRequested, From: []VolumeState{
				VolumeUnplaced, VolumeCreating, VolumeReady, VolumeLost, VolumeDeleting,
			}, To: VolumeDeleting,
			Why: "requested while no sandbox holds it",
		},
		{
			On: OnVolumeRemoved, From: []VolumeState{VolumeDeleting}, To: VolumeGone,
			Why: "its host confirmed the removal, or it has no host",
		},
	},
})

// Volume is the record of a disk that outlives sandboxes.
type Volume struct {
	Tenant  string
	Name    string   // unique within its tenant
	ID      VolumeID // empty while unplaced
	HostID  host.ID  // empty while unplaced, and while only its durable copy exists
	Bytes   int64
	State   VolumeState
	Version int64
	// Holder is the last sandbox that was created with the volume, until that sandbox is
	// Terminated. It is empty if the volume is free.
	Holder    ID
	CreatedAt time.Time
}

// Placed reports whether the volume has data that binds it to its host.
func (v Volume) Placed() bool { return v.State == VolumeReady || v.State == VolumeLost }

// CheckFree returns fault.VolumeInUse if a sandbox holds the volume.
func (v Volume) CheckFree() error {
	if v.Holder != "" {
		return fault.New(fault.VolumeInUse, "volume %s is held by sandbox %s", v.Name, v.Holder)
	}
	return nil
}

// CheckMountable returns why a new sandbox cannot mount the volume, or nil.
func (v Volume) CheckMountable() error {
	switch v.State {
	case VolumeLost:
		return fault.New(fault.VolumeLost, "volume %s was on host %s, which was removed or no longer has it", v.Name, v.HostID)
	case VolumeDeleting:
		return fault.New(fault.StateConflict, "volume %s is being deleted", v.Name)
	}
	return v.CheckFree()
}

var (
	volumeNamePattern    = lazyregexp.New(`^[A-Za-z0-9][A-Za-z0-9._-]{0,127}$`)
	volumeIDPattern      = lazyregexp.New(`^` + VolumePrefix + `[0-9a-f]{24}$`)
	volumeVersionPattern = lazyregexp.New(`^copy-[a-z0-9-]{1,100}$`)
)

// CheckVolumeName validates a name that a user gives.
func CheckVolumeName(name string) error {
	if !volumeNamePattern.MatchString(name) {
		return fault.New(fault.InvalidInput,
			"volume name %.140q: must be 1 to 128 letters, digits, dots, underscores and hyphens, and start with a letter or a digit", name)
	}
	return nil
}

// VolumeTarget returns the clean form of a mount's path. That of a recording stays empty.
func VolumeTarget(at string) string {
	if at == "" {
		return ""
	}
	return path.Clean(at)
}

// CheckVolumeID validates an ID, which becomes a file name on a host.
func CheckVolumeID(id string) error {
	if !volumeIDPattern.MatchString(id) {
		return fault.New(fault.InvalidInput, "volume id %.128q: must be %s followed by 24 hexadecimal digits", id, VolumePrefix)
	}
	return nil
}

// CheckVolumeVersion validates the name of a volume's stored copy, which becomes a file name on a host.
func CheckVolumeVersion(version string) error {
	if !volumeVersionPattern.MatchString(version) {
		return fault.New(fault.InvalidInput,
			"volume version %.128q: must be one that `paddock volume info` or `paddock sandbox info` shows", version)
	}
	return nil
}

// CheckVolumeSize validates a size in bytes.
func CheckVolumeSize(n int64) error {
	if n < MinVolumeBytes || n > MaxVolumeBytes {
		return fault.New(fault.InvalidInput, "volume size of %d bytes: must be %d MiB to %d GiB", n, MinVolumeBytes>>20, MaxVolumeBytes>>30)
	}
	return nil
}

// providedPaths are supplied by the runtime or the cubelet, and a volume must not cover them.
var providedPaths = []string{"/proc", "/sys", "/dev", "/.paddock", "/etc/hosts", "/etc/hostname", "/etc/resolv.conf"}

// CheckVolumePath validates the clean path at which a volume is mounted. taken lists the
// sandbox's other mount points.
func CheckVolumePath(at string, taken []string) error {
	tooLong := func(name string) bool { return len(name) > 255 }
	if !path.IsAbs(at) || at == "/" || len(at) > 1024 || slices.ContainsFunc(strings.Split(at, "/"), tooLong) ||
		!utf8.ValidString(at) || strings.ContainsFunc(at, unicode.IsControl) {
		return fault.New(fault.InvalidInput,
			"volume path %.128q: must be an absolute path other than /, "+
				"of at most 1024 bytes (255 per name) and without control characters", at)
	}
	for _, other := range slices.Concat(providedPaths, taken) {
		if strings.HasPrefix(at+"/", other+"/") || strings.HasPrefix(other+"/", at+"/") {
			return fault.New(fault.InvalidInput, "volume path %.128q overlaps %.128q, which the sandbox already uses", at, other)
		}
	}
	return nil
}
