package egressproxy

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net/http"
	"time"

	"github.com/paddock-dev/paddock/internal/platform/proxywire"
	model "github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

// probeTimeout bounds a test of the upstream proxy.
const probeTimeout = 2 * time.Second

// incidentOf returns the part that is to blame for err, or "" if that is the policy, the program or a remote server.
func incidentOf(err error) model.IncidentKind {
	refused, fromProxy := errors.AsType[*proxywire.Refusal](err)
	switch {
	case errors.Is(err, errUpstream), errors.Is(err, errUpstreamTLS), fromProxy && refused.Status == http.StatusProxyAuthRequired:
		return model.IncidentUpstreamProxy
	case errors.Is(err, errNoNameServer):
		return model.IncidentResolver
	case errors.Is(err, errNoAuthority):
		return model.IncidentEgressProxy
	}
	return ""
}

// entryOf returns the entry for a failure that concerns all of a sandbox's connections.
func entryOf(why *refusal, incident model.IncidentKind) Entry {
	now := time.Now()
	return Entry{Time: now, Last: now, Verdict: why.verdict, Reason: why.reason, Incident: incident, Connections: 1}
}

// Outage returns the entry for a sandbox that has run while the proxy did not.
func Outage() Entry { return entryOf(errInterrupted, model.IncidentEgressProxy) }

// blameUpstream adds an entry for each sandbox that has lost a connection through the upstream proxy, if that is down now.
// To the connection itself, the end of the proxy looks like the server's decision.
func (s *server) blameUpstream(logs map[string][]Entry) {
	var users []string
	for id, sb := range s.sandboxes {
		if sb.leftUpstream.Swap(false) {
			users = append(users, id)
		}
	}
	if len(users) == 0 || s.proxy.accepts() {
		return
	}
	for _, id := range users {
		logs[id] = append(logs[id], entryOf(errUpstream, model.IncidentUpstreamProxy))
	}
}

// accepts reports whether the proxy takes connections.
func (u upstream) accepts() bool {
	ctx, cancel := context.WithTimeout(context.Background(), probeTimeout)
	defer cancel()
	c, err := dialTCP(ctx, proxywire.HostPort(u.url))
	if err == nil {
		_ = c.tcp.Close() // Nothing was sent.
	}
	return err == nil
}

// upstreamResponds reports whether the proxy answers a request that needs no other server. Any status will do.
func (s *server) upstreamResponds(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), probeTimeout)
	defer cancel()
	c, err := s.proxy.open(ctx, s.roots)
	if err != nil {
		return false
	}
	defer reset(c.tcp)
	defer context.AfterFunc(ctx, func() { reset(c.tcp) })()
	if _, err := io.WriteString(c, "OPTIONS * HTTP/1.1\r\nHost: "+s.proxy.url.Host+"\r\nMax-Forwards: 0\r\n\r\n"); err != nil {
		return false
	}
	_, err = bufio.NewReader(c).ReadByte()
	return err == nil
}

// connectUpstream blames the server, and not the proxy, if a working proxy has waited for that server in vain.
func (s *server) connectUpstream(ctx context.Context, to target, plain bool) (*serverConn, error) {
	c, err := s.proxy.connect(ctx, s.roots, to, plain)
	if errors.Is(err, errUpstream) && ctx.Err() != nil && s.upstreamResponds(ctx) {
		return nil, errConnect
	}
	return c, err
}
