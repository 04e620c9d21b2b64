package proxy

import (
	"net"
	"net/http"
	"net/netip"
	"regexp"
	"strconv"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

// E2B's routing headers, for clients that cannot use per-sandbox host names.
const (
	headerSandbox = "E2b-Sandbox-Id"
	headerPort    = "E2b-Sandbox-Port"
)

// target is a port of a sandbox.
type target struct {
	id   string
	port int
	e2b  bool // the route enables E2B-compatible behavior
}

// hostLabelPattern matches the first label of a host name: the port, the sandbox ID, and a suffix that
// older clients append.
var hostLabelPattern = regexp.MustCompile(`^([0-9]{1,5})-([a-z0-9]+)(-[a-z0-9]+)?$`)

// targetOf parses a request's target from its host name, or from the routing headers if the name is not a
// sandbox's. The name takes precedence so that a header cannot redirect a browser.
func targetOf(r *http.Request, domain string) (target, error) {
	host := hostOf(r)
	if label, ok := strings.CutSuffix(host, "."+domain); ok && !strings.Contains(label, ".") && label != "sandbox" {
		m := hostLabelPattern.FindStringSubmatch(label)
		if m == nil {
			return target{}, fault.New(fault.InvalidInput, "host %.128q: must be PORT-SANDBOX.%s", r.Host, domain)
		}
		return parseTarget(m[2], m[1])
	}
	if _, err := netip.ParseAddr(strings.Trim(host, "[]")); err != nil && host != "localhost" && host != domain && host != "sandbox."+domain {
		return target{}, fault.New(fault.InvalidInput, "host %.128q is not served here: must be PORT-SANDBOX.%s, or localhost with headers %s and %s", r.Host, domain, headerSandbox, headerPort)
	}
	id, port := r.Header.Values(headerSandbox), r.Header.Values(headerPort)
	if len(id) != 1 || len(port) != 1 {
		return target{}, fault.New(fault.InvalidInput, "missing header: %s and %s, each once, or a host name PORT-SANDBOX.%s", headerSandbox, headerPort, domain)
	}
	first, _, _ := strings.Cut(id[0], "-")
	return parseTarget(first, port[0])
}

// IsHealthCheck reports whether r asks for the proxy's own readiness, and not for that path of a sandbox.
// A load balancer's check may have any host name.
func (p *Proxy) IsHealthCheck(r *http.Request) bool {
	if !serve.IsReadyRequest(r) {
		return false
	}
	label, _, _ := strings.Cut(hostOf(r), ".")
	m := hostLabelPattern.FindStringSubmatch(label)
	return (m == nil || sandbox.CheckID(m[2]) != nil) && r.Header.Get(headerSandbox) == ""
}

// hostOf returns the host name of a request in canonical form, without a port.
func hostOf(r *http.Request) string {
	host := r.Host
	if h, _, err := net.SplitHostPort(host); err == nil {
		host = h
	}
	return strings.ToLower(strings.TrimSuffix(host, "."))
}

func parseTarget(id, port string) (t target, err error) {
	t.id = id
	if t.port, err = strconv.Atoi(port); err != nil || t.port < 1 || t.port > 65535 {
		return t, fault.New(fault.InvalidInput, "port %.16q: must be 1 to 65535", port)
	}
	return t, sandbox.CheckID(id)
}
