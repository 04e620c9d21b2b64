// Package overview serves the reads that span kinds of objects: statistics, and the lookup of an ID.
package overview

import (
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/cubeapi"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/platform/openapi"
)

// Service reads the database for the caller's tenant, or for all if the caller is an operator.
type Service struct {
	DB             *masterdb.DB
	HostStaleAfter time.Duration
}

// Routes returns the routes of the service.
func (svc Service) Routes() []httpapi.Route {
	return []httpapi.Route{
		{
			Operation: openapi.Operation{Method: "GET", Path: cubeapi.PathStats, Tag: "overview", Summary: "Get the capacity in use, and the rate, latency and failures of recent creates.", Params: []openapi.Param{{Name: "window", What: "seconds of creates to report, 60 to 86400; the default is 3600", Type: "integer"}}, Out: openapi.JSON(client.StatsResponse{}), Security: httpapi.AuthAPIKey},
			Access:    httpapi.Read,
			Handler:   svc.serveStats,
		},
		{
			Operation: openapi.Operation{Method: "GET", Path: cubeapi.PathLookup, Tag: "overview", Summary: "Find the objects of any kind that have an ID or name.", Params: []openapi.Param{httpapi.Required("q")}, Out: openapi.JSON(client.LookupResponse{}), Security: httpapi.AuthAPIKey},
			Access:    httpapi.Read,
			Handler:   svc.serveLookup,
		},
	}
}
