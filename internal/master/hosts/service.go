// Package hosts handles the identities, registration and reports of hosts, and what operators
// change: cordon, labels, quota, drain and removal.
package hosts

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/paddock-dev/paddock/internal/master/copies"
	"github.com/paddock-dev/paddock/internal/master/deletion"
	"github.com/paddock-dev/paddock/internal/master/egress"
	"github.com/paddock-dev/paddock/internal/master/fleet"
	"github.com/paddock-dev/paddock/internal/master/holders"
	"github.com/paddock-dev/paddock/internal/master/homes"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/lifecycle"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/master/outbox"
	"github.com/paddock-dev/paddock/internal/master/routing"
	"github.com/paddock-dev/paddock/internal/master/sweep"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/mtls"
	"github.com/paddock-dev/paddock/internal/platform/throttle"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

// Service serves the host API.
type Service struct {
	DB                   *masterdb.DB
	Log                  *slog.Logger
	Sweeper              *sweep.Sweeper
	Outbox               *outbox.Dispatcher
	Hosts                *hostconn.Pool
	Fleet                *fleet.Cache
	Routing              *routing.Publisher
	Egress               *egress.Service
	Copies               *copies.Service
	Holders              *holders.Service
	Homes                *homes.Finder
	Lifecycle            *lifecycle.Service
	ResolveWarmTemplates func(ctx context.Context, names []string) ([]roleapi.WarmTemplate, error)
	Prefetch             func(context.Context, template.ID, host.ID) // It fetches an on-demand template in the background.
	StartMoves           func()
	RetiredRuntimes      func(context.Context) ([]string, error)
	PausedDisk           host.PausedDisk
	WhySleepersStay      func(host.ID, roleapi.HostStatusRequest) string // It returns "" if they may be evicted.
	EvictExcess          func(host.ID, roleapi.HostStatusRequest)        // It works in the background.

	TLS       *mtls.Keyring // It is nil without TLS, and hosts then have no identities.
	TLSConfig config.TLS
	MasterURL string

	HostStaleAfter time.Duration
	Uptime         deletion.Uptime

	suspended        sync.Map // It maps a host.ID to the installdb.Problem that was last logged.
	strandedSearches sync.Map // It maps a host.ID to its strandedSearch.
}

func (svc *Service) Routes() []httpapi.Route {
	return httpapi.Tagged("hosts",
		httpapi.Operator.Route("GET", roleapi.PathHosts, "List hosts by ID.", httpapi.NoBody(svc.serveHosts),
			httpapi.SearchParam("the ID, address, zone, cluster, instance type or a label"),
			httpapi.Query("health", "filter by health: healthy, not_ready, cordoned or unknown; separate several with commas"),
			httpapi.Integer("limit", "page size, 1 to 1000; without limit and cursor, the list is not paged"), httpapi.NextParam),
		httpapi.Operator.Route("GET", roleapi.PathHost, "Get a host.", httpapi.NoBody(svc.serveHost)),
		httpapi.Operator.Route("DELETE", roleapi.PathHost, "Deregister a cordoned, empty host, or with force one that will not return.",
			httpapi.NoBody(svc.serveHostRemove),
			httpapi.Boolean("force", "true: the host need not be cordoned or empty, but must have stopped reporting")),
		httpapi.Operator.Route("PUT", roleapi.PathHostIsolation, "Cordon a host, so that it gets no new work.",
			httpapi.NoBody(svc.serveCordon(true))),
		httpapi.Operator.Route("DELETE", roleapi.PathHostIsolation, "Uncordon a host and cancel its drain.",
			httpapi.NoBody(svc.serveCordon(false))),
		httpapi.Operator.Route("PUT", roleapi.PathHostLabels, "Change a host's operator labels.",
			httpapi.JSON(httpapi.Strict, svc.serveHostLabels)),
		httpapi.Operator.Route("PUT", roleapi.PathHostQuota, "Replace a host's quota if it has the expected revision.",
			httpapi.JSON(httpapi.Strict, svc.serveHostQuota)),
		httpapi.Operator.Route("PUT", roleapi.PathHostDrain, "Cordon and drain a host.",
			httpapi.JSON(httpapi.Strict.OrAbsent(), svc.serveHostDrain)),
		httpapi.Operator.Route("GET", roleapi.PathHostDrain, "Get the progress of a host's drain.", httpapi.NoBody(svc.serveDrainState)),
		httpapi.Operator.Route("POST", roleapi.PathJoinTokens, "Create a token with which hosts join.",
			httpapi.JSON(httpapi.Strict.OrAbsent().UpTo(maxJoinBytes), svc.serveJoinToken)),
		httpapi.Operator.Route("PUT", roleapi.PathHostRevocation, "Revoke a host's identity.", httpapi.NoBody(svc.serveRevoke)),
		httpapi.Operator.Route("DELETE", roleapi.PathHostRevocation,
			"Let a revoked host join again, or a refused machine replace a stopped host.", httpapi.NoBody(svc.serveReadmit)),
		httpapi.Public.Route("POST", roleapi.PathHostCertificate,
			"Join a host or renew its certificate. For cubelets; the body holds the credentials.",
			httpapi.JSON(httpapi.Lenient.UpTo(maxJoinBytes), svc.serveCertificate).Throttled(throttle.New(50, 1000))),
		httpapi.HostToken.Route("GET", roleapi.PathHostUse, "Get whether a host has an ID. For new cubelets.",
			httpapi.NoBody(svc.serveUse)),
		httpapi.HostToken.Route("POST", roleapi.PathHostRegister, "Register a host. For cubelets.",
			httpapi.JSON(httpapi.Lenient, svc.serveRegister)),
		httpapi.HostToken.Route("POST", roleapi.PathHostStatus, "Send a host's heartbeat. For cubelets.",
			httpapi.JSON(httpapi.Lenient.UpTo(maxStatusBytes), svc.serveHeartbeat)),
	)
}
