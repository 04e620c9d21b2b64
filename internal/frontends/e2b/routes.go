package e2b

import (
	"net/http"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/serve"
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
	{"POST /sandboxes/{id}/rollback", (*call).rollback},
	{"GET /snapshots", (*call).listSnapshots},

	{"GET /templates", (*call).listTemplates},
	{"GET /v2/templates", (*call).listTemplatesV2},
	{"GET /templates/{name}", (*call).templateWithBuilds},
	{"GET /v2/templates/{name}", (*call).templateDetail},
	{"GET /templates/aliases/{name}", (*call).templateByAlias},
	{"DELETE /templates/{name}", (*call).deleteTemplate},
	{"POST /templates", (*call).buildFromImage},
	{"POST /templates/{name}", (*call).rebuild},
	{"PUT /templates/{name}/alias", (*call).setAlias},
	{"POST /v3/templates", (*call).requestBuild},
	{"GET /templates/{name}/files/{hash}", (*call).uploadLink},
	{"PUT /templates/{name}/files/{hash}", (*call).uploadFiles},
	{"POST /v2/templates/{name}/builds/{build}", (*call).startBuild},
	{"GET /templates/{name}/builds/{build}/status", (*call).buildStatus},
	{"GET /templates/{name}/builds/{build}/logs", (*call).buildLogs},
	{"POST /templates/tags", (*call).assignTags},
	{"DELETE /templates/tags", (*call).removeTags},
	{"GET /templates/{name}/tags/count", (*call).countTags},
	{"GET /templates/{name}/tags/exists", (*call).tagExists},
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

	{"GET /events/sandboxes", (*call).listEvents},
	{"GET /events/sandboxes/{sandbox}", (*call).listEvents},
	{"POST /events/webhooks", (*call).createWebhook},
	{"GET /events/webhooks", (*call).listWebhooks},
	{"GET /events/webhooks/{webhook}", onWebhook((*call).getWebhook)},
	{"PATCH /events/webhooks/{webhook}", onWebhook((*call).updateWebhook)},
	{"DELETE /events/webhooks/{webhook}", onWebhook((*call).deleteWebhook)},
	{"GET /events/webhooks/{webhook}/deliveries", onWebhook((*call).listDeliveries)},
	{"GET /events/webhooks/{webhook}/stats", onWebhook((*call).webhookStats)},
}

const oldBuilds = "this generation of template builds is not supported: update the SDK, or use `paddock tpl build`"

// unserved lists the patterns of E2B's other routes, by the reason for their 501.
var unserved = map[string][]string{
	oldBuilds: {"POST /v2/templates", "POST /templates/{name}/builds/{build}"},

	"publishing a template is not supported: use `paddock tpl share`":         {"PATCH /templates/{name}", "PATCH /v2/templates/{name}"},
	"tags have no history: GET /templates/{id}/tags lists the current ones":   {"GET /templates/{name}/tags/groups", "GET /templates/{name}/tags/{tag}/assignments"},
	"there are no default templates: GET /templates includes the shared ones": {"GET /default-templates"},
	"a sandbox's record is not supported: use `paddock sandbox list --all`":   {"GET /sandboxes/{id}/record", "GET /unstable/sandboxes/{id}/record"},
	"teams are not supported: set E2B_API_KEY instead of logging in":          {"GET /teams"},
	"teams are not supported: use `paddock tenant` and `paddock usage`":       {"/teams/{id}/{rest...}", "/unstable/teams/", "/admin/"},
	"this API does not manage keys: use `paddock key`":                        {"/api-keys", "/api-keys/", "/access-tokens", "/access-tokens/"},
	"this API does not manage nodes: use `paddock host`":                      {"/nodes", "/nodes/"},
}

func (s *server) newMux() *http.ServeMux {
	mux := http.NewServeMux()
	for _, route := range routes {
		mux.Handle(route.pattern, s.handler(route.serve))
	}
	for reason, patterns := range unserved {
		for _, pattern := range patterns {
			mux.Handle(pattern, s.handler(notImplemented(reason)))
		}
	}
	mux.HandleFunc("GET /health", func(w http.ResponseWriter, _ *http.Request) {
		serve.WriteJSON(w, http.StatusOK, map[string]string{"status": "ok"})
	})
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		var allowed []string
		for _, method := range []string{http.MethodGet, http.MethodPost, http.MethodPut, http.MethodPatch, http.MethodDelete} {
			if _, pattern := mux.Handler(&http.Request{Method: method, URL: r.URL}); pattern != "/" {
				allowed = append(allowed, method)
			}
		}
		if len(allowed) == 0 {
			writeError(w, r, fault.New(fault.NotFound, "no such path: %.256q", r.URL.Path))
			return
		}
		w.Header().Set("Allow", strings.Join(allowed, ", "))
		writeError(w, r, withStatus(http.StatusMethodNotAllowed, fault.New(fault.InvalidInput, "%.256q does not allow the method %.16q", r.URL.Path, r.Method)))
	})
	return mux
}

// Routes returns the pattern of every served route that needs a credential, such as "GET /sandboxes/{id}".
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
