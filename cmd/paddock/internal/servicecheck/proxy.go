package servicecheck

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"net/url"

	"golang.org/x/net/http/httpproxy"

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
			return refusesLoopback(ctx, proxy, setting, "http", "https")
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

// denyRules returns a check of each proxy that gets the names in users' webhooks, models, repositories and builds.
// Whatever the settings, such a proxy resolves the name itself, and may get another address than Paddock has checked.
func denyRules(c config.Outbound) (list []Check) {
	add := func(name, setting, address string, schemes ...string) {
		if address == "" {
			return
		}
		list = append(list, Check{Name: name, Direct: true, Try: func(ctx context.Context) (string, error) {
			proxy, err := proxywire.ParseProxy(address)
			if err != nil {
				return "", inSetting(setting, err)
			}
			return refusesLoopback(ctx, proxy, setting, schemes...)
		}})
	}
	if c.Proxy != "" {
		add("proxy's deny rules", "outbound.proxy", c.Proxy.Reveal(), "http", "https")
		return list
	}
	variables := httpproxy.FromEnvironment()
	add("HTTP_PROXY's deny rules", "HTTP_PROXY", variables.HTTPProxy, "http")
	add("HTTPS_PROXY's deny rules", "HTTPS_PROXY", variables.HTTPSProxy, "https")
	return list
}

// refusesLoopback asks for localhost with each scheme, because a proxy can have other rules for tunnels than for plain requests.
func refusesLoopback(ctx context.Context, proxy *url.URL, setting string, schemes ...string) (detail string, _ error) {
	for _, scheme := range schemes {
		target := scheme + "://localhost/"
		refusal, err := ask(ctx, proxy, setting, target)
		if err != nil {
			return "", err
		}
		if refusal == nil || refusal.Status != http.StatusForbidden {
			return "", &fault.Error{
				Code: fault.BadConfig, Message: "the proxy in " + setting + " does not forbid " + target + ", so users' names can lead it into your network",
				Remedy: "have it refuse private, loopback and link-local destinations (docs/guides/company-network.md)",
			}
		}
	}
	return "it refuses its own loopback address; other private destinations were not tried", nil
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
