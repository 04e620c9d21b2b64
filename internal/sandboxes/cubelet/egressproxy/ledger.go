package egressproxy

import (
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
	model "github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

// Verdict says what became of a connection or a request.
type Verdict string

// The verdicts. Traffic has Failed if the policy allowed it, but it did not get through.
const (
	Allowed Verdict = "allowed"
	Blocked Verdict = "blocked"
	Failed  Verdict = "failed"
)

// Entry is a sandbox's traffic with one destination and verdict since the previous report. A connection
// counts once for each name and verdict of its requests. Its bytes include TLS, and are reported while it is open.
type Entry struct {
	Time    time.Time // of the first event
	Last    time.Time
	Name    string     // a valid domain, or empty
	Address netip.Addr // that the sandbox dialed; invalid in the entries that sum up what exceeds maxEntries
	Port    uint16
	Verdict Verdict
	Reason  string
	URL     string // of a refused request for a recorded name, without its query
	// Incident is set if a part of Paddock or of the host's network has failed the traffic.
	Incident model.IncidentKind

	Connections, Sent, Received int64
	Secrets                     []string // names
}

const (
	maxEntries  = 256 // destinations in one report, for each of: refused, allowed, and with secrets
	maxOutcomes = 8   // remembered per connection; further ones may count it again
)

// outcome identifies an Entry.
type outcome struct {
	name     netpolicy.Domain
	dialed   netip.AddrPort
	refusal  refusal // zero if allowed
	url      string
	incident model.IncidentKind
}

// ledger collects a sandbox's entries between two reports.
type ledger struct {
	mu      sync.Mutex
	entries map[outcome]*Entry
	meters  map[*meter]struct{}
}

// meter counts one connection's bytes, which go to its latest outcome.
type meter struct {
	sent, received atomic.Int64

	ledger  *ledger
	latest  outcome
	counted []outcome
	unused  *refusal // the outcome of a connection that gets no other
}

func (l *ledger) open(dialed netip.AddrPort) *meter {
	m := &meter{ledger: l, latest: outcome{dialed: dialed}, unused: errNoRequest}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.meters == nil {
		l.entries, l.meters = map[outcome]*Entry{}, map[*meter]struct{}{}
	}
	l.meters[m] = struct{}{}
	return m
}

// take returns the entries in order of time, and starts over.
func (l *ledger) take() (entries []Entry) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for m := range l.meters {
		m.drainLocked()
	}
	for _, e := range l.entries {
		entries = append(entries, *e)
	}
	clear(l.entries)
	slices.SortFunc(entries, func(a, b Entry) int { return a.Time.Compare(b.Time) })
	return entries
}

// entryLocked finds or adds an entry. A flood of refused names cannot hide allowed ones, nor can those
// hide where a secret went.
func (l *ledger) entryLocked(o outcome, withSecrets bool) *Entry {
	limit := maxEntries
	if o.refusal.verdict == "" {
		limit += maxEntries
	}
	if withSecrets {
		limit += maxEntries
	}
	if l.entries[o] == nil && len(l.entries) >= limit {
		o.name, o.url, o.dialed = "", "", netip.AddrPortFrom(netip.Addr{}, o.dialed.Port())
	}
	e := l.entries[o]
	if e == nil {
		e = &Entry{Time: time.Now(), Name: string(o.name), Address: o.dialed.Addr(), Port: o.dialed.Port(), Verdict: Allowed, URL: o.url, Incident: o.incident}
		if o.refusal.verdict != "" {
			e.Verdict, e.Reason = o.refusal.verdict, o.refusal.reason
		}
		l.entries[o] = e
	}
	return e
}

// note records the outcome of the connection or of one of its requests. A nil error means allowed.
func (m *meter) note(name netpolicy.Domain, err error, secrets ...string) {
	m.ledger.mu.Lock()
	defer m.ledger.mu.Unlock()
	m.noteLocked(name, err, "", secrets)
}

// noteURL records why a request for a recorded name was refused.
func (m *meter) noteURL(name netpolicy.Domain, err error, url string) {
	m.ledger.mu.Lock()
	defer m.ledger.mu.Unlock()
	m.noteLocked(name, err, url, nil)
}

func (m *meter) noteLocked(name netpolicy.Domain, err error, url string, secrets []string) {
	o := outcome{name: name, dialed: m.latest.dialed, url: url}
	if err != nil {
		o.refusal, o.incident = *refusalOf(err), incidentOf(err)
	}
	if o != m.latest {
		m.drainLocked()
		m.latest = o
	}
	e := m.ledger.entryLocked(o, len(secrets) > 0)
	e.Last = time.Now()
	if !slices.Contains(m.counted, o) || url != "" { // Each refused download counts, because its time matters.
		e.Connections++
		m.counted = append(m.counted[:min(len(m.counted), maxOutcomes-1)], o)
	}
	for _, secret := range secrets {
		if !slices.Contains(e.Secrets, secret) {
			e.Secrets = append(e.Secrets, secret)
		}
	}
}

func (m *meter) drainLocked() {
	if len(m.counted) > 0 && m.sent.Load()+m.received.Load() > 0 {
		e := m.ledger.entryLocked(m.latest, false)
		e.Sent += m.sent.Swap(0)
		e.Received += m.received.Swap(0)
	}
}

// close records the remaining bytes, under name if the connection had no outcome.
func (m *meter) close(name netpolicy.Domain) {
	m.ledger.mu.Lock()
	defer m.ledger.mu.Unlock()
	if len(m.counted) == 0 {
		m.noteLocked(name, m.unused, "", nil)
	}
	m.drainLocked()
	delete(m.ledger.meters, m)
}
