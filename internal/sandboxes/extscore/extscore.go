// Package extscore calls the operator's HTTP services to score candidate hosts for a sandbox.
//
// Each scorer has a timeout, a concurrency limit and a circuit breaker, which bound the delay that it can
// cause. A response that omits a host or has a score outside 0 to 100 is discarded entirely.
//
// A scorer never chooses the host. It only returns scores, whose weight package scheduler limits.
package extscore

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/scheduler"
)

const (
	maxBody   = 1 << 20 // of a request or response
	maxHeader = 64 << 10
	maxConns  = 8 // per scorer
)

// Query is the JSON request body sent to a scorer.
type Query struct {
	Request    Request     `json:"request"`
	Candidates []Candidate `json:"candidates"`
}

// Request describes the sandbox to place.
type Request struct {
	SandboxID    string            `json:"sandbox_id"`
	TemplateID   string            `json:"template_id,omitempty"`
	ArtifactID   string            `json:"artifact_id,omitempty"`
	InstanceType string            `json:"instance_type,omitempty"`
	Labels       map[string]string `json:"labels,omitempty"`
	Resources    Resources         `json:"resources"`
}

// Resources is the wire form of host.Resources.
type Resources struct {
	MilliCPU  int64 `json:"milli_cpu"`
	MemBytes  int64 `json:"mem_bytes"`
	DiskBytes int64 `json:"disk_bytes"`
	Slots     int64 `json:"slots"`
	GPUs      int64 `json:"gpus,omitempty"`
}

// Candidate is a host that passed the filters.
type Candidate struct {
	HostID       string            `json:"host_id"`
	Score        float64           `json:"score"` // from the other plugins
	InstanceType string            `json:"instance_type,omitempty"`
	Zone         string            `json:"zone,omitempty"`
	Labels       map[string]string `json:"labels,omitempty"`
	Allocatable  Resources         `json:"allocatable"`
	Allocated    Resources         `json:"allocated"` // as reported by the host
	Sandboxes    int               `json:"sandboxes"`
	CPUUtil      float64           `json:"cpu_util"`
}

// response is a scorer's response body, with one score per candidate.
type response struct {
	Scores map[string]*float64 `json:"scores"`
}

// The outcomes of a call.
const (
	Scored      = "scored"
	Failed      = "failed"
	Busy        = "busy" // the concurrency limit is reached
	BreakerOpen = "shut"
	Canceled    = "unasked" // by the caller
)

// Client calls all configured scorers. It is safe for concurrent use.
type Client struct {
	scorers []*scorer
	observe func(scorer, outcome string, took time.Duration)
}

// New returns a Client that reports every call to observe. scheduler.ParseRules must have validated c.
func New(cfg scheduler.ExternalConfig, observe func(scorer, outcome string, took time.Duration)) *Client {
	c := &Client{observe: observe}
	for _, s := range cfg.Scorers {
		c.scorers = append(c.scorers, &scorer{
			Scorer: s, slots: make(chan struct{}, s.InFlight),
			client: &http.Client{
				// Contact only the configured URL: ignore proxy variables and redirects.
				CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
				Transport: &http.Transport{
					DialContext: (&net.Dialer{Timeout: s.Timeout}).DialContext, MaxConnsPerHost: maxConns, MaxIdleConnsPerHost: maxConns,
					IdleConnTimeout: 30 * time.Second, TLSHandshakeTimeout: s.Timeout, MaxResponseHeaderBytes: maxHeader, DisableCompression: true,
				},
			},
		})
	}
	return c
}

// Close closes idle connections. Calls in flight continue.
func (c *Client) Close() {
	for _, s := range c.scorers {
		s.client.CloseIdleConnections()
	}
}

// Score calls all scorers concurrently and returns each candidate's weighted mean over those that
// succeeded, or nil if none did. It returns fault.PeerUnavailable if a fail-closed scorer fails.
func (c *Client) Score(ctx context.Context, q Query) (map[host.ID]float64, error) {
	body, err := json.Marshal(q)
	if err != nil {
		return nil, fault.Wrap(fault.Internal, err, "encode the request to external scorers")
	}
	responses, errs := make([]map[string]*float64, len(c.scorers)), make([]error, len(c.scorers))
	var wg sync.WaitGroup
	for i, s := range c.scorers {
		wg.Go(func() {
			start := time.Now()
			var outcome string
			responses[i], outcome, errs[i] = s.score(ctx, body, q.Candidates)
			c.observe(s.Name, outcome, time.Since(start))
		})
	}
	wg.Wait()
	var sum float64
	total := map[host.ID]float64{}
	for i, s := range c.scorers {
		switch {
		case errs[i] == nil:
			for id, x := range responses[i] {
				total[host.ID(id)] += s.Weight * *x
			}
			sum += s.Weight
		case s.OnFailure == "closed":
			return nil, &fault.Error{
				Code: fault.PeerUnavailable, Cause: errs[i], Message: fmt.Sprintf("external scorer %s returned no scores", s.Name),
				Remedy: "restart the scorer, or set on_failure: open for it in scheduler.external",
			}
		}
	}
	if sum == 0 {
		return nil, nil
	}
	for id := range total {
		total[id] /= sum
	}
	return total, nil
}

