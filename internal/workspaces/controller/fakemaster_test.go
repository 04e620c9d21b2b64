package controller

import (
	"bufio"
	"context"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/id"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/workspaces/nodelink"
)

const (
	routeCreate  = "POST /cube/sandbox"
	routeInfo    = "GET /cube/sandbox/info"
	routeForward = "POST /cube/sandbox/forward"
	routeRevoke  = "POST /cube/sandbox/revoke"
)

// fakeMaster is the transport of a client, and answers the calls that a controller makes.
type fakeMaster struct {
	nodeRevision int // of new sandboxes

	mu      sync.Mutex
	nodes   map[string]*fakeNode // by the create's request id
	revoked map[string]bool
	hooks   map[string]func(*http.Request) error // by route; an error is the response
}

func newFakeMaster() *fakeMaster {
	return &fakeMaster{nodes: map[string]*fakeNode{}, revoked: map[string]bool{}, hooks: map[string]func(*http.Request) error{}}
}

// before calls hook before each request to a route. Nil removes the hook.
func (m *fakeMaster) before(route string, hook func(*http.Request) error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.hooks[route] = hook
}

func (m *fakeMaster) node(requestID string) *fakeNode {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.nodes[requestID]
}

// sandboxes returns how many sandboxes exist.
func (m *fakeMaster) sandboxes() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.nodes)
}

func (m *fakeMaster) find(r *http.Request) (*fakeNode, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, n := range m.nodes {
		if n.box.SandboxID == r.URL.Query().Get("sandbox_id") {
			return n, nil
		}
	}
	return nil, fault.New(fault.SandboxNotFound, "sandbox")
}

func (m *fakeMaster) RoundTrip(r *http.Request) (*http.Response, error) {
	route := r.Method + " " + r.URL.Path
	m.mu.Lock()
	hook := m.hooks[route]
	m.mu.Unlock()
	var body any
	var err error
	if hook != nil {
		err = hook(r)
	}
	if err == nil {
		body, err = m.respond(route, r)
	}
	if stream, ok := body.(net.Conn); ok {
		return &http.Response{StatusCode: http.StatusOK, Body: stream}, nil
	}
	w := httptest.NewRecorder()
	if err != nil {
		serve.WriteError(w, r, err)
	} else {
		serve.WriteJSON(w, http.StatusOK, body)
	}
	return w.Result(), nil
}

func (m *fakeMaster) respond(route string, r *http.Request) (any, error) {
	switch route {
	case routeCreate:
		return m.create(r)
	case routeRevoke:
		var request client.SandboxRevokeRequest
		err := json.NewDecoder(r.Body).Decode(&request)
		m.remove(request.CreateRequestID)
		return struct{}{}, err
	case routeInfo, routeForward:
		n, err := m.find(r)
		if err != nil {
			return nil, err
		}
		if route == routeForward {
			return n.forward(r), nil
		}
		return client.SandboxResponse{Sandbox: &n.box}, nil
	}
	return struct{}{}, nil // volumes and lists
}

func (m *fakeMaster) create(r *http.Request) (any, error) {
	var request client.SandboxCreateRequest
	if err := json.NewDecoder(r.Body).Decode(&request); err != nil {
		return nil, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.revoked[request.RequestID] {
		return nil, fault.New(fault.RequestRevoked, "create")
	}
	if m.nodes[request.RequestID] == nil {
		m.nodes[request.RequestID] = newFakeNode(client.Sandbox{SandboxID: id.New("i"), Status: client.SandboxRunning, AccessToken: "token"})
		m.nodes[request.RequestID].revision = m.nodeRevision
	}
	return client.SandboxResponse{Sandbox: &m.nodes[request.RequestID].box}, nil
}

func (m *fakeMaster) remove(requestID string) {
	m.mu.Lock()
	n := m.nodes[requestID]
	delete(m.nodes, requestID)
	m.revoked[requestID] = true
	m.mu.Unlock()
	if n != nil {
		n.cutLinks()
	}
}

// forward connects the request's body and the returned stream to the Node, as the guest would.
func (n *fakeNode) forward(r *http.Request) net.Conn {
	near, far := net.Pipe()
	ctx, cut := context.WithCancel(r.Context())
	context.AfterFunc(ctx, func() { _ = far.Close() })
	n.update(func() { n.links = append(n.links, cut) })
	go func() {
		_, _ = io.Copy(near, r.Body)
		_ = r.Body.Close()
	}()
	go func() {
		defer cut()
		buffered := bufio.NewReader(far)
		upgrade, err := http.ReadRequest(buffered)
		if err != nil {
			return
		}
		_, _ = io.WriteString(far, "HTTP/1.1 101 Switching Protocols\r\n\r\n")
		if conn := nodelink.Resume(far, buffered); upgrade.URL.Query().Get("link") == nodelink.LinkControl {
			nodelink.Serve(ctx, conn, n)
		} else if link, err := nodelink.NewGatewayConn(ctx, conn); err == nil {
			n.update(func() { n.gateway = link })
			<-ctx.Done()
		}
	}()
	return near
}
