// Package servicecheck tries the outside services of an installation, through the code that its roles use.
package servicecheck

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/proxywire"
)

const (
	timeout     = time.Minute // of one check, and of all checks of tenants' services together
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
	// Tenant names the tenant that chose the service's address, unless an operator did. A failure is then that tenant's
	// matter: it fails nothing, repeats nothing that the service said, and suggests no change of the operator's settings.
	Tenant string
	// TenantRemedy is what that tenant can do about a failure.
	TenantRemedy string
}

// Needed reports whether a failure of the check is a fault of the installation.
func (c Check) Needed() bool { return !c.Optional && c.Tenant == "" }

// Result is the outcome of a Check. Remedy is empty if it passed.
type Result struct {
	Check
	Detail, Remedy string
}

// Run tries several services at a time, and returns their results in order.
func Run(ctx context.Context, checks []Check) []Result {
	results := make([]Result, len(checks))
	runAll := func(ctx context.Context, ofTenants bool) {
		var g errgroup.Group
		g.SetLimit(maxParallel)
		for i, c := range checks {
			if (c.Tenant != "") == ofTenants {
				g.Go(func() error {
					results[i] = c.run(ctx)
					return nil
				})
			}
		}
		_ = g.Wait() // errors are results
	}
	// Tenants' checks share one timeout, so that no number of silent servers can hold up the operator.
	shared, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var tenants sync.WaitGroup
	tenants.Go(func() { runAll(shared, true) })
	runAll(ctx, false)
	tenants.Wait()
	return results
}

func (c Check) run(ctx context.Context) Result {
	if c.Tenant != "" && ctx.Err() != nil {
		return Result{c, "tenant " + c.Tenant + " added it; not checked, because other tenants' services took too long", c.TenantRemedy}
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	detail, err := c.Try(ctx)
	switch {
	case c.Tenant != "" && err != nil:
		return Result{c, "tenant " + c.Tenant + " added it, and " + failureKind(err), c.TenantRemedy}
	case c.Tenant != "":
		return Result{c, "tenant " + c.Tenant + " added it, and it answers", ""}
	case err != nil:
		return Result{c, err.Error(), c.remedy(err)}
	}
	return Result{c, detail, ""}
}

// failureKind describes an error in fixed words, because its text may come from a tenant's server.
func failureKind(err error) string {
	switch {
	case errors.Is(err, fault.AddressForbidden):
		return "it leads to a loopback or private address"
	case errors.As(err, new(*proxywire.Refusal)):
		return "the request was refused at the proxy or behind it"
	case errors.As(err, new(*tls.CertificateVerificationError)):
		return "its certificate is not trusted"
	case errors.As(err, new(*net.DNSError)):
		return "its name does not resolve"
	case errors.Is(err, context.DeadlineExceeded):
		return "it did not answer in time"
	}
	return "the request failed"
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
		return "list the address in controller.allowed_addresses, if every tenant may reach it"
	case noConnection && dial.Op == "dial", errors.Is(err, context.DeadlineExceeded):
		return "check " + cmp.Or(c.Setting, "the address") + " and the firewall; outbound.proxy and outbound.no_proxy decide whether a proxy is used"
	}
	return fault.Describe(err).Remedy
}
