package copies

import (
	"context"
	"fmt"
	"hash/crc32"
	"time"

	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/store/durabledb"
)

// UploadLock names the lock that lets one upload of an object run at a time.
func UploadLock(id string) string { return "paddock_upload_" + id }

// MoveLock names the lock that every change of an object's holder takes.
func MoveLock(id string) string { return "paddock_move_" + id }

// CacheLock names the lock that orders the installs and removals of a snapshot on one host.
func CacheLock(id string, on host.ID) string {
	return fmt.Sprintf("paddock_cache_%s_%08x", id, crc32.ChecksumIEEE([]byte(on)))
}

// WithLock runs do with the named lock, and waits for that lock for as long as a transfer may take.
func (svc *Service) WithLock(ctx context.Context, name string, do func(context.Context) error) error {
	return svc.withSlot(ctx, nil, name, do)
}

// WithInstallLock is like WithLock, but also waits until this master may run one more install.
func (svc *Service) WithInstallLock(ctx context.Context, name string, do func(context.Context) error) error {
	return svc.withSlot(ctx, svc.installs, name, do)
}

// withSlot runs do once it has both one of the slots and the named lock. It keeps neither while it waits for the other.
// If slots is nil, it needs only the lock.
func (svc *Service) withSlot(ctx context.Context, slots *slots, name string, do func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, svc.Timeout)
	defer cancel()
	for retry := backoff.New(masterdb.MinPollInterval, 100*time.Millisecond); ; {
		if err := slots.acquire(ctx); err != nil {
			return err
		}
		locked, err := svc.DB.WithLock(ctx, name, 0, do)
		slots.release()
		if locked || err != nil {
			return err
		}
		if err := retry.Wait(ctx); err != nil {
			return err
		}
	}
}

// IfIdle runs do if it gets all of the locks without waiting. Otherwise it does nothing, and returns nil.
func (svc *Service) IfIdle(ctx context.Context, locks []string, do func(context.Context) error) error {
	if len(locks) == 0 {
		return do(ctx)
	}
	rest := func(ctx context.Context) error { return svc.IfIdle(ctx, locks[1:], do) }
	if locks[0] == "" || locks[0] == durabledb.Abandoned {
		return rest(ctx)
	}
	_, err := svc.DB.WithLock(ctx, locks[0], 0, rest)
	return err
}

// Once runs do once for all concurrent calls with the same key. do continues even if all of the callers leave.
func (svc *Service) Once(ctx context.Context, key string, do func(context.Context) error) error {
	result := svc.caching.DoChan(key, func() (any, error) {
		ctx, cancel := svc.Tasks.Detach(ctx, svc.Timeout)
		defer cancel()
		return nil, do(ctx)
	})
	select {
	case r := <-result:
		return r.Err
	case <-ctx.Done():
		return ctx.Err()
	}
}
