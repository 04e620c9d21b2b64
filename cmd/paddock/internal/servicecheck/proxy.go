package servicecheck

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"net/url"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/outbound"
	"github.com/paddock-dev/paddock/internal/platform/proxywire"
)

// sandboxProxy returns the checks of the proxy through which sandboxes connect, if there is one. site is a public name.
func sandboxProxy(c config.Config, site string) []Check {
	setting := "outbound.proxy"
	if c.Cubelet.EgressUpstream != "" {
		setting = "cubelet.egress_upstream_proxy"
	}
	address := cmp.Or(c.Cubelet.EgressUpstream, c.Outbound.Proxy).Reveal()
	if address == "" {
		return nil
	}
	list := []Check{{Name: "sandboxes' proxy", Direct: true, Optional: !c.Outbound.ProxyResolvesNames, Try: func(ctx context.Context) (string, error) {
		proxy, err := proxywire.ParseProxy(address)
		if err != nil {
			return "", inSetting(setting, err)
		}
		if c.Outbound.ProxyResolvesNames {
			return "it refuses its own loopback address; other private destinations were not tried", refusesLoopback(ctx, proxy, setting)
		}
		return "this machine resolves public names, and the proxy accepts addresses", acceptsAddresses(ctx, proxy, setting, site)
	}}}
	if c.Outbound.ProxyResolvesNames {
		return list
	}
	// The check above is optional, because sandboxes may need no public site. A wrong address or password is never harmless.
	return append(list, Check{Name: "proxy's login", Direct: true, Try: func(ctx context.Context) (string, error) {
		proxy, err := proxywire.ParseProxy(address)
		if err != nil {
			return "", inSetting(setting, err)
		}
		_, err = ask(ctx, proxy, setting, "http://localhost/") // needs no lookup
		return "it answers, and asks for no other password", err
	}})
}

func refusesLoopback(ctx context.Context, proxy *url.URL, setting string) error {
	refusal, err := ask(ctx, proxy, setting, "http://localhost/")
	if err != nil || refusal != nil && refusal.Status == http.StatusForbidden {
		return err
	}
	return &fault.Error{
		Code: fault.BadConfig, Message: "the proxy does not forbid localhost",
		Remedy: "have it refuse private, loopback and link-local destinations, or turn off outbound.proxy_resolves_names (docs/guides/company-network.md)",
	}
}

func acceptsAddresses(ctx context.Context, proxy *url.URL, setting, site string) error {
	addresses, cause := net.DefaultResolver.LookupNetIP(ctx, "ip4", site)
	if cause == nil {
		refusal, err := ask(ctx, proxy, setting, "https://"+addresses[0].Unmap().String()+"/")
		if refusal == nil {
			return err
		}
		cause = refusal
	}
	return &fault.Error{
		Code: fault.BadConfig, Message: "cannot reach " + site + " by its address", Cause: cause,
		Remedy: "if only the proxy resolves names, or its rules are by name, set outbound.proxy_resolves_names (docs/guides/company-network.md)",
	}
}

// ask sends a HEAD through the proxy, and returns its refusal of the destination, if any.
func ask(ctx context.Context, proxy *url.URL, setting, target string) (*proxywire.Refusal, error) {
	transport := outbound.Route(&http.Transport{DisableKeepAlives: true})
	transport.Proxy = http.ProxyURL(proxy)
	request, err := http.NewRequestWithContext(ctx, http.MethodHead, target, nil)
	if err != nil {
		return nil, err
	}
	response, err := transport.RoundTrip(request)
	refusal, refused := errors.AsType[*proxywire.Refusal](err)
	dial, noConnection := errors.AsType[*net.OpError](err)
	_, wrongName := errors.AsType[*tls.CertificateVerificationError](err) // few certificates name an address
	switch {
	case err == nil && response.StatusCode == http.StatusForbidden: // not every proxy marks its own answers
		return &proxywire.Refusal{Status: response.StatusCode}, response.Body.Close()
	case err == nil:
		return nil, response.Body.Close()
	case refused && refusal.Status == http.StatusProxyAuthRequired:
		return nil, inSetting("the user and password in "+setting, err)
	case refused:
		return refusal, nil
	case noConnection && dial.Op == "proxyconnect", !noConnection && !wrongName:
		return nil, inSetting("the address in "+setting, err)
	}
	return nil, nil
}
