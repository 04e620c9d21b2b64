package create

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/volumes"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
)

// readOnlyMount is a read-only mount with its version.
type readOnlyMount struct {
	volumes.Version
	target string
}

// readVolumes notes the volumes whose latest state the requests mount read-only. It removes the suffix ":ro", which
// clients of 0.6.0 append to such a name.
func (w *waitable) readVolumes(requests ...client.SandboxCreateRequest) {
	for _, r := range requests {
		for i := range r.NamedVolumes {
			if m := &r.NamedVolumes[i]; m.ReadOnly {
				m.Name = strings.TrimSuffix(m.Name, ":ro")
				if m.Version == "" && !slices.Contains(w.readOnly, m.Name) {
					w.readOnly = append(w.readOnly, m.Name)
				}
			}
		}
	}
}

// storeVersions uploads the volumes whose latest state is not a version yet. It leaves refusals to the create,
// which may be the repetition of one that succeeded.
func (svc *Service) storeVersions(ctx context.Context, names []string) error {
	if len(names) == 0 {
		return nil
	}
	owner := auth.PrincipalOf(ctx).Tenant
	if err := svc.Holders.ReviewVolumes(ctx, owner, names); err != nil {
		return err
	}
	for _, name := range names {
		if err := svc.storeVersion(ctx, owner, name); err != nil {
			return fmt.Errorf("store volume %s for read-only mounts: %w", name, err)
		}
	}
	return nil
}

// storeVersion takes its turn among the merges into a volume, so the version has every merge that was complete before.
func (svc *Service) storeVersion(ctx context.Context, owner, name string) error {
	resolve := func(ctx context.Context) (v volumes.Version, stored bool) {
		v, refusal := store.Read(ctx, svc.DB, func(tx *store.Tx) (volumes.Version, error) {
			return volumes.Resolve(ctx, tx, owner, client.NamedVolumeMount{Name: name})
		})
		return v, refusal != nil || v.Name != "" && !v.Merging
	}
	if _, stored := resolve(ctx); stored {
		return nil
	}
	return svc.Copies.WithLock(ctx, volumes.MergeLock(owner, name), func(ctx context.Context) error {
		v, stored := resolve(ctx)
		if v.Merging { // A merge would have this lock, so its master has died.
			if err := svc.RemoveHelper(ctx, v.Volume.Holder); err != nil {
				return err
			}
			v, stored = resolve(ctx)
		}
		if stored || v.Merging {
			return nil
		}
		return svc.Copies.StoreVersion(ctx, v.Volume)
	})
}

// maxVersionRaces bounds how often a create stores its versions again, because a writer has come and gone meanwhile.
const maxVersionRaces = 5

// withVersions runs create once the named volumes have versions.
func (svc *Service) withVersions(ctx context.Context, names []string, create func() error) error {
	for races := 0; ; races++ {
		if err := svc.storeVersions(ctx, names); err != nil {
			return err
		}
		if err := create(); !errors.Is(err, volumes.ErrChanged) || races == maxVersionRaces {
			return err
		}
	}
}

// resolveVersions puts the versions of the read-only mounts into the request, which merge then stores. known has
// the earlier results in tx, and may be nil.
func (p *plan) resolveVersions(ctx context.Context, tx *store.Tx, known map[client.NamedVolumeMount]volumes.Version) (err error) {
	p.readOnly = nil
	p.req.NamedVolumes = slices.Clone(p.req.NamedVolumes)
	for i, m := range p.req.NamedVolumes {
		if !m.ReadOnly {
			continue
		}
		if p.from.ID != "" && p.from.Tenant != p.owner {
			return fault.New(fault.Unsupported, "snapshot %s mounts volume %s, which only its own tenant can mount", p.from.ID, m.Name)
		}
		m.Downloads = nil // The members of a batch may have different pointers.
		v, ok := known[m]
		if !ok {
			if v, err = volumes.Resolve(ctx, tx, p.owner, m); err != nil {
				return err
			}
		}
		if known != nil {
			known[m] = v
		}
		p.req.NamedVolumes[i].Version = v.Name
		p.readOnly = append(p.readOnly, readOnlyMount{v, sandbox.VolumeTarget(m.Path)})
	}
	return nil
}

// pinVersions keeps the versions that the sandbox mounts from being deleted, and must run before its row is written. It
// skips the versions in pinned, and adds the others to it.
func (p *plan) pinVersions(ctx context.Context, tx *store.Tx, pinned map[string]bool) error {
	for _, m := range p.readOnly {
		if !pinned[m.Name] {
			if err := m.Pin(ctx, tx); err != nil {
				return err
			}
			pinned[m.Name] = true
		}
	}
	return nil
}

func (p *plan) readOnlyVolumes() (list []*hostpb.ReadOnlyVolume) {
	for _, m := range p.readOnly {
		list = append(list, &hostpb.ReadOnlyVolume{VolumeId: string(m.Volume.ID), Version: m.Name, Target: m.target})
	}
	return list
}

// createWithVersions calls a host that may lack the template, or the versions of the read-only volumes. It provides
// what the host lacks, and calls again.
func (svc *Service) createWithVersions(ctx context.Context, p *plan, f host.Record) (*hostpb.CreateSandboxResponse, error) {
	// The scheduler may have used an older record of the host.
	if len(p.readOnly) > 0 && !f.CapabilitiesOf(p.spec.Driver).ReadOnlyVolumes {
		return nil, fault.New(fault.Unsupported, "host %s cannot mount read-only volumes: %s", f.ID, host.UpgradeAdvice)
	}
	for fetches := 0; ; fetches++ {
		created, err := svc.fetchAndCreate(ctx, p, f)
		switch {
		case len(p.readOnly) == 0 || fault.Of(err) != fault.VolumeNotFound:
			return created, err
		case fetches == maxFetches:
			return nil, fault.New(fault.InsufficientCapacity,
				"host %s evicted the read-only volumes of sandbox %s %d times before it could start", f.ID, p.row.ID, fetches)
		}
		if p.leaveQueue != nil {
			p.leaveQueue() // A slow transfer must not block other creates.
		}
		start := time.Now()
		err = svc.Holders.ProvideVersions(ctx, p.row, f.ID)
		p.fetched += time.Since(start)
		if err != nil {
			return nil, err
		}
	}
}
