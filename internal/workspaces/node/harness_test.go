package node_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/internal/sandboxes/guest"
	"github.com/paddock-dev/paddock/internal/workspaces/node"
	"github.com/paddock-dev/paddock/internal/workspaces/node/lfsfilter"
	"github.com/paddock-dev/paddock/internal/workspaces/node/sudo"
	"github.com/paddock-dev/paddock/internal/workspaces/nodelink"
	"github.com/paddock-dev/paddock/test/testkit"
	"github.com/paddock-dev/paddock/test/tier"
)

const (
	token    = "access-token"
	nodeMode = "run-as-node"
	patience = 4 * time.Minute // for a whole test
)

// runNodeIfAsked turns the test binary into a Node, as "paddock-guest node" does, but with a
// directory and a user of its own.
func runNodeIfAsked() {
	sudo.Main()
	if len(os.Args) > 1 && os.Args[1] == lfsfilter.Mode {
		syscall.Exit(lfsfilter.Main(context.Background(), os.Args[2:]))
	}
	if len(os.Args) != 4 || os.Args[1] != nodeMode {
		return
	}
	root := os.Args[2]
	uid, _ := strconv.ParseUint(os.Args[3], 10, 32)
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	inherited := os.NewFile(3, "listener")
	listener, err := net.FileListener(inherited)
	syscall.Umask(0o022)
	if err = errors.Join(err, inherited.Close(), os.WriteFile(filepath.Join(root, "pid"), []byte(strconv.Itoa(os.Getpid())), 0o600)); err == nil {
		err = node.Run(ctx, node.Config{
			Log: slog.Default(), StateDir: filepath.Join(root, "disk/state"), WorkspaceDir: filepath.Join(root, "disk/workspace"),
			UID: uint32(uid), GID: uint32(uid), Environ: os.Environ(),
		}, listener)
	}
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "node:", err)
	}
	_ = syscall.Kill(os.Getpid(), syscall.SIGKILL) // an exit under the race detector takes a second
	select {}
}

var users atomic.Int32

// unusedUID returns an id that no other process on this machine has, because a Node kills all
// processes of its user.
func unusedUID() int { return 1_000_000_000 + os.Getpid()*250 + int(users.Add(1))%250 }

type options struct {
	path     string // the template's PATH
	diskSize string // of a tmpfs in the Node's own mount namespace
	insecure bool
}

// rig is a real guest and its Node process, with the test as their controller.
type rig struct {
	*testing.T
	ctx     context.Context // the test's deadline
	root    string
	uid     int
	guest   *httptest.Server
	gateway *fakeGateway

	epoch   int64
	client  *nodelink.Client
	events  *nodelink.EventStream
	welcome nodelink.Welcome
	// seen has each execution's events, once each and in order.
	seen map[string][]nodelink.Event
}

