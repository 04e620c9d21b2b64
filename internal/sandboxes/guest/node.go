package guest

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"syscall"

	"connectrpc.com/connect"

	"github.com/paddock-dev/paddock/internal/fault"
)

// bridgeBuffer is large because agent packages pass through it, and system calls are expensive under gVisor.
const bridgeBuffer = 256 << 10

// Node describes the program to which the guest hands upgraded connections.
type Node struct {
	Command  []string // gets its listener as descriptor 3
	Path     string   // of the upgrade request
	Protocol string   // in its Upgrade header
	StateDir string
}

// nodeProcess is the Node of a Workspace. It is a process of its own so that other sandboxes do not
// pay for it, and so that its crash does not end the sandbox.
type nodeProcess struct {
	Node
	mu    sync.Mutex
	child *child // nil before the first link
}

// bridgeNode passes an upgrade request to the Node, and then connects the two.
func (g *Guest) bridgeNode(w http.ResponseWriter, r *http.Request) {
	generation := g.generation.current()
	switch token := g.settings.current().token; {
	case token == "" || !equalSecret(r.Header.Get("X-Access-Token"), token):
		// Without a token, the agent could call the guest and become root.
		httpError(w, apiErrorf(connect.CodePermissionDenied, fault.InvalidInput, "the Node needs a sandbox that was created secure, and its access token"))
		return
	case r.Header.Get("Upgrade") != g.node.Protocol || r.ProtoMajor != 1:
		httpError(w, badInput("the Node needs HTTP/1.1 and the header Upgrade: %s", g.node.Protocol))
		return
	}
	node, err := g.dialNode(r.Context())
	if err != nil {
		httpError(w, apiErrorf(connect.CodeInternal, fault.RuntimeFailed, "start the Node: %s", err.Error()))
		return
	}
	defer node.Close()
	client, buffered, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return
	}
	defer client.Close()
	// A restored or cloned sandbox must not continue the links of its origin.
	defer context.AfterFunc(generation, func() { reset(client); reset(node) })()
	forwarded := &http.Request{Method: http.MethodGet, URL: r.URL, Host: "node", Header: http.Header{"Connection": {"Upgrade"}, "Upgrade": {g.node.Protocol}}}
	if forwarded.Write(node) != nil {
		return
	}
	var copying sync.WaitGroup
	readAhead := io.LimitReader(buffered, int64(buffered.Reader.Buffered()))
	copying.Go(func() {
		_, _ = io.Copy(node, readAhead) // if it fails, so does the copy below
		copyAndClose(node, client)
	})
	copyAndClose(client, node)
	copying.Wait()
}

// copyAndClose copies one direction of a link and then closes both ends, since a half-open link is useless.
func copyAndClose(to, from net.Conn) {
	// The wrappers hide ReadFrom and WriteTo, which ignore the buffer.
	_, _ = io.CopyBuffer(struct{ io.Writer }{to}, struct{ io.Reader }{from}, make([]byte, bridgeBuffer))
	_, _ = to.Close(), from.Close()
}

// dialNode connects to the Node, and starts it first unless it is running.
func (g *Guest) dialNode(ctx context.Context) (net.Conn, error) {
	socket := filepath.Join(g.root, g.node.StateDir, "link", "socket")
	g.node.mu.Lock()
	defer g.node.mu.Unlock()
	if g.node.child != nil {
		conn, err := new(net.Dialer).DialContext(ctx, "unix", socket)
		if !errors.Is(err, syscall.ECONNREFUSED) && !errors.Is(err, fs.ErrNotExist) {
			return conn, err
		}
		// Only one Node at a time may have the journal.
		_ = g.reaper.signal(g.node.child, syscall.SIGKILL) // it has usually exited
		select {
		case <-g.node.child.done:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		g.log.Warn("restarting the Node", slog.Int("waitStatus", int(g.node.child.status)))
	}
	if err := g.startNode(socket); err != nil {
		return nil, err
	}
	return new(net.Dialer).DialContext(ctx, "unix", socket)
}

// startNode gives the Node a socket that already listens, so that a link need not wait for its start.
func (g *Guest) startNode(socket string) error {
	dir := filepath.Dir(socket)
	if err := errors.Join(os.MkdirAll(filepath.Dir(dir), 0o755), os.RemoveAll(dir), os.Mkdir(dir, 0o700)); err != nil {
		return err
	}
	listener, err := net.ListenUnix("unix", &net.UnixAddr{Name: socket})
	if err != nil {
		return err
	}
	listener.SetUnlinkOnClose(false)
	defer listener.Close()
	file, err := listener.File()
	if err != nil {
		return err
	}
	defer file.Close()
	null, err := os.Open(os.DevNull)
	if err != nil {
		return err
	}
	defer null.Close()
	variables, err := environment(g.settings.current(), launchSpec{user: account{name: "root", home: "/root"}}, g.hostname(), nil)
	if err != nil {
		return err
	}
	attr := &syscall.ProcAttr{Dir: "/", Files: []uintptr{null.Fd(), uintptr(syscall.Stderr), uintptr(syscall.Stderr), file.Fd()}, Sys: &syscall.SysProcAttr{Setsid: true}}
	for name, value := range variables {
		attr.Env = append(attr.Env, name+"="+value)
	}
	started, err := g.reaper.spawn(func() (family, error) {
		pid, err := syscall.ForkExec(g.node.Command[0], g.node.Command, attr)
		return family{pid: pid, session: pid}, err
	})
	if err == nil {
		g.node.child = started
	}
	return err
}
