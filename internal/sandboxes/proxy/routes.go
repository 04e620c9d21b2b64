package proxy

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/singleflight"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/roleapi"
)

// Source is the part of the master's API that the proxy uses.
type Source interface {
	Route(ctx context.Context, id string) (roleapi.Route, error)
	RouteEvents(ctx context.Context, feed string, after int64, wait time.Duration) (roleapi.RouteEvents, error)
	Wake(ctx context.Context, id string) (roleapi.Route, error)
	Activity(ctx context.Context, r roleapi.ActivityRequest) error
	GuestToken(ctx context.Context, id, apiKey string) (string, error)
}

const (
	lookupTimeout   = 5 * time.Second
	routeTTL        = time.Minute     // while the change feed works
	unwatchedTTL    = 2 * time.Second // while the change feed is down
	notFoundTTL     = time.Second
	pausedTTL       = 250 * time.Millisecond // for requests without a token to a paused E2B sandbox
	closedPortTTL   = 50 * time.Millisecond  // for requests to a port that is not exposed
	maxRoutes       = 50_000
	maxUnknown      = 4096 // cached IDs of no sandbox, in addition
	watchTimeout    = 20 * time.Second
	watchRetryDelay = time.Second

	// staleLimit is how long after its last confirmation a route is served while lookups fail.
	staleLimit = time.Hour
	// staleAfter is how long a request waits for a lookup when it could use a stale route.
	staleAfter = 2 * time.Second
)

// cacheEntry is the result of a lookup and its time.
type cacheEntry struct {
	route roleapi.Route
	err   error
	at    time.Time
	// doubtedAt, if not zero, is when the route was last known to be current. It is then only a fallback.
	doubtedAt time.Time
	triedAt   time.Time // of the last lookup that the fallback did not wait for
	requested bool      // a request has looked it up, and not only the change feed
}

// mayRunByNow reports whether a request must not be refused on the strength of e. A user's next request can
// arrive before the event of a resume or rollback does.
func (e cacheEntry) mayRunByNow() bool {
	return e.route.Status == "RESUMING" || e.route.Status == "ROLLING_BACK" || inPause(e.route) && !e.requested
}

// routeCache caches routes. A change event invalidates an entry; a hit does not extend its TTL.
type routeCache struct {
	source  Source
	log     *slog.Logger
	changed func(id string, all bool) // called after an invalidation
	lookups singleflight.Group
	screen  screen

	mu       sync.Mutex
	entries  map[string]cacheEntry
	unknown  []string         // the latest IDs that were not found, oldest first
	watching bool             // the change feed works
	heardAt  time.Time        // of the feed's last response
	failing  bool             // a lookup has failed, and nothing has succeeded since
	count    map[string]int64 // invalidations per sandbox
	epoch    int64            // invalidations of all sandboxes
}

func newRouteCache(s Source, log *slog.Logger) *routeCache {
	return &routeCache{source: s, screen: screen{source: s}, log: log, changed: func(string, bool) {}, entries: map[string]cacheEntry{}, count: map[string]int64{}}
}

// get returns a sandbox's route from the cache, or from the source on a miss.
func (r *routeCache) get(ctx context.Context, id string) (roleapi.Route, error) {
	return r.getFresh(ctx, id, routeTTL)
}

// getFresh is like get, but ignores entries older than limit.
func (r *routeCache) getFresh(ctx context.Context, id string, limit time.Duration) (roleapi.Route, error) {
	r.mu.Lock()
	entry, ok := r.entries[id]
	if !r.watching {
		limit = min(limit, unwatchedTTL)
	}
	if entry.err != nil {
		limit = min(limit, notFoundTTL)
	}
	r.mu.Unlock()
	if ok && entry.doubtedAt.IsZero() && time.Since(entry.at) < limit && !entry.mayRunByNow() {
		return entry.route, entry.err
	}
	wanted := r.version(id)
	found, err := r.fetch(ctx, id)
	if found.version.before(wanted) && ctx.Err() == nil {
		// The shared lookup started before a change. A second one starts after it.
		found, err = r.fetch(ctx, id)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if entry, ok = r.entries[id]; ok {
		entry.requested = true
		r.entries[id] = entry
	}
	return found.route, err
}

// version rises whenever the route of a sandbox may have changed.
type version struct{ epoch, count int64 }

func (v version) before(w version) bool {
	return v.epoch < w.epoch || v.epoch == w.epoch && v.count < w.count
}

func (r *routeCache) version(id string) version {
	r.mu.Lock()
	defer r.mu.Unlock()
	return version{r.epoch, r.count[id]}
}

// lookup is a route and its version at the start of the lookup.
type lookup struct {
	route   roleapi.Route
	version version
}

// startLookup queries the source and caches the result. Concurrent callers share one lookup.
func (r *routeCache) startLookup(ctx context.Context, id string) <-chan singleflight.Result {
	return r.lookups.DoChan(id, func() (any, error) {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lookupTimeout)
		defer cancel()
		routeVersion := r.version(id)
		route, err := r.lookUp(ctx, id)
		r.put(id, route, err, routeVersion)
		return lookup{route, routeVersion}, err
	})
}

