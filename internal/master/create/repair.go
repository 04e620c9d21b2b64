package create

import (
	"context"
	"errors"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
)

// createOrRepair is createWithVersions for a host on which the snapshot or a read-only volume may be damaged.
func (svc *Service) createOrRepair(ctx context.Context, p *plan, f host.Record) (*hostpb.CreateSandboxResponse, error) {
	created, err := svc.createWithVersions(ctx, p, f)
	if !errors.Is(err, fault.MemoryImageDamaged) || p.from.ID == "" && len(p.readOnly) == 0 {
		return created, err
	}
	if p.leaveQueue != nil {
		p.leaveQueue() // a slow transfer must not block other creates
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
