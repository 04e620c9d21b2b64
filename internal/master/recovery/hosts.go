package recovery

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

const heartbeatPollInterval = 100 * time.Millisecond

// surveyHosts learns what each host holds, and warns about the hosts that the recovery cannot cover.
func (rc *run) surveyHosts(ctx context.Context) error {
	began, err := store.Read(ctx, rc.DB, func(tx *store.Tx) (time.Time, error) { return tx.Now, nil })
	if err != nil {
		return err
	}
	if rc.hosts, err = rc.Holders.Inventories(ctx); err != nil {
		return err
	}
	silent, err := rc.awaitHeartbeats(ctx, began)
	if err != nil {
		return err
	}
	for _, id := range slices.Sorted(maps.Keys(rc.hosts)) {
		switch {
		case rc.hosts[id] == nil:
			rc.resp.Warnings = append(rc.resp.Warnings, "host "+string(id)+
				" does not respond, and may have later state; if it is lost, run `paddock host remove --force "+string(id)+"`")
		case slices.Contains(silent, id):
			rc.resp.Warnings = append(rc.resp.Warnings, "host "+string(id)+
				" sends no heartbeats, and its next one may suspend deletions again; run this command again when the host is healthy")
		}
	}
	return nil
}

// awaitHeartbeats waits until each host that responds has sent a heartbeat since the given time, and returns the hosts
// that sent none. Only a heartbeat shows that the database is older than a host, and the recovery can end only the
// suspensions that it knows.
func (rc *run) awaitHeartbeats(ctx context.Context, since time.Time) ([]host.ID, error) {
	deadline := time.Now().Add(rc.Copies.HostStaleAfter)
	for {
		lastHeard, err := store.Read(ctx, rc.DB, func(tx *store.Tx) (map[host.ID]time.Time, error) {
			return sandboxdb.SilentHosts(ctx, tx, since)
		})
		if err != nil {
			return nil, err
		}
		silent := slices.DeleteFunc(slices.Collect(maps.Keys(lastHeard)), func(id host.ID) bool { return rc.hosts[id] == nil })
		if len(silent) == 0 || time.Now().After(deadline) {
			return silent, nil
		}
		if err := backoff.Sleep(ctx, heartbeatPollInterval); err != nil {
			return nil, err
		}
	}
}
