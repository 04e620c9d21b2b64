package placement

import (
	"github.com/paddock-dev/paddock/internal/cubeapi"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/platform/openapi"
)

// Routes returns the HTTP routes that the Placer serves.
func (pl *Placer) Routes() []httpapi.Route {
	return []httpapi.Route{
		{
			Operation: openapi.Operation{Method: "GET", Path: cubeapi.PathSandboxDecisions, Tag: "scheduling", Summary: "Why a sandbox is where it is, or nowhere: one decision for each attempt.", Params: []openapi.Param{httpapi.Required("sandbox_id")}, Out: openapi.JSON(cubeapi.DecisionsAnswer{}), Security: httpapi.AuthAPIKey},
			Handler:   pl.serveDecisions,
		},
		{
			Operation: openapi.Operation{Method: "GET", Path: cubeapi.PathScheduleTrace, Tag: "scheduling", Summary: "The creates that are remembered, as a trace for a simulation: one a line, in their order.", Params: []openapi.Param{httpapi.Query("since", "only those from this time on"), {Name: "limit", What: "lines at most: 1 to 2000000, 100000 when absent", Type: "integer"}}, Out: openapi.Bytes("application/x-ndjson"), Security: httpapi.AuthAPIKey},
			Handler:   pl.serveTrace,
		},
		{
			Operation: openapi.Operation{Method: "GET", Path: cubeapi.PathScheduleFleet, Tag: "scheduling", Summary: "The hosts, as a fleet for a simulation: one a line, without their sandboxes.", Out: openapi.Bytes("application/x-ndjson"), Security: httpapi.AuthAPIKey},
			Handler:   pl.serveFleet,
		},
		{
			Operation: openapi.Operation{Method: "GET", Path: cubeapi.PathSchedulerConfig, Tag: "scheduler", Summary: "The rules that hold, since when, and why a newer file is not taken.", Out: openapi.JSON(cubeapi.SchedulerConfigAnswer{}), Security: httpapi.AuthAPIKey},
			Handler:   pl.serveSchedulerConfig,
		},
	}
}