func newRig(t *testing.T, o options) *rig {
	t.Helper()
	tier.Integration(t)
	t.Parallel()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	t.Cleanup(cancel)
	root, err := os.MkdirTemp("", "node") // short enough for a socket's path
	check(t, err)
	t.Cleanup(func() { check(t, os.RemoveAll(root)) })
	check(t, os.Chmod(root, 0o755))
	check(t, os.Mkdir(filepath.Join(root, "disk"), 0o755))
	check(t, os.Mkdir(filepath.Join(root, "shared"), 0o755))
	r := &rig{T: t, ctx: ctx, root: root, uid: unusedUID(), epoch: 1, seen: map[string][]nodelink.Event{}, gateway: newFakeGateway(t)}
	check(t, os.Chown(filepath.Join(root, "shared"), r.uid, r.uid))

	self := filepath.Join(root, "guest") // where the Node's user can run it
	binary, err := os.Executable()
	check(t, err)
	if os.Link(binary, self) != nil {
		check(t, exec.Command("cp", binary, self).Run())
	}
	command := []string{self, nodeMode, root, strconv.Itoa(r.uid)}
	if o.diskSize != "" {
		script := `mount -t tmpfs -o size=` + o.diskSize + `,mode=755 disk "$2/disk" && exec "$0" "$@"`
		command = append([]string{"/usr/bin/env", "unshare", "--mount", "sh", "-c", script}, command...)
	}
	if o.path == "" {
		o.path = os.Getenv("PATH")
	}
	g, err := guest.New(guest.Deps{
		Log: slog.New(slog.DiscardHandler), Root: root,
		Node:    guest.Node{Command: command, Path: nodelink.PathUpgrade, Protocol: nodelink.Upgrade, StateDir: nodelink.StateDir},
		Environ: []string{"PATH=" + o.path, "FROM_TEMPLATE=yes", "GORACE=halt_on_error=1"},
	})
	check(t, err)
	running, stop := context.WithCancel(context.Background())
	stopped := make(chan error, 1)
	go func() { stopped <- g.Run(running) }()
	r.guest = httptest.NewServer(g.Handler())
	t.Cleanup(func() {
		stop()
		<-stopped
		r.guest.Close()
	})
	if !o.insecure {
		r.initGuest(`{"accessToken":"` + token + `"}`)
		r.connect()
	}
	return r
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (r *rig) initGuest(body string) {
	r.Helper()
	response, err := http.Post(r.guest.URL+"/init", "application/json", strings.NewReader(body))
	check(r.T, err)
	defer response.Body.Close()
	if response.StatusCode != http.StatusNoContent {
		r.Fatalf("init: %s", response.Status)
	}
}

func (r *rig) open(kind string, epoch int64, token string) (net.Conn, error) {
	stream, err := net.Dial("tcp", r.guest.Listener.Addr().String())
	if err != nil {
		return nil, err
	}
	context.AfterFunc(r.ctx, func() { _ = stream.Close() })
	return nodelink.Open(r.ctx, stream, kind, epoch, token)
}

// connect replaces both links.
func (r *rig) connect() {
	r.Helper()
	r.connectControl()
	r.connectGateway()
}

func (r *rig) connectControl() {
	r.Helper()
	var conn net.Conn
	r.eventually("the Node accepts a link", func() bool { // a Node that is being killed may take a connection with it
		var err error
		conn, err = r.open(nodelink.LinkControl, r.epoch, token)
		return err == nil
	})
	var err error
	r.client, err = nodelink.NewClient(r.ctx, conn)
	check(r.T, err)
	r.welcome, err = r.client.Hello(r.ctx, "node-1")
	check(r.T, err)
	r.events, err = r.client.Events(r.ctx)
	check(r.T, err)
}

func (r *rig) connectGateway() {
	r.Helper()
	conn, err := r.open(nodelink.LinkGateway, r.epoch, token)
	check(r.T, err)
	r.gateway.setLink(conn)
	go nodelink.Serve(r.ctx, conn, r.gateway)
}

func (r *rig) nodePID() int {
	r.Helper()
	pid, err := strconv.Atoi(r.read(filepath.Join(r.root, "pid")))
	check(r.T, err)
	return pid
}

// crash kills the Node, and connects to the one that the guest starts in its place.
func (r *rig) crash() {
	r.Helper()
	before := r.welcome.Incarnation
	check(r.T, syscall.Kill(-r.nodePID(), syscall.SIGKILL)) // its group, as the guest may
	r.eventually("the link closes", func() bool { _, err := r.client.Status(r.ctx); return err != nil })
	r.connect()
	if r.welcome.Incarnation == before {
		r.Fatal("the new Node has the old incarnation")
	}
}

func (r *rig) eventually(what string, holds func() bool) {
	r.Helper()
	testkit.Eventually(r, what, holds)
}

func (r *rig) read(path string) string {
	r.Helper()
	data, err := os.ReadFile(path)
	check(r.T, err)
	return strings.TrimSpace(string(data))
}

func (r *rig) checkout() string { return filepath.Join(r.root, "disk/workspace/repo") }

// shared returns a path outside the checkout that the agent may write.
func (r *rig) shared(name string) string { return filepath.Join(r.root, "shared", name) }

var permit = nodelink.Binding{ControlEpoch: 1, ControlVersion: 1}

func (r *rig) start(id string, in nodelink.Input) {
	r.Helper()
	_, err := r.client.Start(r.ctx, nodelink.Start{ExecutionID: id, Permit: permit, Input: in})
	check(r.T, err)
}

// next reads one event without acknowledging it. It fails on a gap, and on a repeat that differs.
func (r *rig) next() nodelink.Event {
	r.Helper()
	e, err := r.events.Next()
	check(r.T, err)
	switch seen := r.seen[e.ExecutionID]; {
	case e.Sequence == uint64(len(seen))+1:
		r.seen[e.ExecutionID] = append(seen, e)
	case e.Sequence > uint64(len(seen)) || seen[e.Sequence-1].Record != e.Record:
		r.Fatalf("after %d events: %+v", len(seen), e)
	}
	return e
}

func (r *rig) ack(e nodelink.Event) {
	r.Helper()
	check(r.T, r.client.Ack(r.ctx, nodelink.Ack{ExecutionID: e.ExecutionID, Through: e.Sequence}))
}

// until reads and acknowledges events up to a record of an execution that contains text.
func (r *rig) until(id, text string) nodelink.Event {
	r.Helper()
	for {
		e := r.next()
		r.ack(e)
		if e.ExecutionID == id && e.Result != nil {
			r.Fatalf("%s ended before %q: %+v, %v", id, text, *e.Result, e.Result.Error)
		}
		if e.ExecutionID == id && strings.Contains(e.Record, text) {
			return e
		}
	}
}

// result reads and acknowledges events until an execution has its result.
func (r *rig) result(id string) nodelink.Result {
	r.Helper()
	for {
		if seen := r.seen[id]; len(seen) > 0 && seen[len(seen)-1].Result != nil {
			return *seen[len(seen)-1].Result
		}
		r.ack(r.next())
	}
}

func (r *rig) run(id string, in nodelink.Input) nodelink.Result {
	r.Helper()
	r.start(id, in)
	return r.result(id)
}

func (r *rig) succeeded(result nodelink.Result) nodelink.Result {
	r.Helper()
	if result.Reason != "" || result.Error != nil {
		r.Fatalf("failed as %s: %v", result.Reason, result.Error)
	}
	for _, p := range result.Plugins {
		if p.Reason != "" {
			r.Fatalf("plugin %s failed as %s: %v", p.ID, p.Reason, p.Error)
		}
	}
	return result
}

func (r *rig) failed(result nodelink.Result, reason, code string) {
	r.Helper()
	if result.Reason != reason || result.Error == nil || result.Error.Code != code {
		r.Fatalf("got %q with %v, want %q with %s", result.Reason, result.Error, reason, code)
	}
}

func (r *rig) rejected(err error, code string) {
	r.Helper()
	if e := (*nodelink.Error)(nil); !errors.As(err, &e) || e.Code != code {
		r.Fatalf("got %v, want %s", err, code)
	}
}

func (r *rig) thread(id string) string {
	var b strings.Builder
	for _, e := range r.seen[id] {
		if e.Result == nil {
			_, _ = io.WriteString(&b, e.Record+"\n")
		}
	}
	return b.String()
}
