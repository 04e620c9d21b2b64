package placement

import (
	"slices"

	"github.com/paddock-dev/paddock/internal/cubeapi"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
)

func (pl *Placer) Routes() []httpapi.Route {
	return slices.Concat(
		httpapi.Tagged("scheduling",
			httpapi.Read.Route("GET", cubeapi.PathSandboxDecisions, "List a sandbox's scheduling decisions, one for each attempt.",
				httpapi.NoBody(pl.serveDecisions), httpapi.Required("sandbox_id")),
			httpapi.Operator.Route("GET", cubeapi.PathScheduleTrace, "Export recorded creates as a simulator trace, one per line, oldest first.",
				httpapi.Download("application/x-ndjson", pl.serveTrace), httpapi.Query("since", "only creates from this time on"),
				httpapi.Integer("limit", "maximum number of lines, 1 to 2000000; the default is 100000")),
			httpapi.Operator.Route("GET", cubeapi.PathScheduleFleet, "Export the hosts as a simulator fleet, one per line, without their sandboxes.",
				httpapi.Download("application/x-ndjson", pl.serveFleet)),
		),
		httpapi.Tagged("scheduler",
			httpapi.Operator.Route("GET", cubeapi.PathSchedulerConfig, "Get the scheduler rules in effect, and the error of a newer file that was rejected.",
				httpapi.NoBody(pl.serveSchedulerConfig)),
		),
	)
}
