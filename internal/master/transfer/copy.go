package transfer

import (
	"context"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/chunks"
	"github.com/paddock-dev/paddock/internal/platform/secrets"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/statelink"
)

// The purposes of a tenant's keys. They are part of the stored format.
const (
	sealingPurpose = "saved state"
	namingPurpose  = "saved state names"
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
		TemplateID: s.GetTemplateId(), ArtifactID: s.GetArtifactId(), Driver: s.GetDriver(), WithMemory: s.GetWithMemory(), HostMounts: s.GetHostMounts(), Needs: s.Needs(),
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
		volume := describe(name+"-"+v.GetId(), v)
		c.Volumes, c.Bytes = append(c.Volumes, volume), c.Bytes-volume.Bytes
	}
	return c
}

// volumesOf returns each volume of a sandbox as a state of its own.
func volumesOf(s statelink.State) (volumes []statelink.State) {
	for f, index := range s.EachFile() {
		if f.GetVolumeId() != "" && s.GetKind() != protoKinds[Volume] {
			saved := &hostpb.SavedState{Kind: protoKinds[Volume], Id: f.GetVolumeId(), SavedAt: s.GetSavedAt(), Files: []*hostpb.StateFile{f}}
			volumes = append(volumes, statelink.State{SavedState: saved, Index: index})
		}
	}
	return volumes
}

// vault is the store with the key of one tenant.
type vault struct {
	*chunks.Store
	key *secrets.Key
}

func (s *Service) vault(ctx context.Context, tenant string) (v vault, _ error) {
	keys, err := s.cfg.Keys(ctx, sealingPurpose, tenant)
	if err != nil {
		return v, err
	}
	if v.key, err = secrets.Derive(keys[0], sealingPurpose); err != nil {
		return v, err
	}
	_, v.Store, err = s.open(ctx)
	return v, err
}

func (v vault) read(ctx context.Context, name string) (statelink.State, error) {
	f, err := v.OpenSealed(ctx, v.key, name)
	state := statelink.State{SavedState: &hostpb.SavedState{}, Index: f.Index}
	if err == nil && proto.Unmarshal(f.Metadata, state.SavedState) != nil {
		err = fault.New(fault.DurableCopyDamaged, "the metadata of %s is unreadable", name)
	}
	return state, err
}

// write stores state and its volumes. After an error, it tries to leave no manifest.
func (v vault) write(ctx context.Context, name string, state statelink.State, from chunks.Source) (c Copy, err error) {
	c = describe(name, state)
	copies, files := append([]Copy{c}, c.Volumes...), []chunks.Sealed(nil)
	for i, s := range append([]statelink.State{state}, volumesOf(state)...) {
		metadata, err := proto.Marshal(s.SavedState)
		if err != nil {
			return Copy{}, err
		}
		files = append(files, chunks.Sealed{Name: copies[i].Name, Metadata: metadata, Index: s.Index})
	}
	if c.SentBytes, err = v.PutSealed(ctx, v.key, files[0], files[1:], from); err == nil {
		return c, nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	for _, f := range files {
		_ = v.Remove(ctx, f.Name) // otherwise List shows it
	}
	return Copy{}, err
}

// Verify checks that a copy opens and that all of its chunks exist. With read, it also decrypts them.
func (s *Service) Verify(ctx context.Context, tenant, name string, read bool) error {
	v, err := s.vault(ctx, tenant)
	if err != nil {
		return err
	}
	state, err := v.read(ctx, name)
	if err != nil {
		return err
	}
	if !read {
		return v.CheckSealed(ctx, state.Index)
	}
	for _, at := range state.Index.Distinct() {
		if err := v.ReadSealed(ctx, v.key, state.Index[at[0]], func([]byte) error { return nil }); err != nil {
			return err
		}
	}
	return nil
}

// Describe reads the manifest of a copy, and checks that all of its chunks exist.
func (s *Service) Describe(ctx context.Context, tenant, name string) (Copy, error) {
	v, err := s.vault(ctx, tenant)
	if err != nil {
		return Copy{}, err
	}
	state, err := v.read(ctx, name)
	if err != nil {
		return Copy{}, err
	}
	return describe(name, state), v.CheckSealed(ctx, state.Index)
}
