package proxy

import (
	"context"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/roleapi"
)

// isOutage reports whether a lookup failed because the masters or their database are unavailable.
func isOutage(err error) bool { return err != nil && fault.Of(err).Class == fault.ClassUnavailable }

// getOrStale is get for a request. While lookups fail, it returns the last known route of a running
// sandbox. After the first failure, requests no longer wait for the lookups.
func (r *routeCache) getOrStale(ctx context.Context, id string) (roleapi.Route, error) {
	r.mu.Lock()
	entry, usable := r.fallbackLocked(id)
	failing, watching := r.failing, r.watching
	current := watching && entry.doubtedAt.IsZero() && time.Since(entry.at) < routeTTL
	due := usable && failing && !current && time.Since(entry.triedAt) >= watchRetryDelay
	if due {
		entry.triedAt = time.Now()
		r.entries[id] = entry
	}
	r.mu.Unlock()
	switch {
	case !usable:
		return r.get(ctx, id)
	case current || failing:
		if due {
			r.startLookup(ctx, id)
		}
		return entry.route, nil
	}
	if !watching { // otherwise a master is up, and may be about to report a change
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, staleAfter)
		defer cancel()
	}
	route, err := r.get(ctx, id)
	if !isOutage(err) {
		return route, err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if entry, usable = r.fallbackLocked(id); usable {
		return entry.route, nil
	}
	return route, err
}

// fallbackLocked returns a sandbox's entry, and whether it may be served without a lookup that succeeds.
func (r *routeCache) fallbackLocked(id string) (cacheEntry, bool) {
	entry := r.entries[id]
	return entry, entry.route.Status == "RUNNING" && time.Since(r.confirmedAtLocked(entry)) < staleLimit
}

// confirmedAtLocked returns when an entry was last known to be current: the feed would have reported a change.
func (r *routeCache) confirmedAtLocked(entry cacheEntry) time.Time {
	switch {
	case !entry.doubtedAt.IsZero():
		return entry.doubtedAt
	case r.heardAt.After(entry.at):
		return r.heardAt
	}
	return entry.at
}

// doubt is invalidate for a route that is not known to have changed. It remains as a fallback.
func (r *routeCache) doubt(id string) {
	r.mu.Lock()
	r.doubtLocked(id)
	r.countChangeLocked(id)
	r.mu.Unlock()
	r.changed(id, false)
}

func (r *routeCache) doubtLocked(id string) {
	entry, usable := r.fallbackLocked(id)
	if !usable {
		delete(r.entries, id)
		return
	}
	entry.doubtedAt = r.confirmedAtLocked(entry)
	r.entries[id] = entry
}

// isConfirmed reports whether the change feed vouches for a sandbox's route. If not, the sandbox's address may
// belong to another by now.
func (r *routeCache) isConfirmed(id string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	entry, known := r.entries[id]
	return r.watching && !r.failing && known && entry.doubtedAt.IsZero() && time.Since(entry.at) < routeTTL
}
