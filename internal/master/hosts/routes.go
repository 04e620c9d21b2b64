package hosts

import (
	"github.com/paddock-dev/paddock/internal/cubeapi"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/platform/openapi"
)

// Routes returns the HTTP routes that the Service serves.
func (svc *Service) Routes() []httpapi.Route {
	return []httpapi.Route{
		{
			Operation: openapi.Operation{Method: "GET", Path: cubeapi.PathHosts, Tag: "hosts", Summary: "All hosts.", Out: openapi.JSON(cubeapi.HostListAnswer{}), Security: httpapi.AuthAPIKey},
			Handler:   svc.serveHosts,
		},
		{
			Operation: openapi.Operation{Method: "GET", Path: cubeapi.PathHost, Tag: "hosts", Summary: "One host.", Out: openapi.JSON(cubeapi.HostAnswer{}), Security: httpapi.AuthAPIKey},
			Handler:   svc.serveHost,
		},
		{
			Operation: openapi.Operation{Method: "DELETE", Path: cubeapi.PathHost, Tag: "hosts", Summary: "Takes a host out of the books that is cordoned and empty, or by force one that will not return.", Params: []openapi.Param{{Name: "force", What: "true: it may be neither, but must not report any more", Type: "boolean"}}, Out: openapi.JSON(cubeapi.Envelope{}), Security: httpapi.AuthAPIKey},
			Handler:   svc.serveHostRemove,
		},
		{
			Operation: openapi.Operation{Method: "PUT", Path: cubeapi.PathHostIsolation, Tag: "hosts", Summary: "Keeps new work away from a host.", Out: openapi.JSON(cubeapi.HostAnswer{}), Security: httpapi.AuthAPIKey},
			Handler:   svc.serveCordon(true),
		},
		{
			Operation: openapi.Operation{Method: "DELETE", Path: cubeapi.PathHostIsolation, Tag: "hosts", Summary: "Lets a host have new work again; ends a drain.", Out: openapi.JSON(cubeapi.HostAnswer{}), Security: httpapi.AuthAPIKey},
			Handler:   svc.serveCordon(false),
		},
		{
			Operation: openapi.Operation{Method: "PUT", Path: cubeapi.PathHostLabels, Tag: "hosts", Summary: "Changes the labels that operators give a host.", In: openapi.JSON(cubeapi.HostLabelsRequest{}), Out: openapi.JSON(cubeapi.HostAnswer{}), Security: httpapi.AuthAPIKey},
			Handler:   svc.serveHostLabels,
		},
		{
			Operation: openapi.Operation{Method: "PUT", Path: cubeapi.PathHostQuota, Tag: "hosts", Summary: "Replaces the quota of a host, if nobody was faster.", In: openapi.JSON(cubeapi.HostQuotaRequest{}), Out: openapi.JSON(cubeapi.HostAnswer{}), Security: httpapi.AuthAPIKey},
			Handler:   svc.serveHostQuota,
		},
		{
			Operation: openapi.Operation{Method: "PUT", Path: cubeapi.PathHostDrain, Tag: "hosts", Summary: "Wants a host to be empty; cordons it.", In: openapi.Body{Value: cubeapi.HostDrainRequest{}, Optional: true}, Out: openapi.JSON(cubeapi.HostDrainAnswer{}), Security: httpapi.AuthAPIKey},
			Handler:   svc.serveHostDrain,
		},
		{
			Operation: openapi.Operation{Method: "GET", Path: cubeapi.PathHostDrain, Tag: "hosts", Summary: "How far the drain of a host is.", Out: openapi.JSON(cubeapi.HostDrainAnswer{}), Security: httpapi.AuthAPIKey},
			Handler:   svc.serveDrainState,
		},
		{
			Operation: openapi.Operation{Method: "POST", Path: cubeapi.PathHostRegister, Tag: "hosts", Summary: "A cubelet's first word.", In: openapi.JSON(cubeapi.HostRegisterRequest{}), Out: openapi.JSON(cubeapi.Envelope{}), Security: httpapi.AuthHostToken},
			Handler:   svc.serveRegister,
		},
		{
			Operation: openapi.Operation{Method: "POST", Path: cubeapi.PathHostStatus, Tag: "hosts", Summary: "A cubelet's report.", In: openapi.JSON(cubeapi.HostStatusRequest{}), Out: openapi.JSON(cubeapi.HostStatusAnswer{}), Security: httpapi.AuthHostToken},
			Handler:   svc.serveStatus,
		},
	}
}
