// Package egress is the control plane of the egress proxy: tenants' secrets and certificate
// authorities, the checks of injection rules, and the delivery of their values to hosts.
//
// A value leaves the master only in a call about a sandbox whose rules use it, to that sandbox's host.
package egress

import (
	"log/slog"
	"net/http"
	"sync"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/master/background"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/master/masterkey"
	"github.com/paddock-dev/paddock/internal/roleapi"
)

// Service manages secrets and what depends on them.
type Service struct {
	DB         *masterdb.DB
	Log        *slog.Logger
	Keys       *masterkey.Keys
	Tasks      *background.Group
	Hosts      *hostconn.Pool
	CheckNames bool // in new policies

	refreshing sync.Map // the IDs of the hosts for which Refresh is at work
}

// Routes returns the routes of the secrets API.
func (svc *Service) Routes() []httpapi.Route {
	return httpapi.Tagged("secrets",
		// Strict, because a misspelled field would leave a secret unbound.
		httpapi.Write.Route("POST", roleapi.PathSecret, "Create a secret or replace its value.",
			httpapi.JSON(httpapi.Strict, svc.serveSet)),
		httpapi.Read.Route("GET", roleapi.PathSecret, "Get a secret, without its value.",
			httpapi.NoBody(svc.serveGet), httpapi.Required("name")),
		httpapi.Read.Route("GET", roleapi.PathSecrets, "List the tenant's secrets by name.",
			httpapi.NoBody(svc.serveList), httpapi.LimitParam, httpapi.NextParam),
		httpapi.Write.Route("DELETE", roleapi.PathSecret, "Delete a secret.", httpapi.JSON(httpapi.Strict, svc.serveDelete)),
		httpapi.Read.Route("GET", roleapi.PathEgress, "Get how new network policies enforce domains.", httpapi.NoBody(svc.serveSettings)),
	)
}

func (svc *Service) serveSettings(r *http.Request) (client.EgressSettings, error) {
	resp := client.EgressSettings{Envelope: httpapi.OK(r, ""), DomainFilter: client.DomainFilterAddresses}
	if svc.CheckNames {
		resp.DomainFilter = client.DomainFilterNames
	}
	return resp, nil
}
