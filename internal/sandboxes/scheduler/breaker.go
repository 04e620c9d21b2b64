package scheduler

import (
	"cmp"
	"errors"
	"fmt"
	"math/bits"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/fsm"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

// BreakerState is the state of a host's circuit breaker: whether it may be called.
type BreakerState string

// The states of a breaker.
const (
	BreakerClosed   BreakerState = "closed"
	BreakerOpen     BreakerState = "open"
	BreakerHalfOpen BreakerState = "half_open"
)

// BreakerEvent is an event of BreakerMachine.
type BreakerEvent string

// The events of a breaker.
const (
	OnTripped         BreakerEvent = "tripped"
	OnCooldownElapsed BreakerEvent = "waited"
	OnProbeSucceeded  BreakerEvent = "probe_succeeded"
	OnProbeFailed     BreakerEvent = "probe_failed"
)

// BreakerMachine is the state machine of a circuit breaker.
var BreakerMachine = fsm.Must(fsm.Spec[BreakerState, BreakerEvent, fsm.None]{
	Name:    "breaker",
	Initial: BreakerClosed,
	States:  []BreakerState{BreakerClosed, BreakerOpen, BreakerHalfOpen},
	Rules: []fsm.Rule[BreakerState, BreakerEvent]{
		{On: OnTripped, From: []BreakerState{BreakerClosed}, To: BreakerOpen, Why: "the recent failure rate reached the threshold"},
		{On: OnCooldownElapsed, From: []BreakerState{BreakerOpen}, To: BreakerHalfOpen, Why: "the cooldown has elapsed"},
		{On: OnProbeSucceeded, From: []BreakerState{BreakerHalfOpen}, To: BreakerClosed},
		{On: OnProbeFailed, From: []BreakerState{BreakerHalfOpen}, To: BreakerOpen, Why: "the cooldown doubles, up to its maximum"},
	},
})

// Outcome is the result of a call to a host.
type Outcome int

// The outcomes. Only transport and runtime failures count against a host; a rejection shows that it works.
const (
	Succeeded Outcome = iota
	TransportFailed
	RuntimeFailed
	CapacityRejected
	RequestRejected
)

// BreakerConfig sets when a host's breaker opens, and for how long.
type BreakerConfig struct {
	Window      time.Duration `yaml:"window"`                 // over which calls are counted
	MinCalls    int           `yaml:"min_calls"`              // calls needed before the breaker can open
	Rate        float64       `yaml:"rate"`                   // failure rate that opens the breaker
	Cooldown    time.Duration `yaml:"cooldown" alias:"pause"` // initial value; each failed probe doubles it
	MaxCooldown time.Duration `yaml:"max_cooldown" alias:"max_pause"`
	Probe       time.Duration `yaml:"probe"`     // timeout of a probe
	MaxShare    float64       `yaml:"max_share"` // fraction of the fleet that may be blocked at once
	Runtime     float64       `yaml:"runtime_weight"`
}

// DefaultBreakerConfig blocks a host once half of at least five calls in 30 seconds have failed. It blocks
// at most a fifth of the fleet.
func DefaultBreakerConfig() BreakerConfig {
	return BreakerConfig{
		Window: 30 * time.Second, MinCalls: 5, Rate: 0.5, Cooldown: 5 * time.Second,
		MaxCooldown: time.Minute, Probe: time.Minute, MaxShare: 0.2, Runtime: 0.5,
	}
}

// buckets is the number of intervals in the sliding window.
const buckets = 10

// Breakers contains the per-host circuit breakers that all requests of a master share. It is safe for
// concurrent use. A nil *Breakers blocks no host.
type Breakers struct {
	conf BreakerConfig

	mu    sync.Mutex
	hosts map[host.ID]*breaker
	edits int // incremented whenever the blocked set may change

	// The cached result of blocked, and the conditions under which it is valid.
	cached       bitset
	cachedRoster *roster
	cachedEdits  int
	cachedUntil  time.Time
	sorted       []*breaker
}

type breaker struct {
	id     host.ID
	state  BreakerState
	calls  [buckets]float64
	failed [buckets]float64
	tick   int64 // the latest interval counted

	opened   time.Time // when it tripped
	until    time.Time // end of the cooldown or the probe
	cooldown time.Duration
	probe    sandbox.ID // empty if no probe is in flight
}

// NewBreakers validates c, and returns fault.BadConfig listing every invalid key.
func NewBreakers(c BreakerConfig) (*Breakers, error) {
	var errs []error
	errorf := func(format string, args ...any) {
		errs = append(errs, fmt.Errorf("scheduler.breaker."+format, args...))
	}
	if c.Window < buckets*time.Millisecond {
		errorf("window %s: must be at least 10ms", c.Window)
	}
	if c.MinCalls < 1 {
		errorf("min_calls %d: must be positive", c.MinCalls)
	}
	if !(c.Rate > 0 && c.Rate <= 1) {
		errorf("rate %v: must be greater than 0 and at most 1", c.Rate)
	}
	if c.Cooldown <= 0 || c.MaxCooldown < c.Cooldown || c.Probe <= 0 {
		errorf("cooldown %s, max_cooldown %s, probe %s: must be positive, and max_cooldown must be at least cooldown",
			c.Cooldown, c.MaxCooldown, c.Probe)
	}
	if !(c.MaxShare >= 0 && c.MaxShare <= 1) || !(c.Runtime >= 0 && c.Runtime <= 1) {
		errorf("max_share %v, runtime_weight %v: must be between 0 and 1", c.MaxShare, c.Runtime)
	}
	if len(errs) > 0 {
		return nil, fault.Wrap(fault.BadConfig, errors.Join(errs...), "scheduler configuration")
	}
	return &Breakers{conf: c, hosts: map[host.ID]*breaker{}}, nil
}

// Reconfigure switches b to the configuration of to. Open breakers keep their current cooldowns.
func (b *Breakers) Reconfigure(to *Breakers) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.conf.Window != to.conf.Window {
		for _, h := range b.hosts { // The bucket width changed.
			h.calls = [buckets]float64{}
			h.failed = [buckets]float64{}
			h.tick = 0
		}
	}
	b.conf = to.conf
	b.edits++
}

