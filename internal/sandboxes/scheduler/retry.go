package scheduler

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
)

// RetryClass determines how a failed attempt is retried.
type RetryClass string

// The retry classes, in order of precedence.
const (
	RetryExclude   RetryClass = "exclude"   // never retry
	RetryTransport RetryClass = "transport" // the host did not respond
	RetryReuse     RetryClass = "reuse"     // retry on the same host
	RetryLoop      RetryClass = "loop"      // retry on another host
	RetryRuntime   RetryClass = "runtime"   // retry on another host, but the image may be the cause
	RetryNone      RetryClass = "none"      // the error is final
)

// RetryConfig adds codes to the retry classes and limits the retries of each.
type RetryConfig struct {
	Exclude []int `yaml:"exclude_loop_retry_code"`
	Reuse   []int `yaml:"reuse_retry_code"`
	Loop    []int `yaml:"loop_retry_code"`
	Runtime []int `yaml:"runtime_retry_code"`
	Circuit []int `yaml:"circuit_break_code"`
	Backoff []int `yaml:"backoff_retry_code"`

	MaxRetries     int           `yaml:"max_retries"`           // of class reuse
	LoopMaxRetries int           `yaml:"loop_max_retries"`      // of class loop
	MaxTransport   int           `yaml:"transport_max_retries"` // of class transport
	MaxRuntime     int           `yaml:"runtime_max_retries"`   // of class runtime
	FirstDelay     time.Duration `yaml:"backoff_retry_delay"`
	MaxDelay       time.Duration `yaml:"max_delay"`

	// Share is the sustained number of retries allowed per request. Burst is the size of the retry budget.
	Share float64 `yaml:"retry_share"`
	Burst int     `yaml:"retry_burst"`
}

// DefaultRetryConfig returns the default retry classes. Each has a bounded number of attempts.
func DefaultRetryConfig() RetryConfig {
	return RetryConfig{
		MaxRetries: 5, LoopMaxRetries: 100, MaxTransport: 10, MaxRuntime: 1,
		FirstDelay: 5 * time.Millisecond, MaxDelay: time.Second, Share: 0.1, Burst: 1000,
	}
}

// The built-in ret codes of each class.
var (
	excludeCodes = []int{130499}
	reuseCodes   = []int{130524, 130525, 130457}
	loopCodes    = []int{130592, 130480, 130513, 130567, 130527, 130524, 130525, 130457}
	runtimeCodes = []int{130508, 130539}
	circuitCodes = []int{130567, 130527, 130596, 130595}
	backoffCodes = []int{130480, 130513}

	// hostCodes are of class loop too: the host lacks the artifact, has a broken
	// data directory, or refuses the token that the others take.
	hostCodes = []int{130498, 130545, 130401}
)

// RetryPolicy is a validated RetryConfig. It is immutable.
type RetryPolicy struct {
	conf                                            RetryConfig
	exclude, reuse, loop, runtime, circuit, backoff map[int]bool
}

// NewRetryPolicy validates c, and returns fault.BadConfig listing every invalid key.
func NewRetryPolicy(c RetryConfig) (*RetryPolicy, error) {
	var errs []error
	errorf := func(format string, args ...any) { errs = append(errs, fmt.Errorf("scheduler."+format, args...)) }
	codes := func(key string, builtIn, extra []int) map[int]bool {
		set := map[int]bool{}
		for _, n := range builtIn {
			set[n] = true
		}
		for _, n := range extra {
			if n != -1 && (n < 130000 || n > 131000) {
				errorf("%s: %d is not a ret_code: must be between 130000 and 131000", key, n)
			}
			set[n] = true
		}
		return set
	}
	p := &RetryPolicy{
		conf: c, exclude: codes("exclude_loop_retry_code", excludeCodes, c.Exclude), reuse: codes("reuse_retry_code", reuseCodes, c.Reuse),
		loop:    codes("loop_retry_code", slices.Concat(loopCodes, hostCodes), c.Loop),
		runtime: codes("runtime_retry_code", runtimeCodes, c.Runtime), circuit: codes("circuit_break_code", circuitCodes, c.Circuit),
		backoff: codes("backoff_retry_code", backoffCodes, c.Backoff),
	}
	for _, n := range []struct {
		key   string
		n     int
		limit int
	}{
		{"max_retries", c.MaxRetries, 1000},
		{"loop_max_retries", c.LoopMaxRetries, 1000},
		{"transport_max_retries", c.MaxTransport, 1000},
		{"runtime_max_retries", c.MaxRuntime, 1000},
		{"retry_burst", c.Burst, 1e9},
	} {
		if n.n < 0 || n.n > n.limit {
			errorf("%s %d: must be between 0 and %d", n.key, n.n, n.limit)
		}
	}
	if c.FirstDelay <= 0 || c.MaxDelay < c.FirstDelay {
		errorf("backoff_retry_delay %s, max_delay %s: must be positive, and max_delay must be at least backoff_retry_delay",
			c.FirstDelay, c.MaxDelay)
	}
	if !(c.Share >= 0 && c.Share <= 10) {
		errorf("retry_share %v: must be between 0 and 10", c.Share)
	}
	if len(errs) > 0 {
		return nil, fault.Wrap(fault.BadConfig, errors.Join(errs...), "scheduler configuration")
	}
	return p, nil
}

