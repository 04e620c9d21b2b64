// Package egress connects the sandboxes of a host to its egress proxy, and keeps their egress logs.
package egress

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/egressproxy"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/incidents"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/network"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
)

const saveInterval = 2 * time.Second

// Sandbox describes a sandbox that has a network.
type Sandbox struct {
	ID      string
	Network network.Network
	Dir     string // holds its log
	Policy  network.Policy
	Secrets *Secrets

	Recording egressproxy.Recording
}

// attachment is the state of one network between Attach and Detach.
type attachment struct {
	network network.Network
	id      atomic.Pointer[string] // of the sandbox that gets its incidents; nil after Dismiss
	secrets atomic.Pointer[Secrets]
	log     sandboxLog
	policy  atomic.Pointer[network.Policy]

	recording atomic.Pointer[egressproxy.Recording]

	mu       sync.Mutex       // orders the calls to the proxy
	listener *net.TCPListener // nil unless the proxy has the sandbox
	stale    atomic.Bool      // the last call failed
}

// Manager is safe for concurrent use, but Attach and Detach of the same network must not overlap.
type Manager struct {
	nets  *network.Pool
	proxy *egressproxy.Supervisor
	log   *slog.Logger

	incidents *incidents.Book

	mu       sync.Mutex
	attached map[string]*attachment // by the sandbox's address
}

// New returns the manager of a pool that is not open yet. It starts no process.
func New(nets *network.Pool, book *incidents.Book, o egressproxy.Options) (_ *Manager, err error) {
	m := &Manager{nets: nets, log: o.Log, incidents: book, attached: map[string]*attachment{}}
	nets.Observe, o.Record, o.Advance = m.observe, m.record, m.advance
	m.proxy, err = egressproxy.New(o)
	return m, err
}

func (m *Manager) find(ip string) *attachment {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.attached[ip]
}

func (m *Manager) all() []*attachment {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Collect(maps.Values(m.attached))
}

// Attach starts the log of a sandbox, and gives the proxy its policy and secrets if it needs them.
// Call it before each change of the sandbox's rules. After an error, Run retries.
func (m *Manager) Attach(ctx context.Context, s Sandbox) error {
	m.mu.Lock()
	a := m.attached[s.Network.IP]
	if a == nil {
		a = &attachment{network: s.Network, log: sandboxLog{dir: s.Dir}}
		m.attached[s.Network.IP] = a
	}
	a.id.Store(&s.ID)
	a.secrets.Store(s.Secrets) // a warm sandbox gets those of its claim
	a.recording.Store(&s.Recording)
	a.policy.Store(&s.Policy)
	m.mu.Unlock()
	return m.sync(ctx, a)
}

// Refresh gives the proxy the current content of secrets, if their sandbox is attached.
func (m *Manager) Refresh(ctx context.Context, secrets *Secrets) (err error) {
	for _, a := range m.all() {
		if a.secrets.Load() == secrets {
			err = errors.Join(err, m.sync(ctx, a))
		}
	}
	return err
}

// sync makes the proxy's state match that of a.
func (m *Manager) sync(ctx context.Context, a *attachment) (err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	defer func() { a.stale.Store(err != nil) }()
	policy := *a.policy.Load()
	if a.listener == nil && !network.Proxied(policy) {
		return nil
	}
	if !network.Proxied(policy) {
		if err = m.proxy.Remove(ctx, a.network.IP); err == nil {
			err, a.listener = a.listener.Close(), nil
		}
		return err
	}
	if a.listener == nil {
		if a.listener, err = m.nets.ListenForProxy(ctx, a.network); err != nil {
			return err
		}
	}
	secrets, recording := a.secrets.Load().Current(), *a.recording.Load()
	if recording.Version != "" {
		recording.Positions = a.log.replayPositions()
	}
	return m.proxy.Set(ctx, a.network.IP, egressproxy.Sandbox{
		Listener: a.listener, Policy: policy, NameServers: m.nets.NameServers(policy),
		Secrets: secrets.GetValues(), CACert: secrets.GetCaCert(), CAKey: secrets.GetCaKey(), Recording: recording,
	})
}

// Detach closes a stopped sandbox's connections and saves its log. It must succeed before the address is reused.
func (m *Manager) Detach(ctx context.Context, n network.Network) error {
	a := m.find(n.IP)
	if a == nil {
		return nil
	}
	m.nets.FlushEvents()
	a.policy.Store(&network.Policy{})
	if err := m.sync(ctx, a); err != nil {
		return err
	}
	m.warn(ctx, a.log.save(true)) // a full disk must not prevent a delete
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.attached, n.IP)
	return nil
}

// Flush returns when the traffic of the sandbox id so far has caused its incidents. n is its current or last network.
func (m *Manager) Flush(ctx context.Context, n network.Network, id string) {
	a := m.find(n.IP)
	if a == nil || a.owner() != id || !network.Proxied(*a.policy.Load()) { // Its resolver reports at once.
		return
	}
	m.nets.FlushEvents()
	m.warn(ctx, m.proxy.Flush(ctx))
}

// Log saves and returns the log in dir. n is the sandbox's current or last network.
func (m *Manager) Log(ctx context.Context, n network.Network, dir string) *hostpb.GetEgressLogResponse {
	a := m.find(n.IP)
	if a == nil || a.log.dir != dir {
		return (&sandboxLog{dir: dir}).read()
	}
	m.nets.FlushEvents()
	if network.Proxied(*a.policy.Load()) {
		m.warn(ctx, m.proxy.Flush(ctx))
	}
	m.warn(ctx, a.log.save(false)) // what a user has seen survives a crash
	return a.log.read()
}

// Run saves the logs and repeats failed calls to the proxy, until ctx ends.
func (m *Manager) Run(ctx context.Context) {
	for failing := false; backoff.Sleep(ctx, saveInterval) == nil; {
		var err error
		for _, a := range m.all() {
			err = errors.Join(err, a.log.save(false))
			if a.stale.Load() {
				err = errors.Join(err, m.sync(ctx, a))
			}
		}
		if !failing {
			m.warn(ctx, err)
		}
		failing = err != nil
	}
}

// Close stops the proxy and saves the logs. Connections that need the proxy are rejected from then on.
func (m *Manager) Close() {
	m.proxy.Close()
	for _, a := range m.all() {
		a.mu.Lock()
		a.policy.Store(&network.Policy{})
		if a.listener != nil {
			_, a.listener = a.listener.Close(), nil
		}
		a.mu.Unlock()
		m.warn(context.Background(), a.log.save(true))
	}
}

func (m *Manager) warn(ctx context.Context, err error) {
	if err != nil && ctx.Err() == nil {
		m.log.WarnContext(ctx, "failed to update an egress log or the egress proxy", slog.String("error", err.Error()))
	}
}
