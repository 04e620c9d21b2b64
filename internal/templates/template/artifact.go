package template

import (
	"crypto/sha256"
	"encoding/hex"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/platform/fsm"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/tenant"
)

// ArtifactState is the lifecycle state of an artifact.
type ArtifactState string

// Artifact states. Deletion has two steps: cleanup_pending waits for hosts to remove their copies, and
// deleting allows the stored data to be removed.
const (
	ArtifactBuilding ArtifactState = "building"
	ArtifactReady    ArtifactState = "ready"
	ArtifactFailed   ArtifactState = "failed"
	ArtifactCleanup  ArtifactState = "cleanup_pending"
	ArtifactDeleting ArtifactState = "deleting"
	ArtifactGone     ArtifactState = "gone"
)

// ArtifactEvent triggers a transition of an artifact.
type ArtifactEvent string

// The events of an artifact.
const (
	OnArtifactStored       ArtifactEvent = "stored"
	OnArtifactLost         ArtifactEvent = "lost"
	OnArtifactFailed       ArtifactEvent = "failed"
	OnArtifactClaimed      ArtifactEvent = "claimed"
	OnArtifactUnused       ArtifactEvent = "unused"
	OnArtifactUsed         ArtifactEvent = "used"
	OnArtifactHostsClean   ArtifactEvent = "hosts_clean"
	OnArtifactRemoved      ArtifactEvent = "removed"
	OnArtifactDeleteFailed ArtifactEvent = "kept"
)

// Artifacts is the artifact state machine. The transaction that moves a row to gone also deletes it; that
// state exists only for the diagram.
var Artifacts = fsm.Must(fsm.Spec[ArtifactState, ArtifactEvent, fsm.None]{
	Name:    "artifact",
	Initial: ArtifactBuilding,
	States:  []ArtifactState{ArtifactBuilding, ArtifactReady, ArtifactFailed, ArtifactCleanup, ArtifactDeleting, ArtifactGone},
	Final:   []ArtifactState{ArtifactGone},
	Rules: []fsm.Rule[ArtifactState, ArtifactEvent]{
		{On: OnArtifactStored, From: []ArtifactState{ArtifactBuilding, ArtifactReady}, To: ArtifactReady, Why: "the data was stored and verified"},
		{On: OnArtifactFailed, From: []ArtifactState{ArtifactBuilding}, To: ArtifactFailed},
		{On: OnArtifactLost, From: []ArtifactState{ArtifactReady}, To: ArtifactFailed, Why: "the data is missing from the store"},
		{On: OnArtifactClaimed, From: []ArtifactState{ArtifactFailed, ArtifactCleanup}, To: ArtifactBuilding, Why: "a new build needs the artifact"},
		{On: OnArtifactUnused, From: []ArtifactState{ArtifactReady, ArtifactFailed, ArtifactBuilding}, To: ArtifactCleanup, Why: "no references remain"},
		{On: OnArtifactUsed, From: []ArtifactState{ArtifactCleanup}, To: ArtifactReady, Why: "referenced again before deletion"},
		{On: OnArtifactHostsClean, From: []ArtifactState{ArtifactCleanup}, To: ArtifactDeleting, Why: "no host has a replica"},
		{On: OnArtifactDeleteFailed, From: []ArtifactState{ArtifactDeleting}, To: ArtifactCleanup, Why: "deleting the data failed"},
		{On: OnArtifactRemoved, From: []ArtifactState{ArtifactDeleting}, To: ArtifactGone},
	},
})

// BuildLock returns the name of the lock that must be held to create or remove an artifact's data. Marking
// the artifact unused also needs it, because a build may be about to reuse the artifact.
func (id ArtifactID) BuildLock() string { return "tc_build_" + string(id) }

// Artifact is the database record of a template's ext4 root file system image.
type Artifact struct {
	ID         ArtifactID
	ContentKey string // identifies the data
	State      ArtifactState
	Version    int64
	ImageRef   string
	Digest     string
	SHA256     string
	SizeBytes  int64
	Backend    string // dir or s3
	Location   string // path in the store
	Token      string // secret from which download tickets are derived
	ImageConfig
	Error     string
	CreatedAt time.Time
	ChangedAt time.Time
}

// ImageConfig is the runtime configuration of an image.
type ImageConfig struct {
	Entrypoint []string `json:"entrypoint,omitempty"`
	Cmd        []string `json:"cmd,omitempty"`
	Env        []string `json:"env,omitempty"`
	WorkingDir string   `json:"working_dir,omitempty"`
	User       string   `json:"user,omitempty"`

	// These only describe the image to clients.
	Devcontainer string            `json:"devcontainer,omitempty"` // the label devcontainer.metadata
	Users        map[string]uint32 `json:"users,omitempty"`        // uids by name, if a build made the image
	HealthCheck  string            `json:"health_check,omitempty"` // Docker's Healthcheck object in JSON, if the image has a check
	StopSignal   string            `json:"stop_signal,omitempty"`  // the image's STOPSIGNAL
	Labels       map[string]string `json:"labels,omitempty"`       // the image's labels
}

// Placement records that a host has a copy of an artifact.
type Placement struct {
	ArtifactID ArtifactID
	HostID     host.ID
	CreatedAt  time.Time
}

// ContentInputs are the inputs that determine an artifact's data. They exclude ports and overrides, so
// changing those never causes a rebuild.
type ContentInputs struct {
	Format      string // version of the writer, whose layout affects the data
	ImageDigest string // covers the image's config and uncompressed layers
	GuestSHA256 string
	CASHA256    string // empty: no certificate injected
	Policy      string // handling of devices, set-id bits and capabilities
	Tenant      string // empty for the operator's
}

// ContentKey returns the hex SHA-256 that identifies the artifact built from in.
func ContentKey(in ContentInputs) string {
	parts := []string{"content", in.Format, in.ImageDigest, in.GuestSHA256, in.CASHA256, in.Policy}
	if in.Tenant != tenant.OperatorOwner { // the keys of the operator's stored artifacts must not change
		parts = append(parts, in.Tenant)
	}
	return fingerprint(parts...)
}

// ArtifactIDOf returns the id of the artifact with that content key.
func ArtifactIDOf(contentKey string) ArtifactID {
	return ArtifactID(ArtifactPrefix + contentKey[:24])
}

// fingerprint hashes an unambiguous encoding of parts.
func fingerprint(parts ...string) string {
	h := sha256.New()
	for _, p := range parts {
		h.Write([]byte(strings.ReplaceAll(p, "\x00", "\x00\x01")))
		h.Write([]byte{0, 0})
	}
	return hex.EncodeToString(h.Sum(nil))
}
