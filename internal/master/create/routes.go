package create

import (
	"slices"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/cubeapi"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/platform/openapi"
)

func (svc *Service) Routes() []httpapi.Route {
	return slices.Concat(
		httpapi.Tagged("sandboxes",
			httpapi.Write.Route("POST", cubeapi.PathSandbox, "Create a sandbox and wait until it is usable.",
				httpapi.Handler{Serve: svc.serveCreate, In: openapi.JSON(client.SandboxCreateRequest{}), Out: openapi.JSON(client.SandboxResponse{})}),
			httpapi.Write.Route("POST", cubeapi.PathSandboxBatch, "Create several sandboxes, either all or none, or as many as possible.",
				httpapi.Handler{Serve: svc.serveBatch, In: openapi.JSON(client.SandboxBatchRequest{}), Out: openapi.JSON(client.SandboxBatchResponse{})}),
			httpapi.Write.Route("POST", cubeapi.PathSandboxRevoke, "Revoke the request ID of a create for good, delete its sandboxes, and wait until their hosts confirm.",
				httpapi.JSON(httpapi.Lenient, svc.serveRevoke)),
			httpapi.Write.Route("POST", cubeapi.PathSandboxPreview, "Preview a create request merged with its template.",
				httpapi.JSON(httpapi.Warn, svc.servePreview)),
		),
		httpapi.Tagged("lifecycle",
			httpapi.Write.Route("POST", cubeapi.PathSandboxClone, "Clone a sandbox.",
				httpapi.Handler{Serve: svc.serveClone, In: openapi.JSON(client.CloneRequest{}), Out: openapi.JSON(client.SandboxBatchResponse{})}),
		),
		httpapi.Tagged("scheduling",
			httpapi.Operator.Route("POST", cubeapi.PathSchedule, "Dry-run a create: report the host that would be chosen and why others were dropped.",
				httpapi.JSON(httpapi.Warn, svc.serveSchedule),
				httpapi.Integer("limit", "how many fitting hosts and how many dropped hosts to list, 1 to 1000; the default is 100"),
				httpapi.Query("host", "list this host regardless of its rank; may be repeated"),
				httpapi.Query("seed", "a 64-bit number that breaks ties; random by default")),
			httpapi.Operator.Route("POST", cubeapi.PathFakeCreate, "Dry-run a create in CubeSandbox's format.",
				httpapi.JSON(httpapi.Warn, svc.serveFakeCreate)),
		),
	)
}
