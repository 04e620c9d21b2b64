package workspacehttp

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/openapi"
	"github.com/paddock-dev/paddock/internal/workspaces/cloud"
	"github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

const (
	headerLastEvent = "Last-Event-ID"
	mediaEvents     = "text/event-stream"
)

func eventsRoute() route {
	rt := rawRoute(http.MethodGet, runPath+"/thread/events",
		"Follow a thread as server-sent events: entry (an Entry, whose seq is the id), run (a Run), then end, or error (a Refusal)",
		openapi.Bytes(mediaEvents), followThread)
	rt.Params = []openapi.Param{
		{Name: headerLastEvent, Header: true, Type: "integer", Description: "seq of the last entry received; overrides after"},
		{Name: "after", Type: "integer", Description: "seq of the last entry received; default 0"},
	}
	return rt
}

func followThread(w http.ResponseWriter, r *request, h handler) error {
	after, err := strconv.ParseInt(cmp.Or(r.Header.Get(headerLastEvent), r.URL.Query().Get("after"), "0"), 10, 64)
	if err != nil || after < 0 {
		return badField(fault.InvalidInput, "after", "or "+headerLastEvent+" must be the seq of an entry")
	}
	changed, stop := h.store.WatchRun(r.run()) // before the first read, so that no commit is missed
	defer stop()
	f := &follower{handler: h, w: w, conn: http.NewResponseController(w), r: r, after: after, changed: changed}
	first, err := f.read()
	if err != nil {
		return err
	}
	release, err := h.streams.admit(r.caller.Tenant)
	if err != nil {
		return err
	}
	defer release()
	w.Header().Set("Content-Type", mediaEvents)
	w.Header().Set("X-Accel-Buffering", "no") // for nginx
	if r.Method == http.MethodHead {
		return nil
	}
	if err := f.follow(first); err != nil {
		f.event("error", errorBody(w, r.Request, fault.Of(err).HTTPStatus(), err))
	}
	return nil
}

// follower is one event stream. It holds one page of entries, and no database connection while it
// waits or writes.
type follower struct {
	handler
	w       http.ResponseWriter
	conn    *http.ResponseController
	r       *request
	changed <-chan struct{}

	after    int64  // the last entry sent
	lastRun  []byte // the last run sent
	writeErr error  // set once a write fails, because the client disconnected or stalled
}

// read also checks that the user is still a member.
func (f *follower) read() (cloud.RunProgress, error) {
	return cloud.DoRequest(f.r.Context(), f.store, f.r.caller, cloud.FollowRun{Run: f.r.run(), After: f.after})
}

// follow streams until the run and its publication are done, the client disconnects or the server stops. It returns only errors
// that should be sent to the client.
func (f *follower) follow(p cloud.RunProgress) (err error) {
	poll, keepAlive := time.NewTicker(f.streams.Poll), time.NewTicker(f.streams.KeepAlive)
	defer poll.Stop()
	defer keepAlive.Stop()
	backlog := make(chan struct{})
	close(backlog)
	for ; err == nil; p, err = f.read() {
		more := f.changed
		if caughtUp := f.send(p); !caughtUp {
			more = backlog
		} else if p.Run.State == workspace.RunDone && !p.Run.Publication.Pending() {
			f.event("end", struct{}{})
			return nil
		}
		if f.writeErr != nil || f.conn.Flush() != nil {
			break
		}
		select {
		case <-f.r.Context().Done():
			return nil
		case <-f.streams.Shutdown:
			return nil
		case <-keepAlive.C:
			if _, err := f.auth.identify(f.r.Context(), f.r.Header); err != nil { // a JWT expires, and a key can be revoked
				return err
			}
			f.write(": keep-alive\n\n")
		case <-poll.C:
		case <-more:
		}
	}
	return err
}

// send writes a page. It writes the run only after the last entry, so that a client that sees a
// state has seen everything that led to it.
func (f *follower) send(p cloud.RunProgress) (caughtUp bool) {
	for _, e := range p.Entries {
		f.write("id: %d\n", e.Seq)
		f.event("entry", showEntry(p.Run.Thread, e))
		f.after = e.Seq
	}
	if f.after < p.Run.Thread.Length {
		return false
	}
	if run := f.encode(showRun(f.r, p.Run)); !bytes.Equal(run, f.lastRun) {
		f.lastRun = run
		f.event("run", json.RawMessage(run))
	}
	return true
}

// encode returns one line: json.Marshal also compacts the records that agents wrote.
func (f *follower) encode(v any) []byte {
	data, err := json.Marshal(v)
	f.writeErr = cmp.Or(f.writeErr, err)
	return data
}

func (f *follower) event(name string, v any) { f.write("event: %s\ndata: %s\n\n", name, f.encode(v)) }

func (f *follower) write(format string, args ...any) {
	if f.writeErr == nil {
		_ = f.conn.SetWriteDeadline(time.Now().Add(f.streams.WriteTimeout)) // a writer without a connection cannot stall
		_, f.writeErr = fmt.Fprintf(f.w, format, args...)
	}
}