// Class returns the class of a failed attempt. Reuse takes precedence over loop; After switches to loop
// once the reuse retries are exhausted.
func (p *RetryPolicy) Class(code int, transport bool) RetryClass {
	switch {
	case p.exclude[code]:
		return RetryExclude
	case transport:
		return RetryTransport
	case p.reuse[code]:
		return RetryReuse
	case p.loop[code]:
		return RetryLoop
	case p.runtime[code]:
		return RetryRuntime
	}
	return RetryNone
}

// Breaks reports whether a code counts against the host's circuit breaker.
func (p *RetryPolicy) Breaks(code int) bool { return p.circuit[code] }

// Retries counts the retries of one request. The zero value is ready to use.
type Retries struct {
	Reuse, Loop, Transport, Runtime int
	delay                           time.Duration
}

// Verdict is what to do after a failed attempt.
type Verdict struct {
	Retry    bool
	SameHost bool // if false, the request excludes that host from now on
	Wait     time.Duration
	Class    RetryClass
	Reason   string // set if there is no retry
}

// After decides whether to retry an attempt that failed with code or with a transport error. left is the
// request's remaining time, u is a random number in [0,1) for jitter, and b is the shared budget.
func (p *RetryPolicy) After(r *Retries, code int, transport bool, u float64, left time.Duration, b *RetryBudget) Verdict {
	v := Verdict{Class: p.Class(code, transport)}
	if v.Class == RetryReuse && r.Reuse >= p.conf.MaxRetries && p.loop[code] {
		v.Class = RetryLoop
	}
	var used *int
	var limit int
	switch v.Class {
	case RetryReuse:
		used = &r.Reuse
		limit = p.conf.MaxRetries
		v.SameHost = true
	case RetryLoop:
		used = &r.Loop
		limit = p.conf.LoopMaxRetries
	case RetryTransport:
		used = &r.Transport
		limit = p.conf.MaxTransport
	case RetryRuntime:
		used = &r.Runtime
		limit = p.conf.MaxRuntime
	case RetryExclude, RetryNone:
		v.Reason = "the error is not retryable"
		return v
	}
	if *used >= limit {
		v.Reason = fmt.Sprintf("all %d retries of class %s are exhausted", limit, v.Class)
		return v
	}
	if transport || p.backoff[code] {
		v.Wait = p.next(r, u)
	}
	switch {
	case left <= v.Wait:
		v.Reason = "no time is left for a retry"
	case !b.spend():
		v.Reason = "the retry budget is exhausted"
	default:
		*used++
		v.Retry = true
	}
	return v
}

// next grows the delay by a random factor: 1 to 1.8.
func (p *RetryPolicy) next(r *Retries, u float64) time.Duration {
	if r.delay == 0 {
		r.delay = p.conf.FirstDelay
	} else {
		r.delay = min(p.conf.MaxDelay, time.Duration(float64(r.delay)*(1+0.8*min(1, max(0, u)))))
	}
	return r.delay
}

// RetryBudget is a token bucket shared by all requests, so that retries do not overload a failing cluster.
// It is not safe for concurrent use.
type RetryBudget struct {
	share, burst, tokens float64
}

// Budget returns a full budget.
func (p *RetryPolicy) Budget() *RetryBudget {
	return &RetryBudget{share: p.conf.Share, burst: float64(p.conf.Burst), tokens: float64(p.conf.Burst)}
}

// Earn adds the tokens for one request.
func (b *RetryBudget) Earn() { b.tokens = min(b.burst, b.tokens+b.share) }

// Reconfigure applies the limits of p without refunding spent tokens.
func (b *RetryBudget) Reconfigure(p *RetryPolicy) {
	spent := b.burst - b.tokens
	b.share = p.conf.Share
	b.burst = float64(p.conf.Burst)
	b.tokens = max(0, b.burst-spent)
}

func (b *RetryBudget) spend() bool {
	if b == nil {
		return true
	}
	if b.tokens < 1 {
		return false
	}
	b.tokens--
	return true
}