func (r *routeCache) lookUp(ctx context.Context, id string) (roleapi.Route, error) {
	r.mu.Lock()
	exists := r.entries[id].route.Status != "" || r.count[id] > 0
	r.mu.Unlock()
	if exists {
		return r.source.Route(ctx, id)
	}
	return r.screen.route(ctx, id)
}

// fetch waits for a lookup.
func (r *routeCache) fetch(ctx context.Context, id string) (lookup, error) {
	select {
	case res := <-r.startLookup(ctx, id):
		found, _ := res.Val.(lookup)
		return found, res.Err
	case <-ctx.Done():
		return lookup{}, ctx.Err()
	}
}

// put caches a result, unless the route changed during the lookup.
func (r *routeCache) put(id string, route roleapi.Route, err error, routeVersion version) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.failing = isOutage(err); r.failing {
		return
	}
	if err != nil && !errors.Is(err, fault.SandboxNotFound) {
		delete(r.entries, id) // the master has refused the route, so it is no fallback
		return
	}
	if routeVersion.before(version{r.epoch, r.count[id]}) {
		return
	}
	if err != nil {
		r.noteUnknownLocked(id)
	} else if len(r.entries) >= maxRoutes+maxUnknown {
		r.evictLocked()
	}
	r.entries[id] = cacheEntry{route: route, err: err, at: time.Now()}
}

// noteUnknownLocked makes room for an ID that was not found. Anyone can make those up, so they displace only each other.
func (r *routeCache) noteUnknownLocked(id string) {
	if r.unknown = append(r.unknown, id); len(r.unknown) <= maxUnknown {
		return
	}
	if oldest := r.unknown[0]; r.entries[oldest].err != nil {
		delete(r.entries, oldest)
	}
	r.unknown = r.unknown[1:]
}

// evictLocked reduces the cache to maxRoutes. The routes that would be served during an outage go last.
func (r *routeCache) evictLocked() {
	for _, all := range []bool{false, true} {
		for id := range r.entries {
			if len(r.entries) <= maxRoutes {
				return
			}
			if _, usable := r.fallbackLocked(id); all || !usable {
				delete(r.entries, id)
			}
		}
	}
}

// invalidate drops the routes that are known to have changed. With all, any other route may have.
func (r *routeCache) invalidate(ids []string, all bool) {
	r.mu.Lock()
	if all {
		for id := range r.entries {
			r.doubtLocked(id)
		}
		clear(r.count)
		r.epoch++
	}
	for _, id := range ids {
		delete(r.entries, id)
		r.countChangeLocked(id)
	}
	r.mu.Unlock()
	if all {
		r.changed("", true)
		return
	}
	for _, id := range ids {
		r.changed(id, false)
	}
}

func (r *routeCache) countChangeLocked(id string) {
	if len(r.count) < maxRoutes {
		r.count[id]++
	} else { // too many to track individually
		clear(r.count)
		r.epoch++
	}
}

// watch long-polls the source for route changes until ctx ends.
func (r *routeCache) watch(ctx context.Context) {
	feed, after, warned := "", int64(0), false
	var resetAt time.Time
	wait := watchTimeout
	for ctx.Err() == nil {
		callCtx, cancel := context.WithTimeout(ctx, watchTimeout+lookupTimeout)
		events, err := r.source.RouteEvents(callCtx, feed, after, wait)
		cancel()
		if err != nil {
			r.setWatching(false)
			if !warned && ctx.Err() == nil {
				r.log.WarnContext(ctx, "cannot watch the master for route changes; caching routes for a shorter time", slog.String("error", err.Error()))
			}
			warned, feed = true, "" // events may be missed, so start a new feed
			if backoff.Sleep(ctx, watchRetryDelay) != nil {
				return
			}
			continue
		}
		warned, feed, after = false, events.Feed, events.Next
		inUse := r.worthFetching(events.SandboxIDs)
		r.invalidate(events.SandboxIDs, events.Reset)
		for _, id := range inUse {
			r.startLookup(ctx, id) // an outage may begin before its next request
		}
		// A feed that resets every poll at once must not make this loop spin.
		spinning := events.Reset && time.Since(resetAt) < 2*watchRetryDelay
		if r.setWatching(!spinning); events.Reset {
			resetAt = time.Now()
		}
		if wait = watchTimeout; spinning {
			wait = 0                                // to learn at once if the feed works again
			_ = backoff.Sleep(ctx, watchRetryDelay) // the loop checks ctx
		}
	}
}

// worthFetching returns those of the sandboxes whose routes are in use, or would be served during an outage.
func (r *routeCache) worthFetching(ids []string) []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(ids), func(id string) bool {
		entry, usable := r.fallbackLocked(id)
		return !usable && time.Since(entry.at) >= routeTTL
	})
}

func (r *routeCache) setWatching(on bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.watching = on; on {
		r.heardAt, r.failing = time.Now(), false
	}
}
