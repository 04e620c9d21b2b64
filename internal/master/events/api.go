package events

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"time"
	"uuid"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/platform/openapi"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/eventdb"
)

const (
	maxPage        = 1000
	maxWaitSeconds = 60
	maxOffset      = 1_000_000
)

// Routes returns the route of the event log.
func (f *Feed) Routes() []httpapi.Route {
	return httpapi.Tagged("events",
		httpapi.Read.Route("GET", roleapi.PathEvents, "List events, newest first, or follow them from a cursor.",
			httpapi.Handler{Out: openapi.JSON(client.EventsResponse{}), Serve: httpapi.OrError(f.serveList)},
			TypeParam, httpapi.Query("subject", "filter by an object's ID"), httpapi.OwnParam, httpapi.LimitParam,
			httpapi.Query("after", "a cursor; list the events after it, oldest first"),
			httpapi.Integer("wait", "with after, the seconds to wait for an event, up to 60"),
			httpapi.Boolean("oldest_first", "true: without after, start at the oldest retained event"),
			httpapi.Integer("offset", "without after, the number of events to skip")),
	)
}

// TypeParam filters a list by the types of its events.
var TypeParam = openapi.Param{Name: "type", Description: "filter by a type such as sandbox.paused, or a kind such as sandbox; may be repeated", Type: "array"}

func formatCursor(c eventdb.Cursor) string {
	return strings.TrimSuffix(strconv.FormatInt(c.Seq, 10)+"_"+c.ID, "_")
}

func parseCursor(given string) (c eventdb.Cursor, err error) {
	number, id, _ := strings.Cut(given, "_")
	c.ID = id
	c.Seq, err = strconv.ParseInt(number, 10, 64)
	_, idErr := uuid.Parse(id)
	if given != "0" && (err != nil || c.Seq < 1 || idErr != nil) {
		return c, fault.New(fault.InvalidInput, "after %.64q: not a cursor of events", given)
	}
	return c, nil
}

func parseNumber(q url.Values, name string, most int) (int, error) {
	n, err := strconv.Atoi(cmp.Or(q.Get(name), "0"))
	if err != nil || n < 0 || n > most {
		return 0, fault.New(fault.InvalidInput, "%s %.20q: must be 0 to %d", name, q.Get(name), most)
	}
	return n, nil
}

// page is the result of a list request.
type page struct {
	encoded [][]byte
	next    eventdb.Cursor
}

// serveList joins the events' JSON, so that a follower costs no encoding.
func (f *Feed) serveList(w http.ResponseWriter, r *http.Request) error {
	p, err := f.list(r)
	if err != nil {
		return err
	}
	empty, err := json.Marshal(client.EventsResponse{Envelope: httpapi.OK(r, ""), Cursor: formatCursor(p.next), Data: []client.Event{}})
	if err != nil {
		return err
	}
	const end = "]}" // Data is the last field
	w.Header().Set("Content-Type", "application/json")
	body := bodies.Get().(*bytes.Buffer)
	body.Reset()
	body.Write(empty[:len(empty)-len(end)])
	for i, e := range p.encoded {
		if i > 0 {
			body.WriteByte(',')
		}
		body.Write(e)
	}
	body.WriteString(end + "\n")
	w.Header().Set("Content-Length", strconv.Itoa(body.Len()))
	_, _ = w.Write(body.Bytes()) // a follower that has left keeps its previous cursor
	if body.Cap() <= 2*eventdb.MaxPageBytes {
		bodies.Put(body)
	}
	return nil
}

// bodies reuses the buffers of responses, since every follower needs one at each poll.
var bodies = sync.Pool{New: func() any { return new(bytes.Buffer) }}

func (f *Feed) list(r *http.Request) (p page, _ error) {
	ctx, q := r.Context(), r.URL.Query()
	limit, errLimit := httpapi.ParseLimit(r)
	wait, errWait := parseNumber(q, "wait", maxWaitSeconds)
	offset, errOffset := parseNumber(q, "offset", maxOffset)
	oldestFirst, errOrder := httpapi.ParseBool(q, "oldest_first")
	own, errOwn := httpapi.ParseBool(q, "own")
	subject, errSubject := httpapi.ParseText(q, "subject")
	if err := cmp.Or(errLimit, errWait, errOffset, errOrder, errOwn, errSubject, CheckTypes(q["type"])); err != nil {
		return p, err
	}
	filter := eventdb.Filter{Owner: httpapi.TenantFilter(ctx), Types: q["type"], Subject: subject}
	if own {
		filter.Owner = new(auth.PrincipalOf(ctx).Tenant)
	}
	if q.Has("after") && offset > 0 || !q.Has("after") && wait > 0 {
		return p, fault.New(fault.InvalidInput, "wait needs the parameter after, and offset excludes it")
	}
	if wait == 0 {
		_ = f.Publish(ctx) // shows the caller's own changes at once; with a full disk, the log can still be read
	}
	if !q.Has("after") {
		return f.read(ctx, filter, nil, eventdb.Page{NewestFirst: !oldestFirst, Offset: offset, Limit: limit, Whole: true})
	}
	after, err := parseCursor(q.Get("after"))
	if err != nil {
		return p, err
	}
	return f.follow(ctx, filter, after, limit, time.Duration(wait)*time.Second)
}

// follow returns the events after a cursor, as soon as there are any.
func (f *Feed) follow(ctx context.Context, filter eventdb.Filter, after eventdb.Cursor, limit int, wait time.Duration) (p page, err error) {
	waiting, stop := serve.UntilShutdown(ctx)
	defer stop()
	for timeout := time.After(wait); ; after = p.next {
		w := f.recent.Load()
		if n := after.Seq - w.start.Seq; wait > 0 && n >= 0 && n <= int64(len(w.entries)) && w.at(int(n)) == after {
			p = pageOf(w.entries[n:], filter, limit, w.at(len(w.entries)))
		} else {
			p, err = f.read(ctx, filter, &after, eventdb.Page{After: after.Seq, Limit: limit})
		}
		if err != nil || len(p.encoded) > 0 || wait == 0 {
			return p, err
		}
		select {
		case <-w.replaced:
		case <-timeout:
			return p, nil
		case <-waiting.Done():
			return p, context.Cause(ctx) // nil at a shutdown
		}
	}
}

// pageOf selects from entries that end at the position end.
func pageOf(entries []entry, filter eventdb.Filter, limit int, end eventdb.Cursor) page {
	p, size := page{next: end, encoded: make([][]byte, 0, min(len(entries), limit))}, 0
	for i := range entries {
		if e := &entries[i]; filter.Matches(&e.Event) {
			if p.encoded, size = append(p.encoded, e.encoded), size+len(e.encoded); len(p.encoded) == limit || size > eventdb.MaxPageBytes {
				p.next = e.Cursor
				break
			}
		}
	}
	return p
}

// read gets a page from the database, and checks the cursor after unless that is nil.
func (f *Feed) read(ctx context.Context, filter eventdb.Filter, after *eventdb.Cursor, part eventdb.Page) (p page, _ error) {
	list, err := store.Read(ctx, f.db, func(tx *store.Tx) (list []eventdb.Event, err error) {
		if after != nil {
			if err := eventdb.Check(ctx, tx, *after); err != nil {
				return nil, err
			}
		}
		list, p.next, err = eventdb.List(ctx, tx, filter, part)
		return list, err
	})
	entries := f.encode(ctx, list)
	if after != nil {
		return pageOf(entries, filter, part.Limit, p.next), err
	}
	for _, e := range entries {
		p.encoded = append(p.encoded, e.encoded)
	}
	return p, err
}
