package create

import (
	"github.com/paddock-dev/paddock/internal/cubeapi"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/platform/openapi"
)

// Routes returns the HTTP routes that the Service serves.
func (svc *Service) Routes() []httpapi.Route {
	return []httpapi.Route{
		{
			Operation: openapi.Operation{Method: "POST", Path: cubeapi.PathSandbox, Tag: "sandboxes", Summary: "Makes a sandbox; answers when it is usable.", In: openapi.JSON(cubeapi.SandboxCreateRequest{}), Out: openapi.JSON(cubeapi.SandboxAnswer{}), Security: httpapi.AuthAPIKey},
			Handler:   svc.serveCreate,
		},
		{
			Operation: openapi.Operation{Method: "POST", Path: cubeapi.PathSandboxBatch, Tag: "sandboxes", Summary: "Makes several sandboxes in one step: all or none, or as many as can.", In: openapi.JSON(cubeapi.SandboxBatchRequest{}), Out: openapi.JSON(cubeapi.SandboxBatchAnswer{}), Security: httpapi.AuthAPIKey},
			Handler:   svc.serveBatch,
		},
		{
			Operation: openapi.Operation{Method: "POST", Path: cubeapi.PathSandboxPreview, Tag: "sandboxes", Summary: "What a create would do; nothing is made.", In: openapi.JSON(cubeapi.SandboxCreateRequest{}), Out: openapi.JSON(cubeapi.PreviewAnswer{}), Security: httpapi.AuthAPIKey},
			Handler:   svc.servePreview,
		},
		{
			Operation: openapi.Operation{Method: "POST", Path: cubeapi.PathSandboxClone, Tag: "lives", Summary: "Makes sandboxes that begin as another is.", In: openapi.JSON(cubeapi.CloneRequest{}), Out: openapi.JSON(cubeapi.SandboxBatchAnswer{}), Security: httpapi.AuthAPIKey},
			Handler:   svc.serveClone,
		},
		{
			Operation: openapi.Operation{Method: "POST", Path: cubeapi.PathSchedule, Tag: "scheduling", Summary: "Where a create would go now, and why nowhere else. Nothing is made or charged.", Params: []openapi.Param{{Name: "limit", What: "hosts that are shown of those that fit, and of those that do not: 1 to 1000, 100 when absent", Type: "integer"}, httpapi.Query("host", "show this host, wherever it stands; may be given several times"), httpapi.Query("seed", "breaks ties: a number of 64 bits; absent: by chance")}, In: openapi.JSON(cubeapi.SandboxCreateRequest{}), Out: openapi.JSON(cubeapi.ScheduleAnswer{}), Security: httpapi.AuthAPIKey},
			Handler:   svc.serveSchedule,
		},
		{
			Operation: openapi.Operation{Method: "POST", Path: cubeapi.PathFakeCreate, Tag: "scheduling", Summary: "A dry run in the form of older tools: the host, or why there is none.", In: openapi.JSON(cubeapi.SandboxCreateRequest{}), Out: openapi.JSON(cubeapi.FakeCreateAnswer{}), Security: httpapi.AuthAPIKey},
			Handler:   svc.serveFakeCreate,
		},
	}
}
