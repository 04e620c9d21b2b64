// Package servicecheck tries the outside services of an installation, through the code that its roles use.
package servicecheck

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/proxywire"
)

const (
	timeout     = time.Minute // of one check
	maxParallel = 8
)

// Check tries one service.
type Check struct {
	Name string
	// Optional means that Paddock may never need the service, because no setting names it.
	Optional bool
	// Try returns what works. The remedy of its error names a setting or a permission.
	Try func(context.Context) (detail string, _ error)
	// Setting has the service's address, if one does.
	Setting string
	// CASetting adds a CA for this service alone. It is empty if only outbound.ca_file does.
	CASetting string
	// Direct means that neither outbound.proxy nor outbound.ca_file applies.
	Direct bool
}

// Result is the outcome of a Check. Remedy is empty if it passed.
type Result struct {
	Check
	Detail, Remedy string
}

// Run tries several services at a time, and returns their results in order.
func Run(ctx context.Context, checks []Check) []Result {
	results := make([]Result, len(checks))
	var g errgroup.Group
	g.SetLimit(maxParallel)
	for i, c := range checks {
		g.Go(func() error {
			ctx, cancel := context.WithTimeout(ctx, timeout)
			defer cancel()
			detail, err := c.Try(ctx)
			if results[i] = (Result{Check: c, Detail: detail}); err != nil {
				results[i].Detail, results[i].Remedy = err.Error(), c.remedy(err)
			}
			return nil
		})
	}
	_ = g.Wait() // errors are results
	return results
}

// remedy prefers an obstacle on the way to the service, which the service's own error may only call an outage.
func (c Check) remedy(err error) string {
	refusal, refused := errors.AsType[*proxywire.Refusal](err)
	dial, noConnection := errors.AsType[*net.OpError](err)
	_, untrusted := errors.AsType[*tls.CertificateVerificationError](err)
	_, unresolved := errors.AsType[*net.DNSError](err)
	switch {
	case c.Direct:
	case refused && refusal.Status == http.StatusProxyAuthRequired:
		return "correct the user and password in outbound.proxy"
	case refused:
		return "have the proxy allow this host and port, or list the host in outbound.no_proxy"
	case noConnection && dial.Op == "proxyconnect":
		return "check the address in outbound.proxy; an https:// proxy's CA goes in outbound.ca_file"
	case untrusted && c.CASetting != "":
		return "add the CA of the server, or of a proxy that inspects TLS, to outbound.ca_file or " + c.CASetting
	case untrusted:
		return "add the CA of the server, or of a proxy that inspects TLS, to outbound.ca_file"
	case noConnection && dial.Op == "remote error":
		return "the server rejects the TLS handshake; a registry's client certificate goes in templatecenter.registry_certs_dir"
	case unresolved:
		return "check " + cmp.Or(c.Setting, "the name") + "; a name that only a proxy resolves needs outbound.proxy and outbound.proxy_resolves_names, and must not be in outbound.no_proxy"
	case errors.Is(err, fault.AddressForbidden):
		return "list the address in controller.allowed_addresses"
	case noConnection && dial.Op == "dial", errors.Is(err, context.DeadlineExceeded):
		return "check " + cmp.Or(c.Setting, "the address") + " and the firewall; outbound.proxy and outbound.no_proxy decide whether a proxy is used"
	}
	return fault.Describe(err).Remedy
}
