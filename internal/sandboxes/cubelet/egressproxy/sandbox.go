package egressproxy

import (
	"context"
	"errors"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/recordingdir"
	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
)

// The limits of one sandbox. The firewall limits the rate of its new connections.
const (
	maxConnections = 2048 // from the sandbox, and as many to servers
	maxRequests    = 512  // in progress, without WebSockets
	maxSplices     = 4    // in progress; further data is copied
	maxGitFetches  = 32   // in progress in a recording; each holds its request in memory

	// One connection's requests can cause many dials, and each takes an entry in the host's conntrack table.
	dialsPerSecond, dialBurst = 200, 4096
)

// semaphore bounds the use of a resource. Nothing waits for it.
type semaphore chan struct{}

func (s semaphore) acquire() bool {
	select {
	case s <- struct{}{}:
		return true
	default:
		return false
	}
}

func (s semaphore) release() { <-s }

// sandbox serves one sandbox. It shares no connection, cache or lock with another.
type sandbox struct {
	server     *server
	ctx        context.Context // ends when the sandbox is removed
	cancel     context.CancelFunc
	config     atomic.Pointer[config]
	ledger     ledger
	transports transports
	dials      *rate.Limiter

	clients, servers, requests, splices, gitFetches semaphore

	recording   atomic.Pointer[recordingdir.Dir] // nil until its volume is mounted
	downloading atomic.Int64                     // requests for recorded names that are in progress

	leftUpstream atomic.Bool // a connection through the upstream proxy has ended since the last report

	mu           sync.Mutex
	leases       map[*lease]struct{}
	http2Servers map[target]bool
}

// config is one version of a sandbox's configuration, with its caches.
type config struct {
	Sandbox
	issuer   *issuer // nil until the CA arrives
	resolver *resolver
	replaced chan struct{}

	rules       netpolicy.Rules     // the policy's, each with its Key as its Value
	secretNames map[string][]string // by that key
}

// lease ties a connection or a request to the configurations that allow it.
type lease struct {
	valid  func(*config) bool
	revoke func() // must not block
}

func newSandbox(server *server) *sandbox {
	s := &sandbox{
		server: server, leases: map[*lease]struct{}{}, http2Servers: map[target]bool{}, dials: rate.NewLimiter(dialsPerSecond, dialBurst),
		clients: make(semaphore, maxConnections), servers: make(semaphore, maxConnections),
		requests: make(semaphore, maxRequests), splices: make(semaphore, maxSplices), gitFetches: make(semaphore, maxGitFetches),
	}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	s.transports = newTransports(s)
	return s
}

func (s *sandbox) configure(next Sandbox) error {
	issuer, err := newIssuer(next.CACert, next.CAKey)
	if err != nil {
		return err
	}
	next.Policy.Upstream = s.server.proxy.Upstream
	c := &config{Sandbox: next, issuer: issuer, resolver: newResolver(s.ctx, next.NameServers), replaced: make(chan struct{})}
	c.indexRules()
	if old := s.config.Swap(c); old != nil {
		_ = old.Listener.Close() // only our descriptor: waiting connections stay queued
		close(old.replaced)
	}
	s.revokeLeases()
	go s.accept(c.Listener)
	return nil
}

func (s *sandbox) close() {
	_ = s.config.Load().Listener.Close()
	s.cancel()
	s.revokeLeases()
	if dir := s.recording.Load(); dir != nil {
		dir.Close()
	}
}

// useRecording takes over the directory of the sandbox's recording, which never changes once it is known.
func (s *sandbox) useRecording(dir *os.File, next Sandbox) {
	if s.recording.Load() != nil {
		_ = dir.Close() // It was not used.
		return
	}
	r := next.Recording
	s.recording.Store(recordingdir.New(dir, recordingdir.Options{
		Task: next.Policy.Downloads.Task, Writable: r.Version == "", Content: r.Version, Recorder: r.Recorder, Positions: r.Positions,
	}))
}

// hold calls revoke as soon as the sandbox is removed or its configuration is not valid, unless release
// comes first. If that is the case already, it does so before it returns.
func (s *sandbox) hold(valid func(*config) bool, revoke func()) (release func()) {
	l := &lease{valid, revoke}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.leases[l] = struct{}{}
	s.checkLocked(l)
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.leases, l)
	}
}

func (s *sandbox) revokeLeases() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for l := range s.leases {
		s.checkLocked(l)
	}
}

func (s *sandbox) checkLocked(l *lease) {
	if s.ctx.Err() != nil || !l.valid(s.config.Load()) {
		delete(s.leases, l)
		l.revoke()
	}
}

func (s *sandbox) accept(l *net.TCPListener) {
	for {
		tcp, err := l.AcceptTCP()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil { // out of descriptors or memory
			_ = backoff.Sleep(s.ctx, 100*time.Millisecond)
			continue
		}
		if c := s.admit(tcp); c != nil {
			go c.serve()
		} else {
			reset(tcp)
		}
	}
}