// Report records the outcome of a call to a host for sandbox s.
func (b *Breakers) Report(id host.ID, s sandbox.ID, o Outcome, now time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	failed := map[Outcome]float64{TransportFailed: 1, RuntimeFailed: b.conf.Runtime}[o]
	h := b.hosts[id]
	if h == nil {
		if failed == 0 {
			return // Only hosts with failures are tracked.
		}
		h = &breaker{id: id, state: BreakerMachine.Initial(), cooldown: b.conf.Cooldown}
		b.hosts[id] = h
	}
	b.advance(h, now)
	switch h.state {
	case BreakerClosed:
		h.count(b.conf.Window, failed, now)
		if calls, failures := h.sums(); failures > 0 && calls >= float64(b.conf.MinCalls) && failures >= b.conf.Rate*calls {
			h.opened = now
			h.cooldown = b.conf.Cooldown
			b.transition(h, OnTripped, now.Add(h.cooldown))
		} else if failures == 0 {
			delete(b.hosts, id)
		}
	case BreakerHalfOpen:
		switch {
		case h.probe == "" || h.probe != s: // This is the result of an earlier call, not of the probe.
		case failed > 0:
			h.cooldown = min(b.conf.MaxCooldown, 2*h.cooldown)
			b.transition(h, OnProbeFailed, now.Add(h.cooldown))
		default:
			b.transition(h, OnProbeSucceeded, time.Time{})
			delete(b.hosts, id)
		}
	case BreakerOpen: // The call started before the breaker opened.
	}
}

// State returns the state of a host's breaker at now.
func (b *Breakers) State(id host.ID, now time.Time) BreakerState {
	b.mu.Lock()
	defer b.mu.Unlock()
	h := b.hosts[id]
	if h == nil {
		return BreakerMachine.Initial()
	}
	b.advance(h, now)
	return h.state
}

// States counts the tracked hosts by breaker state at now.
func (b *Breakers) States(now time.Time) map[BreakerState]int {
	b.mu.Lock()
	defer b.mu.Unlock()
	n := map[BreakerState]int{}
	for _, h := range b.hosts {
		b.advance(h, now)
		n[h.state]++
	}
	return n
}

