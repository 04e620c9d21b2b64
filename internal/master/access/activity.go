package access

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/paddock-dev/paddock/internal/host"
	"github.com/paddock-dev/paddock/internal/hostpb"
	"github.com/paddock-dev/paddock/internal/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// useTell is the longest time between two notes that a sandbox is used.
const useTell = 5 * time.Second

// use is reach for a caller who uses the sandbox until done is called: its
// timeout does not come meanwhile, and begins anew at the end.
func (svc *Service) use(ctx context.Context, id string) (client hostpb.HostServiceClient, of host.ID, done func(), err error) {
	client, s, err := svc.find(ctx, id)
	if err != nil {
		return nil, s.HostID, nil, err
	}
	if s.Life.Timeout <= 0 {
		return client, s.HostID, func() {}, nil
	}
	// Whoever uses it may go away; what is noted then is noted all the same.
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	svc.used(ctx, s.ID)
	var work sync.WaitGroup
	work.Go(func() {
		tick := time.NewTicker(min(useTell, s.Life.Timeout/3+time.Millisecond))
		defer tick.Stop()
		for {
			select {
			case <-ctx.Done():
				return
			case <-tick.C:
				svc.used(ctx, s.ID)
			}
		}
	})
	return client, s.HostID, func() {
		cancel()
		work.Wait()
		svc.used(context.WithoutCancel(ctx), s.ID)
	}, nil
}

// used notes that a sandbox is used. What cannot be noted ends nothing yet: the
// next note may come through.
func (svc *Service) used(ctx context.Context, id sandbox.ID) {
	bounded, cancel := context.WithTimeout(ctx, useTell)
	defer cancel()
	err := svc.DB.Update(bounded, func(tx *store.Tx) error { return sandboxdb.PutOff(bounded, tx, id, tx.Now) })
	if err != nil && ctx.Err() == nil {
		svc.Log.WarnContext(ctx, "a use of a sandbox was not noted", slog.String("sandbox_id", string(id)), slog.String("error", err.Error()))
	}
}
