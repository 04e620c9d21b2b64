// Package deletion decides whether a master may delete data on a host without a user's request.
package deletion

import (
	"context"
	"slices"
	"time"

	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/installdb"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// Uptime tells an outage from idleness. A host that has no recent heartbeat, or none since this master
// started, was out of its users' reach. Its sandboxes do not expire, and its next heartbeat restarts
// their idle timers.
type Uptime struct {
	Started        time.Time // of this master, by its own clock
	HostStaleAfter time.Duration
}

// HeardSince returns the time of the oldest heartbeat that rules out an outage at the database's time now.
func (u Uptime) HeardSince(now time.Time) time.Time {
	return now.Add(-min(u.HostStaleAfter, time.Since(u.Started)))
}

// Guard covers the time until a host's heartbeat has shown whether the database is its latest.
type Guard struct {
	Uptime // A heartbeat from before this master's start may come from a backup.
}

// Verdict is what is known about the database's view of one host.
type Verdict struct {
	Reported    bool      // the host has a recent heartbeat, or is not registered
	Suspended   bool      // the database is older than some location, or foreign to this host
	RecoveredAt time.Time // when a suspension last ended

	exemptAfter time.Time // see Exempts; zero if nothing is exempt
}

// Exempts reports whether a sandbox was created after the last rewind was detected. The database then has its whole
// history, so neither the suspension nor the recovery affects its timeout.
func (v Verdict) Exempts(created time.Time) bool {
	return !v.exemptAfter.IsZero() && created.After(v.exemptAfter)
}

// AllowsExpiry reports whether its timeout may delete a sandbox that was created at the given time.
func (v Verdict) AllowsExpiry(created time.Time) bool {
	return v.Reported && (!v.Suspended || v.Exempts(created))
}

// Allowed reports whether automatic deletion may go ahead.
func (v Verdict) Allowed() bool { return v.Reported && !v.Suspended }

// Trusts reports whether work that was recorded as unfinished at the given time really is. In a restored
// database, it may have succeeded or been canceled long ago.
func (v Verdict) Trusts(recorded time.Time) bool {
	return v.Allowed() && !recorded.Before(v.RecoveredAt)
}

// TrustsCreate is Trusts for a create that began at the given time. The database has missed nothing of one that it Exempts.
func (v Verdict) TrustsCreate(began time.Time) bool {
	return v.Trusts(began) || v.Reported && v.Exempts(began)
}

// Check returns the verdict for a host. id is empty for data that is on no host.
func (g Guard) Check(ctx context.Context, tx *store.Tx, id host.ID) (Verdict, error) {
	// A heartbeat commits together with the problem that it reveals, so it must be read first.
	heard, registered, err := sandboxdb.LastHeartbeat(ctx, tx, id)
	if err != nil {
		return Verdict{}, err
	}
	s, err := installdb.GetSuspension(ctx, tx)
	if err != nil {
		return Verdict{}, err
	}
	own, err := installdb.Get(ctx, tx)
	if err != nil {
		return Verdict{}, err
	}
	foreign := slices.Contains(s.ForeignHosts, string(id))
	v := Verdict{
		Reported: !registered || !heard.Before(g.HeardSince(tx.Now)), Suspended: s.Rewound || foreign, RecoveredAt: own.RecoveredAt,
	}
	if s.Rewound && !foreign {
		v.exemptAfter = s.ExemptAfter
	} else if !v.Suspended && own.RewoundAt.UnixMicro() > 0 {
		v.exemptAfter = own.RewoundAt
	}
	return v, nil
}
