// Package events publishes the events that transactions have queued, and serves them to followers.
package events

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/master/sweep"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/platform/logs"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/eventdb"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

const (
	pollInterval = 250 * time.Millisecond
	batchSize    = 256
	// Followers that are further behind than recentBytes read the database.
	recentBytes = 4 << 20
)

// Feed polls the event log once for all of a master's followers.
type Feed struct {
	db             *masterdb.DB
	log            *slog.Logger
	hostStaleAfter time.Duration
	started        time.Time

	recent atomic.Pointer[window]
}

// window is the end of the log. It is immutable.
type window struct {
	start    eventdb.Cursor // precedes the entries
	entries  []entry
	size     int
	replaced chan struct{}
}

// entry is an event with its JSON, which all followers share.
type entry struct {
	eventdb.Event
	encoded []byte
}

// unread is the start of the window until the first poll. No cursor equals it.
var unread = eventdb.Cursor{Seq: -1}

// New returns a Feed. It does no I/O.
func New(db *masterdb.DB, log *slog.Logger, hostStaleAfter time.Duration) *Feed {
	f := &Feed{db: db, log: log, hostStaleAfter: hostStaleAfter, started: time.Now()}
	f.recent.Store(&window{start: unread, replaced: make(chan struct{})})
	return f
}

// at returns the position after the first n entries.
func (w *window) at(n int) eventdb.Cursor {
	if n == 0 {
		return w.start
	}
	return w.entries[n-1].Cursor
}

// Run polls until ctx ends.
func (f *Feed) Run(ctx context.Context) {
	for failing := false; ; {
		err := errors.Join(f.Publish(ctx), f.advance(ctx))
		if err != nil && !failing && ctx.Err() == nil {
			f.log.WarnContext(ctx, "failed to publish events; will retry", logs.Err(err))
		}
		if failing = err != nil; backoff.Sleep(ctx, pollInterval) != nil {
			return
		}
	}
}

// Publish moves the events of committed changes to the log. It leaves the rest of a long queue to the next call.
func (f *Feed) Publish(ctx context.Context) error {
	more, err := store.Read(ctx, f.db, func(tx *store.Tx) (bool, error) { return eventdb.Queued(ctx, tx) })
	for i := 0; more && err == nil && i < sweep.MaxPages; i++ {
		err = f.db.Update(ctx, func(tx *store.Tx) error {
			n, err := eventdb.Publish(ctx, tx, f.db.Operator.ID(), batchSize)
			more = n == batchSize
			return err
		})
	}
	return ignore.Error(err, store.ErrLostRace) // another master is at work
}

// advance extends the window to the end of the log, and wakes the followers.
func (f *Feed) advance(ctx context.Context) error {
	for {
		old := f.recent.Load()
		end, next := old.at(len(old.entries)), *old
		var added []eventdb.Event
		var head eventdb.Cursor
		err := f.db.View(ctx, func(tx *store.Tx) (err error) {
			head, err = eventdb.Head(ctx, tx)
			if err != nil || head == end {
				return err
			}
			if err = eventdb.Check(ctx, tx, end); err == nil {
				added, _, err = eventdb.List(ctx, tx, eventdb.Filter{}, eventdb.Page{After: end.Seq, Limit: maxPage})
			} else if errors.Is(err, fault.EventCursorExpired) { // the first poll, or a rewound database
				next, err = window{start: head}, nil
			}
			return err
		})
		if err != nil || len(added) == 0 && next.replaced != nil {
			return err
		}
		for _, e := range f.encode(ctx, added) {
			next.entries, next.size = append(next.entries, e), next.size+len(e.encoded)
		}
		for next.size > recentBytes {
			first := next.entries[0]
			next.start, next.entries, next.size = first.Cursor, next.entries[1:], next.size-len(first.encoded)
		}
		next.replaced = make(chan struct{})
		f.recent.Store(&next)
		close(old.replaced)
		if next.at(len(next.entries)) == head {
			return nil
		}
	}
}

func (f *Feed) encode(ctx context.Context, list []eventdb.Event) []entry {
	view, entries := f.Viewer(ctx), make([]entry, len(list))
	for i, e := range list {
		encoded, _ := json.Marshal(view(e)) // strings and numbers always encode
		e.Detail, e.Labels = nil, nil       // no filter reads them
		entries[i] = entry{e, encoded}
	}
	return entries
}

// Viewer returns a function that converts events for the API. Do not call that in a transaction.
func (f *Feed) Viewer(ctx context.Context) func(eventdb.Event) client.Event {
	nameOf := f.db.TenantNamer(ctx)
	return func(e eventdb.Event) client.Event {
		v := client.Event{
			ID: e.ID, Sequence: e.Seq, Cursor: formatCursor(e.Cursor), Type: e.Type, At: httpapi.Timestamp(e.At), Subject: e.Subject,
			From: e.From, Reason: e.Reason, Detail: e.Detail, Labels: e.Labels, E2BType: e.E2BType,
		}
		if e.Seq == 0 { // a test event is not in the log
			v.Cursor = ""
		}
		if e.Owner != eventdb.NoOwner {
			v.Tenant, v.TenantID = nameOf(e.Owner), string(f.db.Operator.IDOfOwner(e.Owner))
		}
		return v
	}
}

// SweepSteps returns the step that reports silent hosts.
func (f *Feed) SweepSteps() []sweep.Step {
	return []sweep.Step{{Lock: "paddock_master_events", Run: f.announceSilentHosts}}
}

func (f *Feed) announceSilentHosts(ctx context.Context) error {
	if time.Since(f.started) < f.hostStaleAfter { // they may have had no master to report to
		return nil
	}
	return f.db.Update(ctx, func(tx *store.Tx) error { return sandboxdb.AnnounceSilentHosts(ctx, tx, tx.Now.Add(-f.hostStaleAfter)) })
}
