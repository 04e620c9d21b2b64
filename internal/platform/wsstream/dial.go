package wsstream

import (
	"context"
	"errors"
	"io"
	"maps"
	"net/http"
	"time"

	"github.com/coder/websocket"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/apicall"
)

// ErrNoUpgrade means that the server, or something on the way to it, has no WebSocket at that path.
var ErrNoUpgrade = errors.New("the server did not accept a WebSocket")

// Dial opens a stream within timeout. The stream does not depend on ctx. Errors are those of
// Caller.Do, or match ErrNoUpgrade.
func Dial(ctx context.Context, caller apicall.Caller, path string, timeout time.Duration) (*Conn, error) {
	bounded, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	h := &handshake{caller: caller, path: path}
	ws, _, err := websocket.Dial(bounded, "http://"+caller.Peer, &websocket.DialOptions{HTTPClient: &http.Client{Transport: h}}) //nolint:bodyclose // the library closes it
	switch {
	case err == nil:
		return newConn(ws, clientTicks), nil
	case ctx.Err() != nil:
		return nil, ctx.Err()
	case bounded.Err() != nil:
		return nil, fault.Wrap(fault.PeerUnavailable, ErrSilent, "%s at %s", caller.Peer, caller.Base)
	case h.err == nil, refusesUpgrade(h.err):
		return nil, fault.Wrap(fault.PeerUnavailable, ErrNoUpgrade, "%s at %s", caller.Peer, caller.Base)
	}
	return nil, h.err
}

// refusesUpgrade recognizes a master that did not get the Upgrade header, and a
// reverse proxy that rejects it.
func refusesUpgrade(err error) bool {
	refusal, ok := errors.AsType[*apicall.StatusError](err)
	if !ok {
		return false
	}
	foreign := errors.Is(err, fault.PeerUnavailable) && (refusal.Status < http.StatusInternalServerError || refusal.Status == http.StatusNotImplemented)
	return foreign || refusal.Status == http.StatusMethodNotAllowed || errors.Is(err, fault.Unsupported)
}

// handshake sends the library's request through a Caller, which adds the credentials and parses errors.
type handshake struct {
	caller apicall.Caller
	path   string
	err    error
}

func (h *handshake) RoundTrip(r *http.Request) (*http.Response, error) {
	caller, client := h.caller, *h.caller.HTTP
	client.Timeout = 0 // with one, the response's body is not writable
	caller.HTTP, caller.Prepare = &client, func(out *http.Request) {
		maps.Copy(out.Header, r.Header)
		if h.caller.Prepare != nil {
			h.caller.Prepare(out)
		}
	}
	resp, err := caller.Do(r.Context(), http.MethodGet, h.path, nil, "")
	if h.err = err; err != nil {
		return nil, err
	}
	if _, writable := resp.Body.(io.Writer); !writable || resp.StatusCode != http.StatusSwitchingProtocols {
		return nil, errors.Join(ErrNoUpgrade, resp.Body.Close())
	}
	return resp, nil
}
