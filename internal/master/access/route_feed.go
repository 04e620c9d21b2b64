package access

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/platform/id"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

const (
	feedRetention    = 65_536                 // events kept for proxies that fall behind
	feedPollInterval = 100 * time.Millisecond // between polls of the rows while a proxy waits
	feedTimePerRow   = 50 * time.Microsecond  // is added to that for each row of the last poll
	feedMaxInterval  = time.Second
	feedOverlap      = sandboxdb.CommitDelay
	feedMaxWait      = 30 * time.Second // longest wait of one request
	feedPageSize     = 1000             // IDs in one response
	feedMaxRows      = 50_000           // the limit for one poll; more rows reset the feed
)

// changeFeed numbers the changes that any master makes to sandbox rows, as this process sees them.
// Rows get their timestamp before they commit, so polls overlap and use versions to skip
// duplicates.
type changeFeed struct {
	id string

	polling sync.Mutex // held during a poll
	at      time.Time  // the time of the last poll
	from    time.Time  // the database's time at the last poll
	seen    map[sandbox.ID]sandboxdb.Change
	revoked int64 // sandboxdb.Revocations at the last poll
	rows    int   // how many rows the last poll read

	mu     sync.Mutex
	next   int64
	events []sandbox.ID // the last has the number next-1
	reset  int64        // events before this number are unknown
	cursor feedCursor   // corresponds to next
	polls  []feedPoll   // the polls of the last maxCursorAge
	busy   bool         // the last poll read more than a page
}

// feedPoll is the database's time of a poll, in microseconds, and the feed's next number after it.
type feedPoll struct{ at, next int64 }

// position returns a number before which the holder of another master's cursor knows all events, if the feed is busy.
func (f *changeFeed) position(c feedCursor) (after int64, ok bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	// A poll that ended before the cursor's began saw nothing that the cursor's did not.
	later, _ := slices.BinarySearchFunc(f.polls, c.at+1, func(p feedPoll, at int64) int { return cmp.Compare(p.at, at) })
	if !f.busy || later < 2 || c.revoked != f.cursor.revoked {
		return 0, false
	}
	return f.polls[later-2].next, true
}

func newFeed() *changeFeed {
	return &changeFeed{id: id.New("feed-"), seen: map[sandbox.ID]sandboxdb.Change{}}
}

// since returns the changes after a number. complete is false if some may be missing.
func (f *changeFeed) since(after int64) (list []sandbox.ID, next int64, cursor feedCursor, complete bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	first := f.next - int64(len(f.events))
	if after < max(first, f.reset) || after > f.next {
		return nil, f.next, f.cursor, false
	}
	return slices.Clone(f.events[after-first:]), f.next, f.cursor, true
}

func (f *changeFeed) add(list []sandbox.ID, all, busy bool, cursor feedCursor) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.cursor = cursor
	f.busy = busy
	f.events = append(f.events, list...)
	f.next += int64(len(list))
	if all {
		f.next++
		f.reset = f.next
		f.events = nil
	}
	f.events = f.events[max(0, len(f.events)-feedRetention):]
	f.polls = slices.DeleteFunc(f.polls, func(p feedPoll) bool { return p.at > cursor.at || p.at < cursor.at-maxCursorAge.Microseconds() })
	f.polls = append(f.polls, feedPoll{cursor.at, f.next})
}

// pollChanges reads changed rows, unless another request has just done so.
func (svc *Service) pollChanges(ctx context.Context) error {
	f := svc.feed
	f.polling.Lock()
	defer f.polling.Unlock()
	if time.Since(f.at) < min(feedPollInterval+time.Duration(f.rows)*feedTimePerRow, feedMaxInterval) {
		return nil
	}
	var list []sandboxdb.Change
	var now time.Time
	var revoked int64
	idle := f.from.IsZero() || time.Since(f.at) > feedOverlap
	err := svc.DB.View(ctx, func(tx *store.Tx) (err error) {
		now = tx.Now
		from := f.from
		if idle {
			from = now
		}
		if revoked, err = sandboxdb.Revocations(ctx, tx); err != nil {
			return err
		}
		list, err = sandboxdb.ChangedSince(ctx, tx, from.Add(-feedOverlap), feedMaxRows)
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
		if c.At.Before(now.Add(-2 * feedOverlap)) {
			delete(f.seen, id)
		}
	}
	f.add(fresh, idle || len(list) == feedMaxRows || revoked != f.revoked, len(list) >= feedPageSize, newCursor(now, revoked, list))
	f.at = time.Now()
	f.from = now
	f.revoked = revoked
	f.rows = len(list)
	return nil
}

// serveRouteEvents is a long poll for the changes after a proxy's position in the feed.
func (svc *Service) serveRouteEvents(r *http.Request) (a roleapi.RouteEvents, err error) {
	q := r.URL.Query()
	after, err := strconv.ParseInt(cmp.Or(q.Get("after"), "0"), 10, 64)
	if err != nil || after < 0 {
		return a, fault.New(fault.InvalidInput, "after %.20q: must be a number returned by this feed", q.Get("after"))
	}
	wait, err := strconv.Atoi(cmp.Or(q.Get("wait"), "0"))
	if err != nil || wait < 0 {
		return a, fault.New(fault.InvalidInput, "wait %.20q: must be a number of seconds", q.Get("wait"))
	}
	ctx, cancel := context.WithTimeout(r.Context(), min(feedMaxWait, time.Duration(wait)*time.Second+time.Millisecond))
	defer cancel()
	ctx, stop := serve.UntilShutdown(ctx)
	defer stop()
	a = roleapi.RouteEvents{Envelope: httpapi.OK(r, ""), SandboxIDs: []string{}}
	for a.Feed, a.Next = q.Get("feed"), after; ; {
		if err := svc.advance(context.WithoutCancel(r.Context()), &a); err != nil {
			return a, err
		}
		if a.Reset || len(a.SandboxIDs) > 0 || backoff.Sleep(ctx, feedPollInterval) != nil {
			return a, nil
		}
	}
}

// advance moves the position of a to the end of this master's feed, and adds the changes in between.
func (svc *Service) advance(ctx context.Context, a *roleapi.RouteEvents) error {
	if err := svc.pollChanges(ctx); err != nil {
		return err
	}
	feedID, from := parseFeedName(a.Feed)
	after, known := a.Next, feedID == svc.feed.id
	if !known {
		if after, known = svc.feed.position(from); known {
			// The response repeats a few events. A proxy that alternates between masters must not spin on them.
			_ = backoff.Sleep(ctx, feedPollInterval) // This context does not end.
		}
	}
	list, next, cursor, complete := svc.feed.since(after)
	if complete && known {
		// A page keeps the old cursor, from which another master sends all at once.
		if len(list) > feedPageSize && feedID == svc.feed.id {
			list = list[:feedPageSize]
			next = after + feedPageSize
			cursor = from
		}
		for _, id := range list {
			a.SandboxIDs = append(a.SandboxIDs, string(id))
		}
		a.Feed = cursor.name(svc.feed.id)
		a.Next = next
		return nil
	}
	a.Feed = cursor.name(svc.feed.id)
	a.Next = next
	ids, complete, err := svc.changedSince(ctx, from)
	a.SandboxIDs = append(a.SandboxIDs, ids...)
	a.Reset = !complete
	return err
}
