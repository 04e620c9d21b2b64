// Package streams tests commands, ports and logs through load balancers, cut connections and restarts.
package streams

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"strings"
	"sync"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/network/networktest"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/tier"
)

func init() {
	tier.IntegrationPackage()
	networktest.IsolateProcess()
}

const (
	echoPort = 7000
	// startCommand echoes on echoPort, and logs what is written to /tmp/log.
	startCommand = "touch /tmp/log; nc -ll -p 7000 -e cat & exec tail -f /tmp/log"
)

// rig is a cluster, as one test reaches it at one address.
type rig struct {
	*cluster.Cluster
	t       *testing.T
	address string
}

func start(t *testing.T, o cluster.Options) rig {
	c := cluster.Start(t, o)
	c.AddTemplate("box", service.BusyboxImage(t, c.Registry, "cat", "head", "nc", "seq", "sleep", "tail", "touch", "tee"), "--writable-layer-size", "32Mi", "--memory", "256Mi")
	address := strings.TrimPrefix(c.Getenv("PADDOCK_ADDRESS"), "http://")
	if address == "" {
		address = c.Getenv("PADDOCK_MASTER_LISTEN")
	}
	return rig{c, t, address}
}

// through returns the rig for a subtest whose clients use another address.
func (r rig) through(t *testing.T, address string) rig {
	c := r.For(t)
	c.Setenv("PADDOCK_ADDRESS=http://" + address)
	c.Master = client.New("http://"+address, c.APIKey)
	return rig{c, t, address}
}

func (r rig) create(flags ...string) string {
	r.t.Helper()
	id := strings.TrimSpace(r.Must(append([]string{"sandbox", "create", "box"}, flags...)...))
	r.t.Cleanup(func() { r.Check(r.Master.DeleteSandbox(context.Background(), id)) })
	return id
}

// createServer creates a sandbox that runs startCommand.
func (r rig) createServer() string {
	r.t.Helper()
	created, err := r.Master.CreateSandbox(r.t.Context(), client.SandboxCreateRequest{
		TemplateID: "box", Containers: []client.Container{{Command: []string{"sh", "-c", startCommand}}},
	})
	r.Check(err)
	r.t.Cleanup(func() { r.Check(r.Master.DeleteSandbox(context.Background(), created.SandboxID)) })
	r.Eventually("the echo server listens", func() bool {
		conn, err := r.Master.DialPort(r.t.Context(), created.SandboxID, echoPort)
		return err == nil && conn.Close() == nil
	})
	return created.SandboxID
}

func script(id, text string) client.ExecRequest {
	return client.ExecRequest{SandboxID: id, Command: []string{"sh", "-c", text}, TimeoutMS: 3_600_000}
}

func (r rig) shell(id, text string) string {
	r.t.Helper()
	var out strings.Builder
	_, err := r.Master.Exec(r.t.Context(), script(id, text), &out, nil)
	r.Check(err)
	return out.String()
}

// peer is the other end of a stream of lines.
type peer struct {
	t    *testing.T
	name string
	in   io.WriteCloser
	out  *bufio.Reader
	wait func() error // for the stream's end
}

func (p peer) expect(want string) {
	p.t.Helper()
	got, err := p.out.ReadString('\n')
	if got = strings.TrimRight(got, "\r\n"); err != nil || got != want {
		p.t.Fatalf("%s: got %q, %v; want %q", p.name, got, err, want)
	}
}

// echo sends a line, and expects it back before it sends more.
func (p peer) echo(line string) {
	p.t.Helper()
	if _, err := io.WriteString(p.in, line+"\n"); err != nil {
		p.t.Fatalf("%s: %v", p.name, err)
	}
	p.expect(line)
}

// cli starts `paddock`. The result of wait includes its standard error.
func (r rig) cli(args ...string) peer {
	r.t.Helper()
	cmd := r.SlowCommand(r.Dir, args...)
	in, err := cmd.StdinPipe()
	r.Check(err)
	out, err := cmd.StdoutPipe()
	r.Check(err)
	var stderr strings.Builder
	cmd.Stderr = &stderr
	r.Check(cmd.Start())
	return peer{r.t, "paddock " + args[1], in, bufio.NewReader(out), func() error {
		if err := cmd.Wait(); err != nil {
			return errors.Join(err, errors.New(stderr.String()))
		}
		return nil
	}}
}

