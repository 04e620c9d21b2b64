// Package deletion decides whether a master may delete data on a host without a user's request.
package deletion

import (
	"cmp"
	"context"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/installdb"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// Guard covers the time until a host's heartbeat has shown whether the database is its latest.
type Guard struct {
	// HeardSince returns the time of the oldest heartbeat that cannot come from a backup.
	HeardSince func(now time.Time) time.Time
}

// Verdict is what is known about the database's view of one host.
type Verdict struct {
	Reported    bool      // the host has a recent heartbeat, or is not registered
	Suspended   bool      // the database is older than some location, or foreign to this host
	RecoveredAt time.Time // when a suspension last ended
}

// Allowed reports whether automatic deletion may go ahead.
func (v Verdict) Allowed() bool { return v.Reported && !v.Suspended }

// Trusts reports whether work that was recorded as unfinished at the given time really is. In a restored
// database, it may have succeeded or been canceled long ago.
func (v Verdict) Trusts(recorded time.Time) bool {
	return v.Allowed() && !recorded.Before(v.RecoveredAt)
}

// Check returns the verdict for a host. id is empty for data that is on no host.
func (g Guard) Check(ctx context.Context, tx *store.Tx, id host.ID) (Verdict, error) {
	// A heartbeat commits together with the problem that it reveals, so it must be read first.
	heard, registered, err := sandboxdb.LastHeartbeat(ctx, tx, id)
	if err != nil {
		return Verdict{}, err
	}
	suspension := installdb.CheckDelete(ctx, tx, installdb.Host(id))
	own, err := installdb.Get(ctx, tx)
	if err = cmp.Or(ignore.Error(suspension, fault.DeletionSuspended), err); err != nil {
		return Verdict{}, err
	}
	return Verdict{Reported: !registered || !heard.Before(g.HeardSince(tx.Now)), Suspended: suspension != nil, RecoveredAt: own.RecoveredAt}, nil
}
