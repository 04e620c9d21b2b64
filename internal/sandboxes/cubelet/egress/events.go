package egress

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/egressproxy"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/network"
	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

const (
	allowed = string(egressproxy.Allowed)
	blocked = string(egressproxy.Blocked)
)

// observe records an event of the firewall or of a resolver.
func (m *Manager) observe(e network.Event) {
	a := m.find(e.Sandbox.String())
	if a == nil {
		return
	}
	o, now := explain(e, *a.policy.Load()), time.Now()
	a.log.add(now, entry{outcome: o, Connections: 1})
	var cause sandbox.IncidentKind
	if e.Unanswered {
		cause = sandbox.IncidentResolver
	}
	m.noteIncident(a, o, sandbox.Incident{Kind: cause, Count: 1, FirstAt: now, LastAt: now})
}

// explain finds out why traffic was blocked, which the rules do not say.
func explain(e network.Event, policy network.Policy) outcome {
	ip, query := e.To.Addr(), !e.To.IsValid()
	o := outcome{Name: cmp.Or(string(e.Name), ip.String()), Port: e.To.Port(), Protocol: e.Protocol, Verdict: blocked, Reason: egressproxy.ReasonPolicy}
	switch {
	case e.Unanswered:
		o.Verdict, o.Reason = string(egressproxy.Failed), egressproxy.ReasonNoNameServer
	case policy.Downloads != nil && e.Blocked && e.Protocol == "tcp" && o.Port != 53 && frozenOut(e, policy):
		o.Reason, o.Download = egressproxy.ReasonFrozen, client.DownloadMissed
	case policy.Upstream.ResolvesNames && netpolicy.Placeholders.Contains(ip) && (e.Protocol != "udp" || o.Port != 80 && o.Port != 443):
		o.Verdict, o.Reason = string(egressproxy.Failed), "only the upstream proxy resolves this name, and it serves only TCP ports 80 and 443"
	case !e.Blocked:
		o.Verdict, o.Reason = allowed, ""
	case query && e.Unreachable:
		o.Reason = "the name has only private or reserved addresses; to reach a private one, allow the address as well as the name"
	case query && strings.HasSuffix(o.Name, ".arpa"): // reverse lookups are never forwarded
	case query && (strings.HasPrefix(o.Name, "_http._tcp.") || strings.HasPrefix(o.Name, "_https._tcp.")): // apt works without them
	case query && policy.AllowsByDefault() && !policy.UsesResolver():
		o.Reason = "the sandbox has no name server at this address"
	case query:
		o.AllowOut = o.Name
	case e.Unreachable:
		o.Reason = "no policy can allow this address"
	case network.Proxied(policy) && e.Protocol == "udp" && (o.Port == 80 || o.Port == 443):
		o.Reason = "QUIC cannot pass the egress proxy"
	case policy.Reaches(ip) && len(policy.DenyNames) == 0:
		o.Reason = "a port of the control plane, or too many connections"
	case e.Protocol == "tcp" && slices.Contains(policy.PortsOf(e.Name), o.Port):
		o.Reason = "the address has expired; the program must resolve the name again"
	case policy.CheckNames && policy.ListsName(e.Name) || len(policy.PortsOf(e.Name)) > 0:
		o.Reason, o.AllowOut = "a domain allows only TCP ports 80 and 443, or the TCP port given with it", ip.String()
		if e.Protocol == "tcp" {
			o.AllowOut = netpolicy.Endpoint{Name: e.Name, Port: o.Port}.String()
		}
	case policy.ListsAddress(ip) && policy.Reaches(ip):
		o.Reason = "the address of a denied domain, a port of the control plane, or too many connections"
	default:
		o.AllowOut = ip.String()
	}
	return o
}

// frozenOut reports whether only the sandbox's recording keeps it from the destination of e.
func frozenOut(e network.Event, policy network.Policy) bool {
	ip := e.To.Addr()
	listed := slices.Contains(policy.PortsOf(e.Name), e.To.Port()) || !policy.CheckNames && policy.ListsName(e.Name)
	return (policy.AllowsByDefault() || listed && policy.Freezes(e.Name)) && netpolicy.Placeholders.Contains(ip) || policy.Reaches(ip) && !policy.ListsAddress(ip)
}

// advance stores how far the replay of the sandbox with the address ip has come, for its next generation.
func (m *Manager) advance(ip string, positions map[string]int) {
	if a := m.find(ip); a != nil {
		a.log.advance(positions)
	}
}

// record adds what the proxy reports about the sandbox with the address ip.
func (m *Manager) record(ip string, entries []egressproxy.Entry) {
	a := m.find(ip)
	if a == nil {
		return
	}
	policy := a.policy.Load()
	for _, e := range entries {
		o := outcome{Name: nameOrAddress(e.Name, e.Address), Port: e.Port, Protocol: "tcp", Verdict: string(e.Verdict), Reason: e.Reason}
		if e.Reason == egressproxy.ReasonPolicy {
			o.AllowOut = o.Name
		}
		// The policy may have changed since, so an entry with a URL and an interrupted download always count.
		if e.URL != "" || e.Incident == sandbox.IncidentDownloadFailed || policy.Downloads != nil && e.Name == "" || policy.Freezes(netpolicy.Domain(e.Name)) {
			o.Download, o.URL = e.DownloadProblem(), e.URL
		}
		if e.Reason == egressproxy.ReasonUnused && policy.Freezes(netpolicy.Domain(e.Name)) && !a.hasRequested(e, entries) {
			o.Download = client.DownloadMissed
		}
		a.log.add(e.Time, entry{outcome: o, Connections: e.Connections, Sent: e.Sent, Received: e.Received, Secrets: e.Secrets})
		m.noteIncident(a, o, sandbox.Incident{Kind: e.Incident, Count: e.Connections, FirstAt: e.Time, LastAt: e.Last})
	}
}

// hasRequested reports whether the log or the newest entries have a request to the destination of e. If they have none,
// a connection without a request was no spare one: the program has probably rejected the proxy's certificate.
func (a *attachment) hasRequested(e egressproxy.Entry, newest []egressproxy.Entry) bool {
	isRequest := func(o outcome) bool {
		return o.Name == e.Name && o.Port == e.Port && (o.Verdict == allowed || o.URL != "")
	}
	return a.log.has(isRequest) || slices.ContainsFunc(newest, func(n egressproxy.Entry) bool {
		return isRequest(outcome{Name: n.Name, Port: n.Port, Verdict: string(n.Verdict), URL: n.URL})
	})
}

func nameOrAddress(name string, ip netip.Addr) string {
	if name == "" && ip.IsValid() {
		return ip.String()
	}
	return name
}
