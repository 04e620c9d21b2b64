package transfer

import (
	"time"

	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/statelink"
)

// Kind is what a copy holds; see hostpb.StateKind.
type Kind string

// The kinds.
const (
	Sandbox  Kind = "sandbox"
	Autosave Kind = "autosave"
	Snapshot Kind = "snapshot"
	Volume   Kind = "volume"
)

var protoKinds = map[Kind]hostpb.StateKind{
	Sandbox: hostpb.StateKind_STATE_KIND_SANDBOX, Autosave: hostpb.StateKind_STATE_KIND_AUTOSAVE,
	Snapshot: hostpb.StateKind_STATE_KIND_SNAPSHOT, Volume: hostpb.StateKind_STATE_KIND_VOLUME,
}

// Copy describes stored state. It holds no secret.
type Copy struct {
	Name            string     `json:"name"`
	Kind            Kind       `json:"kind"`
	ID              string     `json:"id"`
	Generation      int64      `json:"generation,omitempty"` // of a volume: its version
	NetworkRevision int64      `json:"network_revision,omitempty"`
	SavedAt         time.Time  `json:"saved_at"` // by the host's clock
	TemplateID      string     `json:"template_id,omitempty"`
	ArtifactID      string     `json:"artifact_id,omitempty"`
	ArtifactSHA256  string     `json:"artifact_sha256,omitempty"`
	Driver          string     `json:"driver,omitempty"`
	WithMemory      bool       `json:"with_memory,omitempty"`
	HostMounts      bool       `json:"host_mounts,omitempty"` // whose data is not included
	Needs           host.Needs `json:"needs,omitzero"`
	Bytes           int64      `json:"bytes"`                // without holes and Volumes
	SentBytes       int64      `json:"sent_bytes,omitempty"` // what its upload added to the store
	// Volumes are independent copies of a sandbox's volumes, which its own copy includes too.
	Volumes []Copy `json:"volumes,omitempty"`
}

func describe(name string, s statelink.State) Copy {
	c := Copy{
		Name: name, ID: s.GetId(), Generation: s.GetGeneration(), NetworkRevision: s.GetNetworkRevision(), SavedAt: s.GetSavedAt().AsTime(),
		TemplateID: s.GetTemplateId(), ArtifactID: s.GetArtifactId(), Driver: s.GetDriver(),
		WithMemory: s.GetWithMemory(), HostMounts: s.GetHostMounts(), Needs: s.Needs(),
	}
	c.ArtifactSHA256 = s.GetArtifactSha256()
	for kind, number := range protoKinds {
		if number == s.GetKind() {
			c.Kind = kind
		}
	}
	if files := s.GetFiles(); c.Kind == Volume && len(files) == 1 {
		c.Generation = files[0].GetVolumeVersion()
	}
	_, c.Bytes = s.Index.Size()
	for _, v := range volumesOf(s) {
		volume := describe(name+"-"+v.GetId(), v.State)
		c.Volumes = append(c.Volumes, volume)
		c.Bytes -= volume.Bytes
	}
	return c
}

// part is a state within another.
type part struct {
	statelink.State
	at int // where its index begins in that of the other
}

// volumesOf returns each volume of a sandbox as a state of its own.
func volumesOf(s statelink.State) (volumes []part) {
	at := 0
	for f, index := range s.EachFile() {
		if f.GetVolumeId() != "" && s.GetKind() != protoKinds[Volume] {
			saved := &hostpb.SavedState{
				Kind: protoKinds[Volume], Id: f.GetVolumeId(), SavedAt: s.GetSavedAt(), Files: []*hostpb.StateFile{f},
			}
			volumes = append(volumes, part{statelink.State{SavedState: saved, Index: index}, at})
		}
		at += len(index)
	}
	return volumes
}
