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
	connections any // the *http.Transport, which copies of a client share, or else the *http.Client
	base        string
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
	if t, ok := c.HTTP.Transport.(*http.Transport); ok {
		key.connections = t
	}
	recent, found := recentProbes.LoadOrStore(key, r)
	if found {
		r, _ = recent.(*probeResult)
	} else {
		time.AfterFunc(probeTimeout, func() { recentProbes.Delete(key) })
		req := c.probeRequest(context.WithoutCancel(ctx)) // the others need the result even if this call ends
		go func() {
			defer close(r.done)
			c.HTTP.CloseIdleConnections()
			r.ready, r.older = c.probe(req)
		}()
	}
	select {
	case <-r.done:
		return r.ready, r.older, !found
	case <-ctx.Done():
		return false, false, false
	}
}

// probeRequest returns nil if the address is not valid.
func (c Caller) probeRequest(ctx context.Context) *http.Request {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, c.Base+PathReady, nil)
	if err == nil && c.Prepare != nil { // it asks for keepalives
		c.Prepare(req)
	}
	return req
}

// probe reports whether req reaches a ready server that sends keepalives, or one that sends none.
func (c Caller) probe(req *http.Request) (ready, older bool) {
	if req == nil {
		return false, false
	}
	ctx, cancel := context.WithTimeout(req.Context(), probeTimeout)
	defer cancel()
	resp, err := c.HTTP.Do(req.WithContext(ctx))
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