// scorer is one endpoint with its concurrency limit and circuit breaker.
type scorer struct {
	scheduler.Scorer
	client *http.Client
	slots  chan struct{}

	mu        sync.Mutex
	failures  int       // consecutive
	openUntil time.Time // end of the cooldown; zero while the breaker is closed
	probing   bool
}

func (s *scorer) score(ctx context.Context, body []byte, candidates []Candidate) (map[string]*float64, string, error) {
	if len(body) > maxBody {
		return nil, Failed, fmt.Errorf("the request has %d bytes, the limit is %d: lower scheduler.external.candidates", len(body), maxBody)
	}
	select {
	case s.slots <- struct{}{}:
		defer func() { <-s.slots }()
	default:
		return nil, Busy, fmt.Errorf("%d calls are already in flight", s.InFlight)
	}
	probe, ok := s.admit()
	if !ok {
		return nil, BreakerOpen, fmt.Errorf("circuit breaker is open after %d consecutive failures; the cooldown is %s", s.Failures, s.Cooldown)
	}
	callCtx, cancel := context.WithTimeout(ctx, s.Timeout)
	defer cancel()
	scores, err := s.call(callCtx, body, candidates)
	if err != nil && ctx.Err() != nil {
		s.record(probe, nil) // cancellation is not the scorer's failure
		return nil, Canceled, ctx.Err()
	}
	s.record(probe, &err)
	if err != nil {
		return nil, Failed, err
	}
	return scores, Scored, nil
}

// admit reports whether the breaker allows a call, and whether that call is the probe.
func (s *scorer) admit() (probe, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.openUntil.IsZero():
		return false, true
	case s.probing || time.Now().Before(s.openUntil):
		return false, false
	}
	s.probing = true
	return true, true
}

// record updates the breaker with the result of a call. A nil pointer means that the result is unknown.
func (s *scorer) record(probe bool, err *error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if probe {
		s.probing = false
	}
	switch {
	case err == nil:
	case *err == nil && (probe || s.openUntil.IsZero()):
		s.failures, s.openUntil = 0, time.Time{}
	case *err == nil: // the call started before the breaker opened
	default:
		if s.failures++; s.failures >= s.Failures {
			s.openUntil = time.Now().Add(s.Cooldown)
		}
	}
}

func (s *scorer) call(ctx context.Context, body []byte, candidates []Candidate) (scores map[string]*float64, err error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, s.URL, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	r.Header.Set("Content-Type", "application/json")
	r.Header.Set("Accept", "application/json")
	resp, err := s.client.Do(r)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, resp.Body.Close()) }()
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("unexpected status %s", resp.Status)
	}
	text, err := io.ReadAll(io.LimitReader(resp.Body, maxBody+1))
	switch {
	case err != nil:
		return nil, err
	case len(text) > maxBody:
		return nil, fmt.Errorf("the response is larger than %d bytes", maxBody)
	}
	return parseResponse(text, candidates)
}

// parseResponse requires a score of 0 to 100 for every candidate and for no other host.
func parseResponse(text []byte, candidates []Candidate) (map[string]*float64, error) {
	var resp response
	if err := json.Unmarshal(text, &resp); err != nil {
		return nil, fmt.Errorf("the response is not {\"scores\": {host: number}}: %w", err)
	}
	for _, c := range candidates {
		switch x, ok := resp.Scores[c.HostID]; {
		case !ok || x == nil:
			return nil, fmt.Errorf("the response has no score for host %s", c.HostID)
		case !(*x >= 0 && *x <= 100):
			return nil, fmt.Errorf("host %s has score %v: must be 0 to 100", c.HostID, *x)
		}
	}
	if len(resp.Scores) != len(candidates) {
		return nil, fmt.Errorf("the response scores %d hosts, but the request had %d", len(resp.Scores), len(candidates))
	}
	return resp.Scores, nil
}
