package create

import (
	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/cubeapi"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/platform/openapi"
)

func (svc *Service) Routes() []httpapi.Route {
	return []httpapi.Route{
		{
			Operation: openapi.Operation{Method: "POST", Path: cubeapi.PathSandbox, Tag: "sandboxes", Summary: "Create a sandbox and wait until it is usable.", In: openapi.JSON(client.SandboxCreateRequest{}), Out: openapi.JSON(client.SandboxResponse{}), Security: httpapi.AuthAPIKey},
			Access:    httpapi.Write,
			Handler:   svc.serveCreate,
		},
		{
			Operation: openapi.Operation{Method: "POST", Path: cubeapi.PathSandboxBatch, Tag: "sandboxes", Summary: "Create several sandboxes, either all or none, or as many as possible.", In: openapi.JSON(client.SandboxBatchRequest{}), Out: openapi.JSON(client.SandboxBatchResponse{}), Security: httpapi.AuthAPIKey},
			Access:    httpapi.Write,
			Handler:   svc.serveBatch,
		},
		{
			Operation: openapi.Operation{Method: "POST", Path: cubeapi.PathSandboxRevoke, Tag: "sandboxes", Summary: "Revoke the request ID of a create for good, delete its sandboxes, and wait until their hosts confirm.", In: openapi.JSON(client.SandboxRevokeRequest{}), Out: openapi.JSON(client.Envelope{}), Security: httpapi.AuthAPIKey},
			Access:    httpapi.Write,
			Handler:   svc.serveRevoke,
		},
		{
			Operation: openapi.Operation{Method: "POST", Path: cubeapi.PathSandboxPreview, Tag: "sandboxes", Summary: "Preview a create request merged with its template.", In: openapi.JSON(client.SandboxCreateRequest{}), Out: openapi.JSON(client.PreviewResponse{}), Security: httpapi.AuthAPIKey},
			Access:    httpapi.Write,
			Handler:   svc.servePreview,
		},
		{
			Operation: openapi.Operation{Method: "POST", Path: cubeapi.PathSandboxClone, Tag: "lifecycle", Summary: "Clone a sandbox.", In: openapi.JSON(client.CloneRequest{}), Out: openapi.JSON(client.SandboxBatchResponse{}), Security: httpapi.AuthAPIKey},
			Access:    httpapi.Write,
			Handler:   svc.serveClone,
		},
		{
			Operation: openapi.Operation{Method: "POST", Path: cubeapi.PathSchedule, Tag: "scheduling", Summary: "Dry-run a create: report the host that would be chosen and why others were dropped.", Params: []openapi.Param{{Name: "limit", What: "how many fitting hosts and how many dropped hosts to list, 1 to 1000; the default is 100", Type: "integer"}, httpapi.Query("host", "list this host regardless of its rank; may be repeated"), httpapi.Query("seed", "a 64-bit number that breaks ties; random by default")}, In: openapi.JSON(client.SandboxCreateRequest{}), Out: openapi.JSON(client.ScheduleResponse{}), Security: httpapi.AuthAPIKey},
			Access:    httpapi.Operator,
			Handler:   svc.serveSchedule,
		},
		{
			Operation: openapi.Operation{Method: "POST", Path: cubeapi.PathFakeCreate, Tag: "scheduling", Summary: "Dry-run a create in CubeSandbox's format.", In: openapi.JSON(client.SandboxCreateRequest{}), Out: openapi.JSON(cubeapi.FakeCreateAnswer{}), Security: httpapi.AuthAPIKey},
			Access:    httpapi.Operator,
			Handler:   svc.serveFakeCreate,
		},
	}
}
