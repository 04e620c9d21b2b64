package access

import (
	"context"
	"net/http"
	"strconv"
	"sync"
	"time"

	"github.com/paddock-dev/paddock/internal/cubeapi"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/platform/id"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

const (
	feedKept  = 4096                   // events of which a proxy may have missed
	feedLook  = 100 * time.Millisecond // between two looks at the rows while somebody listens
	feedLap   = 5 * time.Second        // how long after its date a change may be committed
	feedWait  = 30 * time.Second       // at most for one answer
	feedAtAll = 1000                   // rows of one look; with more of them everything may have changed
)

// changeFeed numbers the changes of sandboxes' rows, of all masters, as one process
// sees them. Rows are dated before they are committed: a look goes back, and
// knows what it has seen by its version.
type changeFeed struct {
	id string

	look sync.Mutex // held while the rows are looked at
	at   time.Time  // the last time
	from time.Time  // the database's time of the last look
	seen map[sandbox.ID]sandboxdb.Change

	mu     sync.Mutex
	next   int64
	events []sandbox.ID // the last is next-1
	reset  int64        // what is before this is not known
}

func newFeed() *changeFeed {
	return &changeFeed{id: id.New("feed-"), seen: map[sandbox.ID]sandboxdb.Change{}}
}

// behind returns the changes behind a number; whole is false when there may be
// others.
func (f *changeFeed) behind(after int64) (list []sandbox.ID, next int64, whole bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	first := f.next - int64(len(f.events))
	if after < max(first, f.reset) || after > f.next {
		return nil, f.next, false
	}
	return append(list, f.events[after-first:]...), f.next, true
}

func (f *changeFeed) add(list []sandbox.ID, all bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.events = append(f.events, list...)
	f.next += int64(len(list))
	if all {
		f.next++
		f.reset, f.events = f.next, nil
	}
	if more := len(f.events) - feedKept; more > 0 {
		f.events = append([]sandbox.ID(nil), f.events[more:]...)
	}
}

// watch looks at the rows, unless somebody has just done so.
func (svc *Service) watch(ctx context.Context) error {
	f := svc.feed
	f.look.Lock()
	defer f.look.Unlock()
	if time.Since(f.at) < feedLook {
		return nil
	}
	var list []sandboxdb.Change
	var now time.Time
	idle := f.from.IsZero() || time.Since(f.at) > feedLap
	err := svc.DB.View(ctx, func(tx *store.Tx) (err error) {
		now = tx.Now
		from := f.from
		if idle {
			from = now
		}
		list, err = sandboxdb.ChangedSince(ctx, tx, from.Add(-feedLap), feedAtAll)
		return err
	})
	if err != nil {
		return err
	}
	var fresh []sandbox.ID
	for _, c := range list {
		if f.seen[c.ID].Version < c.Version {
			f.seen[c.ID] = c
			fresh = append(fresh, c.ID)
		}
	}
	for id, c := range f.seen {
		if c.At.Before(now.Add(-2 * feedLap)) {
			delete(f.seen, id)
		}
	}
	f.add(fresh, idle || len(list) == feedAtAll)
	f.at, f.from = time.Now(), now
	return nil
}

// serveRouteEvents tells a proxy what changed behind what it knows, as soon as
// something has.
func (svc *Service) serveRouteEvents(w http.ResponseWriter, r *http.Request) {
	answer, err := svc.routeEvents(r)
	if err != nil {
		serve.WriteError(w, r, err)
		return
	}
	serve.WriteJSON(w, http.StatusOK, answer)
}

func (svc *Service) routeEvents(r *http.Request) (a cubeapi.RouteEvents, err error) {
	q := r.URL.Query()
	after, err := strconv.ParseInt(q.Get("after"), 10, 64)
	if q.Get("after") == "" {
		after, err = 0, nil
	}
	if err != nil || after < 0 {
		return a, fault.New(fault.InvalidInput, "after %.20q: must be a number that this feed gave", q.Get("after"))
	}
	patience := 0
	if given := q.Get("wait"); given != "" {
		if patience, err = strconv.Atoi(given); err != nil || patience < 0 {
			return a, fault.New(fault.InvalidInput, "wait %.20q: must be seconds", given)
		}
	}
	ctx, cancel := context.WithTimeout(r.Context(), min(feedWait, time.Duration(patience)*time.Second+time.Millisecond))
	defer cancel()
	a = cubeapi.RouteEvents{Envelope: cubeapi.OK(httpapi.RequestID(r)), Feed: svc.feed.id, SandboxIDs: []string{}}
	for {
		if err := svc.watch(context.WithoutCancel(r.Context())); err != nil {
			return a, err
		}
		list, next, whole := svc.feed.behind(after)
		a.Next = next
		if a.Reset = !whole || q.Get("feed") != svc.feed.id; a.Reset {
			return a, nil
		}
		for _, id := range list {
			a.SandboxIDs = append(a.SandboxIDs, string(id))
		}
		if len(list) > 0 || backoff.Sleep(ctx, feedLook) != nil {
			return a, nil
		}
	}
}
