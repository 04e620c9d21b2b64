// Package guest is the agent that runs inside a sandbox and exposes its processes and files.
//
// It implements the envd protocol of the E2B clients: Connect RPC for processes and the file system, and
// plain HTTP for file contents. It runs as PID 1, so it also reaps orphans. The sandbox is the security
// boundary, not the guest: a caller with the access token can do anything that root in the sandbox can. The
// guest must stay small, because every sandbox runs one. It must never accumulate unread output.
package guest

import (
	"cmp"
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"connectrpc.com/connect"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/buildfs"
	"github.com/paddock-dev/paddock/internal/sandboxes/commandlink"
	"github.com/paddock-dev/paddock/internal/sandboxes/containerlink"
	"github.com/paddock-dev/paddock/internal/sandboxes/envdpb"
	"github.com/paddock-dev/paddock/internal/templates/buildlink"
)

// Port is the TCP port of the guest's API.
const Port = 49983

// Version is the envd version reported to clients, which use it to enable features.
const Version = "0.6.4"

const (
	maxMessage  = 16 << 20        // bytes of one RPC message
	gracePeriod = 3 * time.Second // from SIGTERM to SIGKILL at shutdown
	killTimeout = time.Second     // from SIGKILL to giving up
)

// Deps configures a Guest.
type Deps struct {
	Log *slog.Logger
	// DefaultUser is the user for requests that specify none; empty means root.
	DefaultUser string
	// DefaultWorkdir is where processes start; empty means the user's home.
	DefaultWorkdir string
	// Environ is the base environment of every process.
	Environ []string
	// Root is where etc/passwd and etc/group are found; empty means /.
	Root string
	// Init is true if the guest is PID 1 of its sandbox.
	Init bool
	// Output, if not nil, receives the output of processes tagged StartTag.
	Output io.Writer
	// SetClock sets the sandbox's clock. It is nil if the sandbox shares the host's clock.
	SetClock func(time.Time) error
	// Node is zero if there is none.
	Node Node
}

// Guest is the agent in a sandbox. It is safe for concurrent use.
type Guest struct {
	log        *slog.Logger
	settings   *settings
	users      accounts
	reaper     *reaper
	table      *processTable
	watchers   *watchers
	meter      *meter
	generation *generation
	recorder   *recorder // nil without Deps.Output
	root       string
	init       bool
	logSize    int64 // of a container
	setClock   func(time.Time) error
	work       sync.WaitGroup // goroutines that relay output and wait for processes
	workMu     sync.Mutex     // orders additions to work before its Wait
	stopping   bool           // guarded by workMu

	name         atomic.Pointer[string] // see hostname
	warmAddress  string                 // from the interim name until the final one; guarded by settings.mu
	startCommand startCommand
	node         nodeProcess
	builder      builder
	commands     commandTable
	container    atomic.Pointer[container] // nil unless `paddock docker` has created one
	revival      sync.Mutex                // held while a container's record is read
}

// New returns a Guest. It starts no goroutines or processes.
func New(d Deps) (*Guest, error) {
	if d.Log == nil {
		return nil, fault.New(fault.Internal, "the guest needs a logger")
	}
	d.DefaultUser = cmp.Or(d.DefaultUser, "root")
	d.Root = cmp.Or(d.Root, "/")
	g := &Guest{
		log:        d.Log,
		settings:   newSettings(d),
		users:      accounts{passwd: filepath.Join(d.Root, "etc/passwd"), group: filepath.Join(d.Root, "etc/group")},
		reaper:     newReaper(d.Init),
		table:      newProcessTable(),
		watchers:   newWatchers(),
		meter:      newMeter(),
		generation: newGeneration(),
		root:       d.Root,
		init:       d.Init,
		logSize:    containerlink.LogSize,
		setClock:   d.SetClock,
		node:       nodeProcess{Node: d.Node},
		commands:   commandTable{grace: commandGrace, byID: map[string]*command{}},
	}
	if d.Output != nil {
		g.recorder = newRecorder(d.Output)
	}
	return g, nil
}

// Run reaps orphans until ctx ends. It then sends SIGTERM to every process, and SIGKILL after a grace
// period.
func (g *Guest) Run(ctx context.Context) error {
	reaping, stop := context.WithCancel(context.WithoutCancel(ctx))
	done := make(chan struct{})
	go func() {
		defer close(done)
		g.reaper.run(reaping)
	}()
	<-ctx.Done()
	g.watchers.closeAll()
	err := g.terminateAll()
	stop()
	<-done
	return err
}

