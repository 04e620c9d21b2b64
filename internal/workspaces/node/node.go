// Package node is the part of a Workspace that runs in its sandbox: it clones the repository,
// installs agent packages, runs an agent session and delivers the work.
//
// The Node runs as root, in a process that the guest starts, and serves the protocol of package
// nodelink. It writes each input to its journal before it acts and each event before it sends it,
// so neither a lost link nor its own crash loses or repeats anything. The agent and git run as an
// unprivileged user. The Node holds no secret: all its traffic goes through the controller.
package node

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/paddock-dev/paddock/internal/workspaces/node/journal"
)

// Config holds a Node's directories and the user that runs its programs.
type Config struct {
	Log *slog.Logger
	// StateDir holds the journal. It lasts as long as the sandbox.
	StateDir string
	// WorkspaceDir holds the checkout, the plugins and the agent's home. On a volume it outlives the sandbox.
	WorkspaceDir string
	// UID and GID run the agent and git. When a session ends, all processes of UID are killed, except its services.
	UID, GID uint32
	// Environ is the template's environment, which the agent inherits.
	Environ []string
}

// Node runs executions for a controller.
type Node struct {
	log         *slog.Logger
	dirs        dirs
	user        user
	incarnation string
	reserve     *reserve
	gateway     *gateway
	plugins     *plugins
	services    services
	checkout    chan struct{} // a lock: one execution at a time uses the checkout
	changed     notifier      // of new events and acknowledgements
	avoidable   atomic.Int64  // bytes of downloads that a checkpoint could replace

	ctx  context.Context // executions outlive the calls that start them
	work sync.WaitGroup

	mu         sync.Mutex // guards the rest, and is taken before an execution's lock
	stateFile  *journal.File
	state      state
	links      map[string]context.CancelFunc // by kind
	executions map[string]*execution
}

// Run recovers the Node's state and serves the upgrades that arrive on listener until ctx ends.
// Stopping is like a crash: the next start settles the executions that were running.
func Run(ctx context.Context, c Config, listener net.Listener) error {
	defer listener.Close()
	ctx, stop := context.WithCancel(ctx)
	n := &Node{
		log:         c.Log,
		dirs:        dirs{state: c.StateDir, workspace: c.WorkspaceDir},
		user:        user{uid: c.UID, gid: c.GID, environ: c.Environ},
		incarnation: rand.Text(),
		gateway:     new(gateway),
		checkout:    make(chan struct{}, 1),
		ctx:         ctx,
		links:       map[string]context.CancelFunc{},
		executions:  map[string]*execution{},
	}
	n.dirs.accountHome = n.user.accountHome(accountFiles(), c.WorkspaceDir)
	n.plugins = &plugins{dir: n.dirs.plugins(), inUse: map[string]int{}}
	defer n.close()
	defer stop()
	if err := n.open(); err != nil {
		return err
	}
	server := &http.Server{Handler: http.HandlerFunc(n.upgrade), ReadHeaderTimeout: time.Minute}
	context.AfterFunc(ctx, func() { _ = server.Close() })
	if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

func (n *Node) open() error {
	if err := n.dirs.createState(); err != nil {
		return fmt.Errorf("create the Node's directories: %w", err)
	}
	n.reserve = newReserve(filepath.Join(n.dirs.state, "reserve"))
	if err := n.loadState(); err != nil {
		return err
	}
	if err := n.recoverExecutions(); err != nil {
		return err
	}
	if len(n.executions) == 0 { // after a restart, a delivery may need the space that it was given
		n.reserve.grow(keepForResults)
	}
	return nil
}

func (n *Node) close() {
	n.mu.Lock() // a call that gets the lock after this sees that its context has ended
	files := []*journal.File{n.stateFile}
	for _, e := range n.executions {
		files = append(files, e.file)
	}
	n.mu.Unlock()
	n.work.Wait()
	n.services.stop()
	for _, f := range files {
		if f != nil {
			_ = f.Close() // all durable state has been synced
		}
	}
}

// lockCheckout waits until no other execution uses the checkout.
func (n *Node) lockCheckout(ctx context.Context) (unlock func(), err error) {
	select {
	case n.checkout <- struct{}{}:
		return func() { <-n.checkout }, nil
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// notifier wakes goroutines that wait for a change. Call next before checking for the change.
type notifier struct {
	mu sync.Mutex
	ch chan struct{}
}

// next returns a channel that the next notify closes.
func (n *notifier) next() <-chan struct{} {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.ch == nil {
		n.ch = make(chan struct{})
	}
	return n.ch
}

func (n *notifier) notify() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.ch != nil {
		close(n.ch)
		n.ch = nil
	}
}

// removeAll removes files that are no longer needed. A failure only wastes space.
func (n *Node) removeAll(path string) {
	if err := os.RemoveAll(path); err != nil {
		n.log.Warn("failed to remove temporary files", slog.String("error", err.Error()))
	}
}
