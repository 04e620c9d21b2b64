package transfer

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"

	"google.golang.org/protobuf/proto"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/chunks"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/secrets"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/statelink"
)

// The purposes of a tenant's keys. They are part of the stored format.
const (
	sealingPurpose      = "saved state"
	namingPurpose       = "saved state names"
	familyNamingPurpose = "saved state names of families"
)

// vault is the store with the keys of one tenant.
type vault struct {
	*chunks.Store
	keys chunks.Keys
}

func (s *Service) vault(ctx context.Context, tenant string) (v vault, _ error) {
	materials, err := s.cfg.Keys(ctx, sealingPurpose, tenant)
	if err != nil {
		return v, err
	}
	for _, material := range materials {
		key, err := secrets.Derive(material, sealingPurpose)
		if err != nil {
			return v, err
		}
		v.keys = append(v.keys, key)
	}
	_, v.Store, err = s.open(ctx)
	return v, err
}

// naming has the secrets from which hosts derive the names of a tenant's chunks. A rotation does not change them.
type naming struct {
	tenant   config.Secret
	families *secrets.Key
}

func (s *Service) naming(ctx context.Context, tenant string) (n naming, _ error) {
	materials, err := s.cfg.Keys(ctx, namingPurpose, tenant)
	if err != nil {
		return n, err
	}
	n.tenant = materials[len(materials)-1]
	if materials, err = s.cfg.Keys(ctx, familyNamingPurpose, tenant); err == nil {
		n.families, err = secrets.Derive(materials[len(materials)-1], familyNamingPurpose)
	}
	return n, err
}

func (n naming) of(family string) string { return hex.EncodeToString(n.families.MAC(family)) }

func (v vault) read(ctx context.Context, name string) (statelink.State, chunks.Sealed, error) {
	f, err := v.OpenSealed(ctx, v.keys, name)
	state := statelink.State{SavedState: &hostpb.SavedState{}, Index: f.Index}
	if err == nil && proto.Unmarshal(f.Metadata, state.SavedState) != nil {
		err = fault.New(fault.DurableCopyDamaged, "the metadata of %s is unreadable", name)
	}
	return state, f, err
}

// write stores state and its volumes. After an error, it tries to leave no manifest.
func (v vault) write(ctx context.Context, u Upload, state statelink.State, from chunks.Source) (c Copy, err error) {
	c = describe(u.Name, state)
	copies := append([]Copy{c}, c.Volumes...)
	files := make([]chunks.Packed, len(copies))
	for i, p := range append([]part{{State: state}}, volumesOf(state)...) {
		metadata, err := proto.Marshal(p.SavedState)
		if err != nil {
			return Copy{}, err
		}
		family := p.GetId()
		if i == 0 {
			family = cmp.Or(u.Family, family)
		}
		files[i] = chunks.Packed{
			Sealed: chunks.Sealed{Name: copies[i].Name, Metadata: metadata, Index: p.Index}, Family: u.Tenant + "/" + family,
			Lineage: string(copies[i].Kind) + "/" + p.GetId(), At: p.at, KeyPerPack: true,
		}
	}
	if c.SentBytes, err = v.PutPacked(ctx, v.keys, files[0], files[1:], from); err == nil {
		return c, nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	for _, f := range files {
		_ = v.RemoveSealed(ctx, f.Name, false) // Otherwise List shows it.
	}
	return Copy{}, err
}

// Verify checks that a copy opens and that all of its chunks exist. With read, it also decrypts them.
func (s *Service) Verify(ctx context.Context, tenant, name string, read bool) error {
	_, err := s.inspect(ctx, tenant, name, read)
	return err
}

// Describe reads the manifest of a copy, and checks that all of its chunks exist.
func (s *Service) Describe(ctx context.Context, tenant, name string) (Copy, error) {
	return s.inspect(ctx, tenant, name, false)
}

func (s *Service) inspect(ctx context.Context, tenant, name string, read bool) (Copy, error) {
	v, err := s.vault(ctx, tenant)
	if err != nil {
		return Copy{}, err
	}
	state, f, err := v.read(ctx, name)
	if err != nil {
		return Copy{}, err
	}
	return describe(name, state), v.CheckSealed(ctx, v.keys, f, read)
}

// Shared returns how many bytes of a copy are in chunks that other copies have too. Volumes do not count, nor does
// another copy that cannot be read.
func (s *Service) Shared(ctx context.Context, tenant, name string, others []string) (shared int64, _ error) {
	if len(others) == 0 {
		return 0, nil
	}
	v, err := s.vault(ctx, tenant)
	if err != nil {
		return 0, err
	}
	have := map[chunks.Name]bool{}
	for _, other := range others {
		state, _, err := v.read(ctx, other)
		if err != nil && !errors.Is(err, fault.DurableCopyMissing) && !errors.Is(err, fault.DurableCopyDamaged) {
			return 0, err
		}
		eachOwnChunk(state, func(r chunks.Ref) { have[r.Name] = true })
	}
	state, _, err := v.read(ctx, name)
	eachOwnChunk(state, func(r chunks.Ref) {
		if have[r.Name] {
			shared += int64(r.Size)
		}
	})
	return shared, err
}

func eachOwnChunk(s statelink.State, do func(chunks.Ref)) {
	for f, index := range s.EachFile() {
		for _, r := range index {
			if f.GetVolumeId() == "" && !r.Hole() {
				do(r)
			}
		}
	}
}