// Remove deletes the breaker of a host that left the fleet.
func (b *Breakers) Remove(id host.ID) {
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.hosts, id)
	b.edits++
}

// transition applies an event, which must be legal in h's state.
func (b *Breakers) transition(h *breaker, on BreakerEvent, until time.Time) {
	to, err := BreakerMachine.Step(h.state, on, fsm.None{})
	if err != nil {
		panic(err) // The table above and the switch in Report disagree.
	}
	h.state = to
	h.until = until
	h.probe = ""
	h.calls = [buckets]float64{}
	h.failed = [buckets]float64{}
	b.edits++
}

// advance ends h's cooldown or probe if it has expired.
func (b *Breakers) advance(h *breaker, now time.Time) {
	switch {
	case h.state == BreakerOpen && !now.Before(h.until):
		b.transition(h, OnCooldownElapsed, time.Time{})
	case h.state == BreakerHalfOpen && h.probe != "" && !now.Before(h.until):
		h.probe = "" // The probe timed out; allow another.
		b.edits++
	}
}

// count adds one call to the window.
func (h *breaker) count(window time.Duration, failed float64, now time.Time) {
	tick := now.UnixNano() / int64(window/buckets)
	for t := max(h.tick+1, tick-buckets+1); t <= tick; t++ {
		h.calls[t%buckets] = 0
		h.failed[t%buckets] = 0
	}
	h.tick = max(h.tick, tick)
	h.calls[h.tick%buckets]++
	h.failed[h.tick%buckets] += failed
}

func (h *breaker) sums() (calls, failed float64) {
	for i := range buckets {
		calls = calls + h.calls[i]
		failed = failed + h.failed[i]
	}
	return calls, failed
}

// startProbe makes s the probe of a half-open host that has none in flight.
func (b *Breakers) startProbe(id host.ID, s sandbox.ID, now time.Time) {
	if b == nil {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if h := b.hosts[id]; h != nil && h.state == BreakerHalfOpen && h.probe == "" {
		h.probe = s
		h.until = now.Add(b.conf.Probe)
		b.edits++
	}
}

// BlockedHosts returns the hosts of v that are blocked at now, in lane order.
func (b *Breakers) BlockedHosts(v *View, now time.Time) []host.ID {
	var ids []host.ID
	for k, w := range b.blocked(v, now) {
		for ; w != 0; w &= w - 1 {
			ids = append(ids, v.pages[k].hosts[bits.TrailingZeros64(w)].ID)
		}
	}
	return ids
}

// blocked returns the lanes of hosts that are in cooldown or have a probe in flight. If they exceed
// MaxShare, only those that tripped first are blocked.
func (b *Breakers) blocked(v *View, now time.Time) bitset {
	if b == nil {
		return nil
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.cachedRoster == v.roster && b.cachedEdits == b.edits && (b.cachedUntil.IsZero() || now.Before(b.cachedUntil)) {
		return b.cached
	}
	b.cachedUntil = time.Time{}
	b.sorted = b.sorted[:0]
	for _, h := range b.hosts {
		b.advance(h, now)
		if h.state == BreakerOpen || h.probe != "" {
			b.sorted = append(b.sorted, h)
			if b.cachedUntil.IsZero() || h.until.Before(b.cachedUntil) {
				b.cachedUntil = h.until
			}
		}
	}
	slices.SortFunc(b.sorted, func(x, y *breaker) int {
		return cmp.Or(x.opened.Compare(y.opened), strings.Compare(string(x.id), string(y.id)))
	})
	budget := int(b.conf.MaxShare * float64(v.Len()))
	b.cached = bitset(nil).fill(len(v.pages), 0) // The set is new, because a decision may still be reading the old one.
	for _, h := range b.sorted {
		if n, ok := v.roster.index.get(h.id); ok && budget > 0 {
			b.cached[n/lanes] |= 1 << (n % lanes)
			budget--
		}
	}
	b.cachedRoster = v.roster
	b.cachedEdits = b.edits
	return b.cached
}