// terminateAll stops every process and waits for the goroutines that serve them.
func (g *Guest) terminateAll() error {
	g.table.close()
	for _, step := range []struct {
		signal syscall.Signal
		wait   time.Duration
	}{{syscall.SIGTERM, gracePeriod}, {syscall.SIGKILL, killTimeout}} {
		g.signalAll(step.signal)
		if g.waitAll(step.wait) {
			break
		}
	}
	if g.init {
		g.signalAll(syscall.SIGKILL) // waitAll does not cover orphans
	}
	g.commands.removeAll()
	g.table.closeStreams()
	g.workMu.Lock()
	g.stopping = true
	g.workMu.Unlock()
	ended := make(chan struct{})
	go func() { g.work.Wait(); close(ended) }()
	select {
	case <-ended:
		return nil
	case <-time.After(killTimeout):
		return errors.New("processes or output readers are still running")
	}
}

// background runs f in a goroutine that terminateAll waits for, unless it is already waiting.
func (g *Guest) background(f func()) {
	g.workMu.Lock()
	defer g.workMu.Unlock()
	if g.stopping {
		go f()
		return
	}
	g.work.Go(f)
}

// waitAll waits up to d for every child to exit, and reports whether they did.
func (g *Guest) waitAll(d time.Duration) bool {
	bounded, cancel := context.WithTimeout(context.Background(), d)
	defer cancel()
	for _, c := range g.reaper.running() {
		select {
		case <-c.done:
		case <-bounded.Done():
			return false
		}
	}
	return true
}

// signalAll signals every process in the sandbox, or only the guest's children if it is not PID 1.
func (g *Guest) signalAll(s syscall.Signal) {
	if g.init {
		_ = syscall.Kill(-1, s) // there may be no other process
		return
	}
	for _, c := range g.reaper.running() {
		_ = g.reaper.signal(c, s) // it may have exited
	}
}

// Handler serves the API.
func (g *Guest) Handler() http.Handler {
	options := []connect.HandlerOption{
		connect.WithInterceptors(errorInterceptor{}),
		connect.WithReadMaxBytes(maxMessage),
		boundedCodecs(),
		// Client and guest share a machine, so compression would cost more than it saves.
		connect.WithCompressMinBytes(1 << 40),
	}
	mux := http.NewServeMux()
	mux.Handle(envdpb.NewProcessHandler(&processAPI{g: g}, options...))
	mux.Handle(envdpb.NewFilesystemHandler(&fileAPI{g: g}, options...))
	mux.HandleFunc("GET /health", g.health)
	mux.HandleFunc("POST /init", g.configure)
	mux.HandleFunc("GET /files", g.download)
	mux.HandleFunc("POST /files", g.upload)
	mux.HandleFunc("POST /files/compose", g.compose)
	mux.HandleFunc("GET /archive", g.pack)
	mux.HandleFunc("PUT /archive", g.unpack)
	mux.HandleFunc("GET /start", g.serveStart)
	mux.HandleFunc("GET /envs", g.envs)
	mux.HandleFunc("GET /metrics", g.metrics)
	mux.HandleFunc("GET /loopback", g.loopback)
	mux.HandleFunc("GET "+commandlink.Path, g.serveCommand)
	mux.HandleFunc("GET "+commandlink.PathList, g.listCommands)
	mux.HandleFunc("GET "+commandlink.PathWatch, g.watchCommand)
	mux.HandleFunc("GET /paths", g.servePaths)
	g.addContainerRoutes(mux)
	if g.node.Command != nil {
		mux.HandleFunc("GET "+g.node.Path, g.bridgeNode)
	}
	mux.HandleFunc("PUT "+buildlink.PathNames, g.buildRoute(receiveBuildData((*buildfs.Root).SetNames)))
	mux.HandleFunc("PUT "+buildlink.PathFiles, g.buildRoute(receiveBuildData((*buildfs.Root).Extract)))
	mux.HandleFunc("PUT "+buildlink.PathBinds, g.buildRoute(receiveBuildData((*buildfs.Root).ReceiveBinds)))
	mux.HandleFunc("POST "+buildlink.PathRun, g.buildRoute(g.runBuildCommand))
	mux.HandleFunc("GET "+buildlink.PathChanges, g.buildRoute(sendBuildChanges))
	return allowCORS(g.generation.middleware(g.requireToken(mux)))
}

func (g *Guest) health(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(http.StatusNoContent)
}

// lookupUser returns the account that a request names, or the default one.
func (g *Guest) lookupUser(name string) (account, error) {
	v := g.settings.current()
	return g.users.find(cmp.Or(name, v.preferred, v.user))
}

// Environ returns os.Environ, with a default PATH if none is set.
func Environ() []string {
	if os.Getenv("PATH") != "" {
		return os.Environ()
	}
	return append(os.Environ(), "PATH="+defaultPath)
}
