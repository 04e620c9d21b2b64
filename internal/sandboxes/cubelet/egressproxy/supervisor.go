// Package egressproxy is the transparent proxy for sandboxes' connections to ports 80 and 443. It checks
// names against the sandbox's policy, adds headers for domains that have a rule, records or replays
// downloads, and reports every connection.
//
// The proxy parses untrusted traffic, so it runs as an unprivileged process, which a Supervisor in the
// cubelet starts from the cubelet's own executable. Secrets reach it over a socket pair, and are never written
// to a file. Its connections do not pass the sandboxes' firewall, so it applies the same rules itself.
package egressproxy

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/outbound"
	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
)

// checkInterval is how often the supervisor collects the log, and replaces a process that has died.
const checkInterval = time.Second

// Options configures the proxy of a host.
type Options struct {
	Subnet       netip.Prefix     // the sandboxes' addresses
	ControlPorts []uint16         // closed in private networks
	Plane        []netip.AddrPort // the control plane's endpoints
	Upstream     string           // optional URL of an HTTP proxy, in place of that of Exit
	Exit         outbound.Exit
	ExtraRoots   []byte // PEM certificates that are trusted beside the host's

	Log *slog.Logger `json:"-"`
	// Record receives a sandbox's new log entries. Calls do not overlap, and the Supervisor's methods wait for them.
	Record func(id string, entries []Entry) `json:"-"`
	// Advance receives the Recording.Positions of a sandbox that have changed, in the same way.
	Advance func(id string, positions map[string]int) `json:"-"`
}

// Sandbox is what the proxy needs to serve one sandbox.
type Sandbox struct {
	// Listener receives the redirected connections of this sandbox and no other. The caller closes it after Remove.
	Listener    *net.TCPListener `json:"-"`
	Policy      netpolicy.Policy
	NameServers []netip.Addr
	// Secrets has the header value of each rule, by Rule.Key. A request that needs a missing one is refused.
	Secrets map[string]string
	// CACert and CAKey are PEM. While the key is missing, connections to domains with a rule wait for it.
	CACert, CAKey []byte
	// Recording serves Policy.Downloads. The proxy keeps its directory open until Remove.
	Recording Recording
}

// Recording is a mounted volume with recorded downloads.
type Recording struct {
	Dir string `json:"-"` // empty until the volume is mounted
	// Version identifies the volume and its version if it is replayed, and is empty if it is recorded.
	Version string
	// Recorder identifies the sandbox that records, in all of its generations.
	Recorder string
	// Positions says how many of its recorded answers each request that has several has been given.
	Positions map[string]int
}

// Supervisor runs the proxy's process from the first Set until Close.
type Supervisor struct {
	options   Options
	sandboxes sync.Map // Sandbox by ID; written under mu
	pid       atomic.Int64

	mu      sync.Mutex // held during each call to the process
	process *process
	timer   *time.Timer
	closed  bool
}

// New returns a Supervisor, or fault.BadConfig.
func New(o Options) (*Supervisor, error) {
	if _, err := o.upstream(); err != nil {
		return nil, err
	}
	if len(o.ExtraRoots) > 0 && !x509.NewCertPool().AppendCertsFromPEM(o.ExtraRoots) {
		return nil, fault.New(fault.BadConfig, "cubelet.egress_ca_file: the file has no PEM certificate")
	}
	o.Log = cmp.Or(o.Log, slog.Default())
	return &Supervisor{options: o}, nil
}

// Set adds a sandbox or replaces its configuration, which the caller must not modify afterwards. When Set
// returns, new requests use it, and the connections that it forbids are closed. It finishes even if ctx ends.
func (s *Supervisor) Set(ctx context.Context, id string, sb Sandbox) error {
	if _, err := newIssuer(sb.CACert, sb.CAKey); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return errors.New("the egress proxy has stopped")
	}
	if s.timer == nil {
		s.timer = time.AfterFunc(checkInterval, s.check)
	}
	s.sandboxes.Store(id, sb)
	if s.process != nil {
		if err := s.call(ctx, command{ID: id, Set: &sb}); s.process != nil {
			return err
		}
	}
	return s.start(ctx)
}

// Remove closes a sandbox's connections, forgets its secrets, and records the rest of its log.
func (s *Supervisor) Remove(ctx context.Context, id string) error {
	if _, known := s.sandboxes.Load(id); !known {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	_ = s.call(ctx, command{ID: id, Remove: true}) // a failure ends the process, and with it the connections
	s.sandboxes.Delete(id)
	return nil
}

// Flush records all traffic so far, except what a process that died had not yet reported.
func (s *Supervisor) Flush(ctx context.Context) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	_ = s.call(ctx, command{Flush: true}) // logged
	return ctx.Err()
}

// PID returns the ID of the proxy's process, or 0 if there is none.
func (s *Supervisor) PID() int { return int(s.pid.Load()) }

// Close records the rest of the log and ends the process.
func (s *Supervisor) Close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	if s.timer != nil {
		s.timer.Stop()
	}
	if s.process != nil && s.call(context.Background(), command{Flush: true}) == nil {
		s.stop()
	}
	s.sandboxes.Clear()
}

func (s *Supervisor) check() {
	ctx := context.Background()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return
	}
	defer s.timer.Reset(checkInterval)
	_ = s.call(ctx, command{Flush: true}) // logged
	needed := false
	s.sandboxes.Range(func(_, _ any) bool { needed = true; return false })
	if s.process == nil && needed {
		if err := s.start(ctx); err != nil {
			s.options.Log.ErrorContext(ctx, "the egress proxy could not be restarted", slog.String("error", err.Error()))
		}
	}
}

// start starts a process and gives it all sandboxes.
func (s *Supervisor) start(ctx context.Context) (err error) {
	if s.process, err = startProcess(); err != nil {
		return fmt.Errorf("start the egress proxy: %w", err)
	}
	if err := s.call(ctx, command{Start: &s.options}); err != nil {
		return err
	}
	for id, sb := range s.sandboxes.Range {
		if err := s.call(ctx, command{ID: id.(string), Set: new(sb.(Sandbox))}); s.process == nil {
			return err
		}
	}
	s.pid.Store(int64(s.process.cmd.Process.Pid))
	return nil
}

// call executes a command if there is a process. It ends a process that fails, whose policies may be outdated.
func (s *Supervisor) call(ctx context.Context, c command) error {
	if s.process == nil {
		return nil
	}
	r, err := s.process.call(c)
	if errors.Is(err, net.ErrClosed) && c.Set != nil { // the caller's listener; nothing was sent
		return errors.Join(err, s.call(ctx, command{ID: c.ID, Remove: true}))
	}
	if err != nil {
		err = fmt.Errorf("the egress proxy failed: %w (%s)", err, s.stop())
		s.options.Log.WarnContext(ctx, "the egress proxy ended, which closed its connections", slog.String("error", err.Error()))
		for id := range s.sandboxes.Range {
			if s.options.Record != nil {
				s.options.Record(id.(string), []Entry{Outage()})
			}
		}
		return err
	}
	for id, entries := range r.Log {
		if len(entries) > 0 && s.options.Record != nil {
			s.options.Record(id, entries)
		}
	}
	for id, positions := range r.Positions {
		if s.options.Advance != nil {
			s.options.Advance(id, positions)
		}
	}
	return nil
}

func (s *Supervisor) stop() (status string) {
	status, s.process = s.process.kill(), nil
	s.pid.Store(0)
	return status
}
