package templatecenter_test

import (
	"io"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/paddock-dev/paddock/api"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/openapi/openapitest"
	"github.com/paddock-dev/paddock/internal/platform/telemetry"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/templates/templatecenter"
)

// contract lists every route with its security scheme. Changing it changes the API.
var contract = map[string]string{
	"GET /cube/template/artifact/download": "artifactToken",
	"GET /cube/template/artifact/manifest": "artifactToken",
	"GET /cube/template/compat":            "roleToken",
	"POST /cube/template/compat":           "roleToken",
	"GET /health":                          "",
	"GET /metrics":                         "",
	"GET /openapi.yaml":                    "",
	"GET /tc/api/v1/artifact/stat":         "roleToken",
	"POST /tc/api/v1/image/resolve":        "roleToken",
	"POST /tc/api/v1/artifact/migrate":     "roleToken",
	"POST /tc/api/v1/artifact/upload":      "roleToken",
	"GET /tc/api/v1/artifact/receipt":      "roleToken",
	"POST /tc/api/v1/artifact/delete":      "roleToken",
	"GET /tc/api/v1/upload":                "roleToken",
	"PUT /tc/api/v1/upload":                "roleToken",
	"GET /tc/api/v1/upload/limits":         "roleToken",
	"POST /tc/api/v1/upload/prune":         "roleToken",
	"GET /tc/api/v1/export":                "roleToken",
	"POST /tc/api/v1/build":                "roleToken",
}

// idleCenter returns a center that serves requests but is not running.
func idleCenter(t *testing.T, c config.Config) *templatecenter.Center {
	t.Helper()
	center, err := templatecenter.New(templatecenter.Deps{Config: c, Store: open(t, sqlite(t)), Log: slog.New(slog.DiscardHandler), Metrics: telemetry.NewRegistry()})
	if err != nil {
		t.Fatal(err)
	}
	return center
}

func TestRoutesMatchContract(t *testing.T) {
	have := idleCenter(t, config.Default()).Routes()
	if !maps.Equal(have, contract) {
		t.Errorf("served %v, the contract has %v", have, contract)
	}
	for call := range have {
		if method, path, _ := strings.Cut(call, " "); method != http.MethodGet && strings.HasPrefix(path, "/cube/template") && path != roleapi.PathTemplateCompat {
			t.Errorf("%s: routes that write templates belong in the master", call)
		}
	}
}

func TestDocumentMatchesRoutes(t *testing.T) {
	c := idleCenter(t, config.Default())
	text := openapitest.File(t, "../../..", "templatecenter", c.Document())
	w := httptest.NewRecorder()
	c.Handler().ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, roleapi.PathOpenAPI, nil))
	if w.Code != http.StatusOK || w.Body.String() != string(api.TemplateCenter) {
		t.Errorf("served %d, %d bytes", w.Code, w.Body.Len())
	}
	calls, known := slices.Sorted(maps.Keys(c.Routes())), openapitest.Read(t, text).Operations()
	slices.Sort(known)
	if !slices.Equal(calls, known) {
		t.Errorf("served %v, documented %v", calls, known)
	}
}

// Routes for other roles reject a missing or wrong token, and reject all requests if no token is
// configured. Downloads require the artifact's ticket.
func TestEveryCallFailsClosed(t *testing.T) {
	with := config.Default()
	with.Auth.CallbackToken = token
	for name, c := range map[string]struct {
		config config.Config
		header http.Header
		status int
		code   *fault.Code
	}{
		"no token":    {with, http.Header{}, http.StatusUnauthorized, fault.TokenRejected},
		"wrong token": {with, http.Header{roleapi.HeaderCallbackToken: {"guess"}}, http.StatusUnauthorized, fault.TokenRejected},
		"an API key":  {with, http.Header{roleapi.HeaderAPIKey: {token}, "Authorization": {"Bearer " + token}}, http.StatusUnauthorized, fault.TokenRejected},
		"none is set": {config.Default(), http.Header{roleapi.HeaderCallbackToken: {""}}, http.StatusServiceUnavailable, fault.TokenUnset},
	} {
		center := idleCenter(t, c.config)
		for call, security := range center.Routes() {
			if security == "" {
				continue
			}
			method, path, _ := strings.Cut(call, " ")
			status, code := c.status, c.code
			if security == "artifactToken" {
				path, status, code = path+"?artifact_id=rfs-1", http.StatusUnauthorized, fault.TokenRejected
			}
			q := httptest.NewRequestWithContext(t.Context(), method, path, strings.NewReader(`{}`))
			q.Header = c.header
			w := httptest.NewRecorder()
			center.Handler().ServeHTTP(w, q)
			if body, _ := io.ReadAll(w.Body); w.Code != status || !strings.Contains(string(body), code.Name) {
				t.Errorf("%s, %s: %d %s", name, call, w.Code, body)
			}
		}
	}
}

// validatingHandler returns c's handler, with every response checked against the OpenAPI document.
func validatingHandler(t *testing.T, c *templatecenter.Center) http.Handler {
	t.Helper()
	documentOnce.Do(func() {
		text, err := c.Document().YAML()
		if err != nil {
			t.Fatal(err)
		}
		documented = openapitest.Read(t, text)
	})
	return documented.Watch(t, c.Handler())
}

var (
	documentOnce sync.Once
	documented   *openapitest.Validator
)