// exec starts a command with the Go client. exit is valid after wait.
func (r rig) exec(ctx context.Context, request client.ExecRequest, s client.ExecStreams) (p peer, exit *client.ExecExit) {
	stdin, in := io.Pipe()
	out, stdout := io.Pipe()
	ctx, cancel := context.WithTimeout(ctx, 3*cluster.Patience)
	r.t.Cleanup(func() { cancel(); _, _ = stdin.Close(), out.Close() })
	s.Stdin, s.Stdout, exit = stdin, stdout, new(client.ExecExit)
	ended := make(chan error, 1)
	go func() {
		var err error
		*exit, err = r.Master.ExecWithStreams(ctx, request, s)
		_, _ = stdin.CloseWithError(err), stdout.CloseWithError(err)
		ended <- err
	}()
	return peer{r.t, "Go client", in, bufio.NewReader(out), func() error { return <-ended }}, exit
}

// terminal starts a script on a terminal that does not echo.
func (r rig) terminal(ctx context.Context, id, text string) (peer, *client.ExecExit) {
	r.t.Helper()
	request := script(id, "busybox stty -echo; echo ready; "+text)
	request.Terminal = &client.TerminalSize{Columns: 80, Rows: 24}
	p, exit := r.exec(ctx, request, client.ExecStreams{})
	p.name = "terminal"
	p.expect("ready")
	return p, exit
}

// forward connects to the echo server through `paddock sandbox port-forward`.
func (r rig) forward(id string) peer {
	r.t.Helper()
	line, err := r.cli("sandbox", "port-forward", id, "0:7000").out.ReadString('\n')
	r.Check(err)
	conn, err := (&net.Dialer{}).DialContext(r.t.Context(), "tcp", strings.Fields(line)[0])
	r.Check(err)
	r.t.Cleanup(func() { _ = conn.Close() })
	return peer{r.t, "port-forward", halfCloser{conn.(*net.TCPConn)}, bufio.NewReader(conn), func() error { _, err := io.Copy(io.Discard, conn); return err }}
}

type halfCloser struct{ *net.TCPConn }

func (c halfCloser) Close() error { return c.CloseWrite() }

func code(err error) string {
	if e, ok := errors.AsType[*client.Error](err); ok {
		return e.Code
	}
	return ""
}

// relay is a TCP proxy that cuts connections.
type relay struct {
	address string

	mu     sync.Mutex
	open   []net.Conn
	down   bool
	limits func() (up, down int64) // the bytes after which the next connection is cut; nil for none
}

func newRelay(t *testing.T, to string) *relay {
	l, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	p := &relay{address: l.Addr().String()}
	t.Cleanup(func() { _ = l.Close(); p.cut(true) })
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			go p.serve(conn, to)
		}
	}()
	return p
}

func (p *relay) serve(conn net.Conn, to string) {
	defer conn.Close()
	server, err := (&net.Dialer{}).DialContext(context.Background(), "tcp", to)
	if err != nil {
		return
	}
	defer server.Close()
	up, down := int64(1<<62), int64(1<<62)
	p.mu.Lock()
	if p.open = append(p.open, conn); p.down {
		up, down = 0, 0
	} else if p.limits != nil {
		up, down = p.limits()
	}
	p.mu.Unlock()
	ended := make(chan struct{}, 2)
	go func() { _, _ = io.CopyN(server, conn, up); ended <- struct{}{} }()
	go func() { _, _ = io.CopyN(conn, server, down); ended <- struct{}{} }()
	<-ended
}

// cut closes the open connections. With down, it closes new ones too, until the next call.
func (p *relay) cut(down bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, conn := range p.open {
		_ = conn.Close()
	}
	p.open, p.down = nil, down
}

func (p *relay) limit(limits func() (up, down int64)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.limits = limits
}
