package e2b

import (
	"net/http"

	"github.com/paddock-dev/paddock/internal/fault"
)

type route struct {
	pattern string
	serve   func(*call) error
}

var routes = []route{
	{"POST /sandboxes", func(c *call) error { return c.create(shortTimeout) }},
	{"POST /v2/sandboxes", func(c *call) error { return c.create(longTimeout) }},
	{"GET /sandboxes", (*call).listRunning},
	{"GET /v2/sandboxes", (*call).list},
	{"GET /sandboxes/{id}", (*call).info},
	{"DELETE /sandboxes/{id}", (*call).kill},
	{"POST /sandboxes/{id}/connect", (*call).connect},
	{"POST /v2/sandboxes/{id}/connect", (*call).connect},
	{"POST /sandboxes/{id}/resume", (*call).resume},
	{"POST /sandboxes/{id}/pause", (*call).pause},
	{"POST /sandboxes/{id}/timeout", (*call).setTimeout},
	{"POST /sandboxes/{id}/refreshes", (*call).refresh},
	{"POST /sandboxes/{id}/fork", (*call).fork},
	{"PUT /sandboxes/{id}/network", (*call).updateNetwork},
	{"PUT /sandboxes/{id}/paused-retention", (*call).setPausedRetention},
	{"GET /sandboxes/metrics", (*call).latestMetrics},
	{"GET /sandboxes/{id}/metrics", (*call).metrics},
	{"GET /sandboxes/{id}/logs", (*call).logs},
	{"GET /v2/sandboxes/{id}/logs", (*call).logsV2},
	{"POST /sandboxes/{id}/snapshots", (*call).createSnapshot},
	{"GET /snapshots", (*call).listSnapshots},

	{"GET /templates", (*call).listTemplates},
	{"GET /v2/templates", (*call).listTemplatesV2},
	{"GET /v2/templates/{name}", (*call).templateDetail},
	{"GET /templates/aliases/{name}", (*call).templateByAlias},
	{"DELETE /templates/{name}", (*call).deleteTemplate},
	{"POST /v3/templates", (*call).requestBuild},
	{"GET /templates/{name}/files/{hash}", (*call).uploadLink},
	{"PUT /templates/{name}/files/{hash}", (*call).uploadFiles},
	{"POST /v2/templates/{name}/builds/{build}", (*call).startBuild},
	{"GET /templates/{name}/builds/{build}/status", (*call).buildStatus},
	{"GET /templates/{name}/builds/{build}/logs", (*call).buildLogs},
	{"POST /templates/tags", (*call).assignTags},
	{"DELETE /templates/tags", (*call).removeTags},
	{"GET /templates/{name}/{part}", (*call).listOfTemplate}, // the literals "tags" and "builds" would conflict with the aliases

	{"POST /volumes", (*call).createVolume},
	{"GET /volumes", (*call).listVolumes},
	{"GET /volumes/{id}", (*call).getVolume},
	{"DELETE /volumes/{id}", (*call).deleteVolume},
	{"GET /volumecontent/{id}/dir", onVolume((*content).listDir)},
	{"POST /volumecontent/{id}/dir", onVolume((*content).makeDir)},
	{"GET /volumecontent/{id}/path", onVolume((*content).stat)},
	{"PATCH /volumecontent/{id}/path", onVolume((*content).update)},
	{"DELETE /volumecontent/{id}/path", onVolume((*content).remove)},
	{"GET /volumecontent/{id}/file", onVolume((*content).readFile)},
	{"PUT /volumecontent/{id}/file", onVolume((*content).writeFile)},

	{"POST /secrets", (*call).createSecret},
	{"GET /secrets", (*call).listSecrets},
	{"GET /secrets/{name}", onSecret((*call).getSecret)},
	{"POST /secrets/{name}", onSecret((*call).updateSecret)},
	{"DELETE /secrets/{name}", onSecret((*call).deleteSecret)},

	{"POST /templates", notImplemented(oldBuilds)},
	{"POST /v2/templates", notImplemented(oldBuilds)},
	{"PATCH /v2/templates/{name}", notImplemented("publishing a template is not supported")},
	{"GET /teams", notImplemented("teams are not supported: set E2B_API_KEY instead of logging in")},
}

const oldBuilds = "this generation of template builds is not supported: update the SDK, or use `paddock tpl build`"

// Routes returns the pattern of every route that needs a credential, such as "GET /sandboxes/{id}".
func Routes() []string {
	patterns := make([]string, len(routes))
	for i, r := range routes {
		patterns[i] = r.pattern
	}
	return patterns
}

func notImplemented(message string) func(*call) error {
	return func(*call) error {
		return withStatus(http.StatusNotImplemented, fault.New(fault.Unsupported, "%s", message))
	}
}
