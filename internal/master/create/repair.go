package create

import (
	"context"
	"errors"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
)

// createOrRepair calls the chosen host. If that finds the snapshot or a read-only volume damaged, it repairs the damage
// and calls again.
func (svc *Service) createOrRepair(ctx context.Context, p *plan, f host.Record) (*hostpb.CreateSandboxResponse, error) {
	created, err := svc.createWithVersions(ctx, p, f)
	if !errors.Is(err, fault.MemoryImageDamaged) || p.from.ID == "" && len(p.readOnly) == 0 {
		return created, err
	}
	if p.leaveQueue != nil {
		p.leaveQueue() // A slow transfer must not block other creates.
	}
	start := time.Now()
	if p.from.ID != "" {
		err = svc.Integrity.RepairLocal(ctx, p.from.Object(), f.ID, err)
	} else {
		err = svc.Holders.ProvideVersions(ctx, p.row, f.ID)
	}
	p.fetched += time.Since(start)
	if err != nil {
		return nil, err
	}
	return svc.createWithVersions(ctx, p, f)
}
