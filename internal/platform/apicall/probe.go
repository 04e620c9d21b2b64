package apicall

import (
	"context"
	"io"
	"net/http"
	"sync"
	"time"
)

// PathReady is the readiness route of every role.
const PathReady = "/ready"

const probeTimeout = 500 * time.Millisecond

type probeKey struct {
	client *http.Client
	base   string
}

type probeResult struct {
	done         chan struct{}
	ready, older bool
}

// recentProbes maps each probeKey to the *probeResult of a probe that began within probeTimeout.
var recentProbes sync.Map

// sharedProbe is probe on a new connection. The calls of one client share the result, because thousands of them may be
// waiting for a server that is silent only because it is overloaded. own reports that this call sent the probe.
func (c Caller) sharedProbe(ctx context.Context) (ready, older, own bool) {
	key, r := probeKey{c.HTTP, c.Base}, &probeResult{done: make(chan struct{})}
	if recent, found := recentProbes.LoadOrStore(key, r); found {
		r, _ = recent.(*probeResult)
		select {
		case <-r.done:
			return r.ready, r.older, false
		case <-ctx.Done():
			return false, false, false
		}
	}
	time.AfterFunc(probeTimeout, func() { recentProbes.Delete(key) })
	defer close(r.done)
	c.HTTP.CloseIdleConnections()
	r.ready, r.older = c.probe(ctx)
	return r.ready, r.older, true
}

// probe reports whether a request reaches a ready server that sends keepalives, or one that sends none.
func (c Caller) probe(ctx context.Context) (ready, older bool) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, c.Base+PathReady, nil)
	if err != nil {
		return false, false
	}
	if c.Prepare != nil { // it asks for keepalives
		c.Prepare(req)
	}
	resp, err := c.HTTP.Do(req)
	if err != nil {
		return false, false
	}
	defer resp.Body.Close()
	_, _ = io.Copy(io.Discard, io.LimitReader(resp.Body, maxDeferredHead)) // keeps the connection for the next attempt
	if resp.Header.Get(HeaderKeepAlive) == "" {
		return false, resp.StatusCode < http.StatusInternalServerError
	}
	return resp.StatusCode == http.StatusOK, false
}
