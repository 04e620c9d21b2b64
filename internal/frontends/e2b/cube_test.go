package e2b_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/serve"
)

const (
	e2bBox  = "/sandboxes/i000000000000000000000000"
	cubeBox = "/cubesandbox" + e2bBox
)

func TestCubeSandboxsDefaultsApplyOnlyToItsRequests(t *testing.T) {
	checkTranslations(t, []translation{
		{e2bCreate, `{"templateID":"base"}`, 201, `"timeout":15,`},
		{e2bCreate, with(`"timeout":60`), 201, `"e2b":{"internet_by_default":true}`},
		{e2bCreate, with(`"timeout":-1`), 400, "/cubesandbox"},
		{e2bCreate, with(`"lifecycle":{"onTimeout":"pause","autoResume":true}`), 201, `"timeout":300,"on_timeout":"pause","auto_resume":true`},
		{cubeCreate, `{"templateID":"base"}`, 201, `"timeout":300,`},
		{cubeCreate, with(`"timeout":60`), 201, `"e2b":{"cube_sandbox":true`},
		{cubeCreate, with(`"timeout":-1`), 201, `"timeout":-1,`},
		{cubeCreate, with(`"timeout":-2`), 400, "timeout"},
		{cubeCreate, with(`"lifecycle":{},"autoPause":true`), 400, "autoPause"},
		{"POST " + e2bBox + "/resume", "", 201, `"timeout":15`},
		{"POST " + e2bBox + "/connect", "", 201, `"timeout":300`},
		{"POST " + cubeBox + "/resume", "", 201, `"timeout":77`},
		{"POST " + cubeBox + "/connect", "", 201, `"timeout":77`},
		{"POST " + cubeBox + "/connect", `{"timeout":5}`, 201, `"timeout":77`},
		{"POST " + cubeBox + "/connect", `{"timeout":-1}`, 201, `"timeout":-1`},
		{"POST " + cubeBox + "/connect", `{"timeout":0}`, 400, "timeout"},
		{"POST " + cubeBox + "/timeout", `{"timeout":-2}`, 400, "timeout"},
		{"PUT " + cubeBox + "/network", `{}`, 204, `"allowInternetAccess":true`},
		{"PUT " + cubeBox + "/network", `{"allowOut":[]}`, 204, `"allowInternetAccess":false`},
		{"PUT " + cubeBox + "/network", `{"maskRequestHost":"a"}`, 204, `"allowInternetAccess":false,"maskRequestHost":"a"`},
		{"PUT " + cubeBox + "/network", `{"allowPublicTraffic":false}`, 400, "allowPublicTraffic"},
	})
}

func TestUnservedRoutesGiveAReason(t *testing.T) {
	checkTranslations(t, []translation{
		{"GET /templates/a/tags/groups", "", 501, "history"},
		{"GET /templates/a/tags/v1/assignments", "", 501, "history"},
		{"GET /default-templates", "", 501, "shared"},
		{"GET /unstable" + e2bBox + "/record", "", 501, "record"},
		{"POST /api-keys", "", 501, "paddock key"},
		{"DELETE /access-tokens/a", "", 501, "paddock key"},
		{"GET /nodes/a", "", 501, "paddock host"},
		{"GET /teams/a/metrics/max", "", 501, "teams"},
		{"PATCH /templates/a", "", 501, "publishing"},
		{"POST /templates", `{"dockerfile":"FROM a"}`, 501, "generation"},
		{"POST /templates/a", `{"dockerfile":"FROM a"}`, 501, "generation"},
		{"PUT /sandboxes", "", 405, "PUT"},
		{"GET /nodesx", "", 404, "nodesx"},
	})
}

func TestWrongKeyNamesNoRouteOfTheMaster(t *testing.T) {
	w := create(t, config.Default(), func(w http.ResponseWriter, r *http.Request) {
		serve.WriteError(w, r, fault.New(fault.Unauthenticated, "%s", r.URL.Path))
	}, http.Header{})
	if body := w.Body.String(); w.Code != http.StatusUnauthorized || strings.Contains(body, "/cube") || !strings.Contains(body, "invalid") {
		t.Errorf("%d %s", w.Code, body)
	}
}

func TestHealthIsJSON(t *testing.T) {
	if w := send(t, config.Default(), nil, httptest.NewRequest(http.MethodGet, "/health", nil)); !strings.Contains(w.Body.String(), `{"status":"ok"}`) {
		t.Errorf("%d %s", w.Code, w.Body)
	}
}
