package placement

import (
	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/cubeapi"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/platform/openapi"
)

func (pl *Placer) Routes() []httpapi.Route {
	return []httpapi.Route{
		{
			Operation: openapi.Operation{Method: "GET", Path: cubeapi.PathSandboxDecisions, Tag: "scheduling", Summary: "List a sandbox's scheduling decisions, one for each attempt.", Params: []openapi.Param{httpapi.Required("sandbox_id")}, Out: openapi.JSON(client.DecisionsResponse{}), Security: httpapi.AuthAPIKey},
			Access:    httpapi.Read,
			Handler:   pl.serveDecisions,
		},
		{
			Operation: openapi.Operation{Method: "GET", Path: cubeapi.PathScheduleTrace, Tag: "scheduling", Summary: "Export recorded creates as a simulator trace, one per line, oldest first.", Params: []openapi.Param{httpapi.Query("since", "only creates from this time on"), {Name: "limit", What: "maximum number of lines, 1 to 2000000; the default is 100000", Type: "integer"}}, Out: openapi.Bytes("application/x-ndjson"), Security: httpapi.AuthAPIKey},
			Access:    httpapi.Operator,
			Handler:   pl.serveTrace,
		},
		{
			Operation: openapi.Operation{Method: "GET", Path: cubeapi.PathScheduleFleet, Tag: "scheduling", Summary: "Export the hosts as a simulator fleet, one per line, without their sandboxes.", Out: openapi.Bytes("application/x-ndjson"), Security: httpapi.AuthAPIKey},
			Access:    httpapi.Operator,
			Handler:   pl.serveFleet,
		},
		{
			Operation: openapi.Operation{Method: "GET", Path: cubeapi.PathSchedulerConfig, Tag: "scheduler", Summary: "Get the scheduler rules in effect, and the error of a newer file that was rejected.", Out: openapi.JSON(client.SchedulerConfigResponse{}), Security: httpapi.AuthAPIKey},
			Access:    httpapi.Operator,
			Handler:   pl.serveSchedulerConfig,
		},
	}
}
