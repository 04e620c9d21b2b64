package create

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/paddock-dev/paddock/internal/platform/periodic"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// inProgress contains this master's unfinished creates. They share one heartbeat, so that a slow database does not get
// more writes for being slow.
type inProgress struct {
	mu      sync.Mutex
	started map[sandbox.ID]time.Time
	stop    func() // It ends the heartbeats, and is set while started has entries.
}

// startHeartbeat touches the rows of creates in progress until stop is called, so that the sweep
// can recognize abandoned ones. Most creates finish before their first heartbeat.
func (svc *Service) startHeartbeat(ids ...sandbox.ID) (stop func()) {
	p := &svc.inProgress
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.stop == nil {
		p.started = map[sandbox.ID]time.Time{}
		p.stop = periodic.Start(context.Background(), svc.Heartbeat, svc.heartbeat)
	}
	for _, id := range ids {
		p.started[id] = time.Now()
	}
	return func() { p.finish(ids)() }
}

// finish removes creates, and returns what is left to do without the lock.
func (p *inProgress) finish(ids []sandbox.ID) (rest func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, id := range ids {
		delete(p.started, id)
	}
	rest = func() {}
	if len(p.started) == 0 && p.stop != nil {
		rest = p.stop
		p.stop = nil
	}
	return rest
}

func (p *inProgress) olderThan(age time.Duration) (ids []sandbox.ID) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for id, at := range p.started {
		if time.Since(at) >= age {
			ids = append(ids, id)
		}
	}
	return ids
}

func (svc *Service) heartbeat(ctx context.Context) {
	ids := svc.inProgress.olderThan(svc.Heartbeat / 2)
	if len(ids) == 0 {
		return
	}
	bounded, cancel := context.WithTimeout(ctx, svc.LostAfter)
	defer cancel()
	err := svc.DB.Update(bounded, func(tx *store.Tx) error { return sandboxdb.TouchSandboxes(bounded, tx, ids...) })
	if err != nil && ctx.Err() == nil {
		svc.Log.WarnContext(ctx, "failed to record the heartbeat of creates",
			slog.Int("creates", len(ids)), slog.String("error", err.Error()))
	}
}
