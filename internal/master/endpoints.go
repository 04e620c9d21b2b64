package master

import (
	"net/http"
	"strings"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/platform/clientfile"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/roleapi"
)

// endpointRoutes lets a client that knows only the master find the proxy.
func endpointRoutes(c config.Config) []httpapi.Route {
	return httpapi.Tagged("overview",
		httpapi.Read.Route("GET", roleapi.PathEndpoints, "Returns the address at which clients reach the proxy.",
			httpapi.NoBody(func(r *http.Request) (client.EndpointsResponse, error) {
				return client.EndpointsResponse{Envelope: httpapi.OK(r, ""), Endpoints: findEndpoints(c)}, nil
			})))
}

// findEndpoints uses console.port_url, or else what a proxy with the same data directory has saved.
func findEndpoints(c config.Config) (e client.Endpoints) {
	e.E2BOnProxy = c.E2B.OnProxy
	if proxy, err := clientfile.Proxy.Read(c.DataDir); err == nil {
		e.ProxyURL = proxy.ProxyURL()
		e.E2BOnProxy = !proxy.NoAPI
		if api, err := clientfile.E2B.Read(c.DataDir); err == nil {
			e.LocalE2BURL = api.Address
			e.LocalProxyURL = proxy.Address
		}
	}
	if scheme, rest, ok := strings.Cut(c.Console.PortURL, "://{port}-{sandbox_id}."); ok {
		domain, _, _ := strings.Cut(rest, "/")
		e.ProxyURL = scheme + "://" + domain
	}
	return e
}
