package controller

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/platform/id"
	"github.com/paddock-dev/paddock/internal/workspaces/nodelink"
)

// fakeNode completes clones and installs at once. Its session writes what the test tells it to.
type fakeNode struct {
	box client.Sandbox

	mu          sync.Mutex
	changed     chan struct{}
	links       []func() // each cuts one
	incarnation string
	gateway     *http.ClientConn
	events      []nodelink.Event
	last, acked map[string]uint64 // sequences by execution
	ended       map[string]bool
	session     string
	commands    []nodelink.Command // each id once
	leftover    []string           // reported as unfinished
	dropAcks    bool
	revision    int // 0: the current one
}

func newFakeNode(box client.Sandbox) *fakeNode {
	return &fakeNode{
		box: box, changed: make(chan struct{}), incarnation: id.New(""),
		last: map[string]uint64{}, acked: map[string]uint64{}, ended: map[string]bool{},
	}
}

func (n *fakeNode) update(change func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	change()
	close(n.changed)
	n.changed = make(chan struct{})
}

func (n *fakeNode) cutLinks() {
	n.update(func() {
		for _, cut := range n.links {
			cut()
		}
		n.links = nil
	})
}

func testRecord(i int) string { return fmt.Sprintf(`{"type":"update","n":%d}`, i) }

// say adds the session's next records, which testRecord numbers by their sequence.
func (n *fakeNode) say(count int) {
	n.update(func() {
		for range count {
			n.emit(n.session, nodelink.Event{Record: testRecord(int(n.last[n.session]) + 1)})
		}
	})
}

func (n *fakeNode) emit(execution string, e nodelink.Event) {
	n.last[execution]++
	e.ExecutionID, e.Sequence = execution, n.last[execution]
	if e.Result != nil {
		e.Result.Incarnation, n.ended[execution] = n.incarnation, true
	}
	n.events = append(n.events, e)
}

func (n *fakeNode) status() nodelink.Status {
	s := nodelink.Status{Unfinished: slices.Clone(n.leftover)}
	for execution, last := range n.last {
		if !n.ended[execution] || n.acked[execution] < last {
			s.Unfinished = append(s.Unfinished, execution)
		}
	}
	return s
}

func (n *fakeNode) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path == nodelink.PathEvents {
		n.stream(w, r)
		return
	}
	var in struct {
		nodelink.Command
		Input   nodelink.Input `json:"input"`
		Through uint64         `json:"through"`
	}
	_ = json.NewDecoder(r.Body).Decode(&in) // some calls have no body
	var out any = struct{}{}
	n.update(func() {
		switch r.URL.Path {
		case nodelink.PathHello:
			out = nodelink.Welcome{Version: nodelink.Version, Revision: cmp.Or(n.revision, nodelink.Revision), Incarnation: n.incarnation, Status: n.status()}
		case nodelink.PathStatus, nodelink.PathBind:
			out = n.status()
		case nodelink.PathStart:
			n.start(in.ExecutionID, in.Input)
		case nodelink.PathCommand:
			n.command(in.Command)
		case nodelink.PathAck:
			if !n.dropAcks {
				n.acked[in.ExecutionID] = in.Through
			}
		}
	})
	_ = json.NewEncoder(w).Encode(out)
}

func (n *fakeNode) start(execution string, in nodelink.Input) {
	switch {
	case n.last[execution] > 0:
	case in.Session != nil:
		n.session = execution
		n.emit(execution, nodelink.Event{Record: testRecord(1)})
	case in.Clone != nil:
		n.emit(execution, nodelink.Event{Result: &nodelink.Result{Commit: strings.Repeat("c", 40)}})
	default:
		n.emit(execution, nodelink.Event{Result: &nodelink.Result{Plugins: []nodelink.PluginResult{{ID: in.Install[0].ID}}}})
	}
}

func (n *fakeNode) command(c nodelink.Command) {
	if slices.ContainsFunc(n.commands, func(old nodelink.Command) bool { return old.CommandID == c.CommandID }) {
		return
	}
	if n.commands = append(n.commands, c); c.End != "" {
		n.emit(c.ExecutionID, nodelink.Event{Result: &nodelink.Result{Reason: c.End}})
	}
}

func (n *fakeNode) stream(w http.ResponseWriter, r *http.Request) {
	for sent := 0; ; {
		n.mu.Lock()
		due := slices.DeleteFunc(slices.Clone(n.events[sent:]), func(e nodelink.Event) bool { return e.Sequence <= n.acked[e.ExecutionID] })
		changed := n.changed
		sent = len(n.events)
		n.mu.Unlock()
		for _, e := range due {
			_ = json.NewEncoder(w).Encode(e)
		}
		_ = http.NewResponseController(w).Flush()
		select {
		case <-changed:
		case <-r.Context().Done():
			return
		}
	}
}
