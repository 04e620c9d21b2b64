package masterdb

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/store/installdb"
)

// originAge is how long PausedDisk relies on the database's origin, which only a restore changes.
const originAge = time.Minute

// PausedDisk resolves master.paused_disk. It is safe for concurrent use.
type PausedDisk struct {
	DB      *DB
	Setting string

	last atomic.Pointer[resolvedDisk]
}

type resolvedDisk struct {
	value host.PausedDisk
	at    time.Time
}

// Get returns what a paused sandbox reserves in this installation.
func (p *PausedDisk) Get(ctx context.Context) (host.PausedDisk, error) {
	if p.Setting != "auto" {
		return host.PausedDisk(p.Setting), nil
	}
	if last := p.last.Load(); last != nil && time.Since(last.at) < originAge {
		return last.value, nil
	}
	upgraded, err := p.DB.UpgradedFrom(ctx, installdb.Format4)
	if err != nil {
		return "", err
	}
	value := host.ReserveSaved
	if upgraded {
		value = host.ReserveFull
	}
	p.last.Store(&resolvedDisk{value, time.Now()})
	return value, nil
}
