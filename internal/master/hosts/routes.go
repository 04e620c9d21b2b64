package hosts

import (
	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/cubeapi"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/platform/openapi"
)

func (svc *Service) Routes() []httpapi.Route {
	return []httpapi.Route{
		{
			Operation: openapi.Operation{Method: "GET", Path: cubeapi.PathHosts, Tag: "hosts", Summary: "List hosts by ID.", Params: []openapi.Param{httpapi.SearchParam("the ID, address, zone, cluster, instance type or a label"), httpapi.Query("health", "filter by health: healthy, not_ready, cordoned or unknown; separate several with commas"), {Name: "limit", What: "page size, 1 to 1000; without limit and cursor, the list is not paged", Type: "integer"}, httpapi.Query("cursor", "the value of next from the previous page")}, Out: openapi.JSON(client.HostListResponse{}), Security: httpapi.AuthAPIKey},
			Access:    httpapi.Operator,
			Handler:   svc.serveHosts,
		},
		{
			Operation: openapi.Operation{Method: "GET", Path: cubeapi.PathHost, Tag: "hosts", Summary: "Get a host.", Out: openapi.JSON(client.HostResponse{}), Security: httpapi.AuthAPIKey},
			Access:    httpapi.Operator,
			Handler:   svc.serveHost,
		},
		{
			Operation: openapi.Operation{Method: "DELETE", Path: cubeapi.PathHost, Tag: "hosts", Summary: "Deregister a cordoned, empty host, or with force one that will not return.", Params: []openapi.Param{{Name: "force", What: "true: the host need not be cordoned or empty, but must have stopped reporting", Type: "boolean"}}, Out: openapi.JSON(client.Envelope{}), Security: httpapi.AuthAPIKey},
			Access:    httpapi.Operator,
			Handler:   svc.serveHostRemove,
		},
		{
			Operation: openapi.Operation{Method: "PUT", Path: cubeapi.PathHostIsolation, Tag: "hosts", Summary: "Cordon a host, so that it gets no new work.", Out: openapi.JSON(client.HostResponse{}), Security: httpapi.AuthAPIKey},
			Access:    httpapi.Operator,
			Handler:   svc.serveCordon(true),
		},
		{
			Operation: openapi.Operation{Method: "DELETE", Path: cubeapi.PathHostIsolation, Tag: "hosts", Summary: "Uncordon a host and cancel its drain.", Out: openapi.JSON(client.HostResponse{}), Security: httpapi.AuthAPIKey},
			Access:    httpapi.Operator,
			Handler:   svc.serveCordon(false),
		},
		{
			Operation: openapi.Operation{Method: "PUT", Path: cubeapi.PathHostLabels, Tag: "hosts", Summary: "Change a host's operator labels.", In: openapi.JSON(client.HostLabelsRequest{}), Out: openapi.JSON(client.HostResponse{}), Security: httpapi.AuthAPIKey},
			Access:    httpapi.Operator,
			Handler:   svc.serveHostLabels,
		},
		{
			Operation: openapi.Operation{Method: "PUT", Path: cubeapi.PathHostQuota, Tag: "hosts", Summary: "Replace a host's quota if it has the expected revision.", In: openapi.JSON(client.HostQuotaRequest{}), Out: openapi.JSON(client.HostResponse{}), Security: httpapi.AuthAPIKey},
			Access:    httpapi.Operator,
			Handler:   svc.serveHostQuota,
		},
		{
			Operation: openapi.Operation{Method: "PUT", Path: cubeapi.PathHostDrain, Tag: "hosts", Summary: "Cordon and drain a host.", In: openapi.Body{Value: client.HostDrainRequest{}, Optional: true}, Out: openapi.JSON(client.HostDrainResponse{}), Security: httpapi.AuthAPIKey},
			Access:    httpapi.Operator,
			Handler:   svc.serveHostDrain,
		},
		{
			Operation: openapi.Operation{Method: "GET", Path: cubeapi.PathHostDrain, Tag: "hosts", Summary: "Get the progress of a host's drain.", Out: openapi.JSON(client.HostDrainResponse{}), Security: httpapi.AuthAPIKey},
			Access:    httpapi.Operator,
			Handler:   svc.serveDrainState,
		},
		{
			Operation: openapi.Operation{Method: "POST", Path: cubeapi.PathJoinTokens, Tag: "hosts", Summary: "Create a token with which hosts join.", In: openapi.Body{Value: client.JoinTokenRequest{}, Optional: true}, Out: openapi.JSON(client.JoinTokenResponse{}), Security: httpapi.AuthAPIKey},
			Access:    httpapi.Operator,
			Handler:   svc.serveJoinToken,
		},
		{
			Operation: openapi.Operation{Method: "PUT", Path: cubeapi.PathHostRevocation, Tag: "hosts", Summary: "Revoke a host's identity.", Out: openapi.JSON(client.Envelope{}), Security: httpapi.AuthAPIKey},
			Access:    httpapi.Operator,
			Handler:   svc.serveRevoke,
		},
		{
			Operation: openapi.Operation{Method: "DELETE", Path: cubeapi.PathHostRevocation, Tag: "hosts", Summary: "Let a revoked host join again.", Out: openapi.JSON(client.Envelope{}), Security: httpapi.AuthAPIKey},
			Access:    httpapi.Operator,
			Handler:   svc.serveReadmit,
		},
		{
			Operation: openapi.Operation{Method: "POST", Path: cubeapi.PathHostCertificate, Tag: "hosts", Summary: "Join a host or renew its certificate. For cubelets; the body holds the credentials.", In: openapi.JSON(cubeapi.HostCertificateRequest{}), Out: openapi.JSON(cubeapi.HostCertificateResponse{})},
			Handler:   svc.serveCertificate,
		},
		{
			Operation: openapi.Operation{Method: "POST", Path: cubeapi.PathHostRegister, Tag: "hosts", Summary: "Register a host. For cubelets.", In: openapi.JSON(cubeapi.HostRegisterRequest{}), Out: openapi.JSON(client.Envelope{}), Security: httpapi.AuthHostToken},
			Handler:   svc.serveRegister,
		},
		{
			Operation: openapi.Operation{Method: "POST", Path: cubeapi.PathHostStatus, Tag: "hosts", Summary: "Send a host's heartbeat. For cubelets.", In: openapi.JSON(cubeapi.HostStatusRequest{}), Out: openapi.JSON(cubeapi.HostStatusAnswer{}), Security: httpapi.AuthHostToken},
			Handler:   svc.serveHeartbeat,
		},
	}
}
