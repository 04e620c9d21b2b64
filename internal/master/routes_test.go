package master_test

import (
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/paddock-dev/paddock/api"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/openapi/openapitest"
	"github.com/paddock-dev/paddock/internal/roleapi"
)

// contract is the face of the master: every call, who may make it, and which are
// handed on to the template centre. A change here is a change of the contract.
var contract = []string{
	"DELETE /cube/sandbox apiKey",
	"DELETE /cube/sandbox/files apiKey",
	"DELETE /cube/template apiKey",
	"DELETE /internal/meta/nodes/{node_id} apiKey",
	"DELETE /internal/meta/nodes/{node_id}/isolation apiKey",
	"GET /cube/audit apiKey",
	"GET /cube/rootfs-artifact apiKey",
	"GET /cube/sandbox/commands apiKey",
	"GET /cube/sandbox/decisions apiKey",
	"GET /cube/sandbox/directory apiKey",
	"GET /cube/sandbox/exec/watch apiKey",
	"GET /cube/sandbox/files apiKey",
	"GET /cube/sandbox/files/info apiKey",
	"GET /cube/sandbox/find apiKey",
	"GET /cube/sandbox/info apiKey",
	"GET /cube/sandbox/list apiKey",
	"GET /cube/sandbox/paths apiKey",
	"GET /cube/sandbox/queue apiKey",
	"GET /cube/schedule/fleet apiKey",
	"GET /cube/schedule/trace apiKey",
	"GET /cube/template apiKey",
	"GET /cube/template/artifact/download artifactToken proxied",
	"GET /cube/template/artifact/manifest artifactToken proxied",
	"GET /cube/template/build/{build_id}/status apiKey",
	"GET /cube/template/compat apiKey proxied",
	"GET /cube/template/from-image apiKey",
	"GET /cube/template/jobs/{job_id}/logs apiKey",
	"GET /cube/template/migrate apiKey",
	"GET /cube/template/{template_id}/receipt apiKey",
	"GET /cube/template/{template_id}/export apiKey",
	"GET /cube/template/tags apiKey",
	"PUT /cube/template/tags apiKey",
	"DELETE /cube/template/tags apiKey",
	"GET /cube/uploads apiKey",
	"GET /cube/uploads/{ref} apiKey",
	"PUT /cube/uploads/{ref} apiKey",
	"GET /internal/meta/nodes apiKey",
	"GET /internal/meta/nodes/{node_id} apiKey",
	"GET /internal/meta/nodes/{node_id}/drain apiKey",
	"GET /cube/installation apiKey",
	"POST /cube/installation/finalize apiKey",
	"POST /cube/installation/processes apiKey",
	"POST /cube/installation/recover apiKey",
	"GET /cube/installation/runtimes apiKey",
	"POST /cube/installation/runtimes/{version}/retire apiKey",
	"POST /cube/verify apiKey",
	"GET /internal/meta/encryption-key apiKey",
	"POST /internal/meta/encryption-key/reset apiKey",
	"POST /internal/meta/encryption-key/rotate apiKey",
	"GET /internal/meta/nodes/{node_id}/quarantine apiKey",
	"POST /internal/meta/nodes/{node_id}/quarantine/{id} apiKey",
	"DELETE /internal/meta/nodes/{node_id}/quarantine/{id} apiKey",
	"GET /internal/scheduler/config apiKey",
	"GET /metrics open",
	"GET /notify/health open",
	"GET /ready open",
	"GET /openapi.yaml open",
	"POST /cube/sandbox apiKey",
	"GET /cube/sandbox/exec apiKey",
	"GET /cube/sandbox/forward apiKey",
	"POST /cube/sandbox/exec apiKey",
	"POST /cube/sandbox/exec/resize apiKey",
	"POST /cube/sandbox/exec/signal apiKey",
	"POST /cube/sandbox/forward apiKey",
	"POST /cube/sandbox/batch apiKey",
	"POST /cube/sandbox/preview apiKey",
	"POST /cube/schedule apiKey",
	"POST /cube/template apiKey",
	"POST /cube/template/from-image apiKey",
	"POST /cube/template/compat apiKey proxied",
	"POST /cube/template/gc apiKey",
	"POST /cube/template/jobs/{job_id}/cancel apiKey",
	"POST /cube/template/migrate apiKey",
	"POST /cube/template/redo apiKey",
	"POST /cube/template/pull apiKey",
	"GET /cube/template/pull apiKey",
	"POST /internal/fake_create apiKey",
	"PUT /internal/sandbox/preload apiKey",
	"POST /internal/meta/nodes/register hostToken",
	"POST /internal/meta/processes hostToken",
	"POST /internal/meta/nodes/{node_id}/status hostToken",
	"GET /internal/meta/nodes/{node_id}/use hostToken",
	"POST /internal/template/jobs/{job_id}/status jobToken",
	"DELETE /cube/snapshot apiKey",
	"GET /cube/sandbox/logs apiKey",
	"GET /cube/sandbox/metrics apiKey",
	"GET /cube/snapshot apiKey",
	"GET /cube/snapshots apiKey",
	"POST /cube/sandbox/activity hostToken",
	"POST /cube/sandbox/clone apiKey",
	"POST /cube/sandbox/pause apiKey",
	"POST /cube/sandbox/refresh apiKey",
	"POST /cube/sandbox/resize apiKey",
	"POST /cube/sandbox/resume apiKey",
	"POST /cube/sandbox/rollback apiKey",
	"POST /cube/sandbox/rotate-tokens apiKey",
	"POST /cube/sandbox/snapshot apiKey",
	"GET /cube/snapshot/root roleToken",
	"POST /cube/template/build apiKey",
	"POST /internal/template/jobs/{job_id}/sandbox roleToken",
	"PUT /internal/template/jobs/{job_id}/sandbox roleToken",
	"DELETE /internal/template/jobs/{job_id}/sandbox roleToken",
	"GET /internal/template/jobs/{job_id}/sandbox/guest roleToken",
	"POST /internal/template/jobs/{job_id}/sandbox/guest roleToken",
	"POST /cube/sandbox/commit apiKey",
	"POST /cube/sandbox/timeout apiKey",
	"POST /cube/sandbox/update apiKey",
	"POST /cube/sandbox/revoke apiKey",
	"POST /cube/volume apiKey",
	"GET /cube/volume apiKey",
	"GET /cube/volumes apiKey",
	"DELETE /cube/volume apiKey",
	"POST /cube/volume/persist apiKey",
	"POST /cube/volume/merge apiKey",
	"POST /cube/volume/restore apiKey",
	"POST /cube/snapshot/persist apiKey",
	"GET /cube/events apiKey",
	"GET /cube/webhooks apiKey",
	"POST /cube/webhooks apiKey",
	"GET /cube/webhooks/{webhook_id} apiKey",
	"POST /cube/webhooks/{webhook_id} apiKey",
	"DELETE /cube/webhooks/{webhook_id} apiKey",
	"GET /cube/webhooks/{webhook_id}/deliveries apiKey",
	"GET /cube/webhooks/{webhook_id}/stats apiKey",
	"POST /cube/webhooks/{webhook_id}/redeliver apiKey",
	"POST /cube/webhooks/{webhook_id}/test apiKey",
	"POST /cube/secret apiKey",
	"GET /cube/secret apiKey",
	"GET /cube/secrets apiKey",
	"DELETE /cube/secret apiKey",
	"GET /cube/egress apiKey",
	"GET /cube/sandbox/egress apiKey",
	"GET /cube/sandbox/incidents apiKey",
	"POST /cube/tenant apiKey",
	"GET /cube/tenant apiKey",
	"GET /cube/tenants apiKey",
	"GET /cube/whoami apiKey",
	"GET /cube/sso open",
	"POST /cube/sso/start open",
	"POST /cube/sso/finish open",
	"GET /cube/endpoints apiKey",
	"GET /cube/stats apiKey",
	"GET /cube/lookup apiKey",
	"POST /cube/tenant/update apiKey",
	"DELETE /cube/tenant apiKey",
	"DELETE /cube/uploads apiKey",
	"POST /cube/key apiKey",
	"GET /cube/keys apiKey",
	"POST /cube/key/revoke apiKey",
	"POST /internal/meta/join-tokens apiKey",
	"POST /internal/meta/host-certificates open",
	"PUT /internal/meta/nodes/{node_id}/revocation apiKey",
	"DELETE /internal/meta/nodes/{node_id}/revocation apiKey",
	"GET /cube/route hostToken",
	"GET /cube/route/events hostToken",
	"POST /cube/route/known hostToken",
	"POST /cube/route/wake hostToken",
	"PUT /cube/sandbox/directory apiKey",
	"PUT /cube/sandbox/files apiKey",
	"PUT /cube/template/{template_id}/alias apiKey",
	"GET /cube/usage apiKey",
	"PUT /cube/template/{template_id}/share apiKey",
	"PUT /internal/meta/nodes/{node_id}/drain apiKey",
	"PUT /internal/meta/nodes/{node_id}/isolation apiKey",
	"PUT /internal/meta/nodes/{node_id}/labels apiKey",
	"PUT /internal/meta/nodes/{node_id}/quota apiKey",
}

func TestTheRoutesAreTheContract(t *testing.T) {
	t.Parallel()
	r := newRig(t, sqlite(t))
	var have []string
	for _, one := range r.start().Routes() {
		line := one.Call + " " + one.Security
		if one.Security == "" {
			line += "open"
		}
		if one.Proxied {
			line += " proxied"
			if method, _, _ := strings.Cut(line, " "); method != http.MethodGet && !strings.Contains(line, roleapi.PathTemplateCompat) {
				t.Errorf("%s: what writes templates is the master's own", line)
			}
		}
		have = append(have, line)
	}
	slices.Sort(have)
	for _, line := range have {
		if !slices.Contains(contract, line) {
			t.Errorf("not in the contract: %s", line)
		}
	}
	for _, line := range contract {
		if !slices.Contains(have, line) {
			t.Errorf("not served: %s", line)
		}
	}
}

func TestTheDocumentIsThatOfTheRoutes(t *testing.T) {
	t.Parallel()
	r := newRig(t, sqlite(t))
	m := r.start()
	d := m.Document()
	d.Examples = openapitest.Examples(t, "../..", "master")
	text := openapitest.File(t, "../..", "master", d)
	served, err := http.Get(r.front.URL + roleapi.PathOpenAPI)
	must(t, err)
	defer served.Body.Close()
	if body, err := io.ReadAll(served.Body); err != nil || string(body) != string(api.Master) {
		t.Errorf("served: %d bytes, %v", len(body), err)
	}
	var calls []string
	for _, one := range m.Routes() {
		calls = append(calls, one.Call)
	}
	known := openapitest.Read(t, text).Operations()
	slices.Sort(calls)
	slices.Sort(known)
	if !slices.Equal(calls, known) {
		t.Errorf("served %v, documented %v", calls, known)
	}
}

// watched is a master whose answers are held against its document, in every
// test.
func watched(t *testing.T, m *running) http.Handler {
	t.Helper()
	faceOnce.Do(func() {
		text, err := m.Document().YAML()
		must(t, err)
		documented = openapitest.Read(t, text)
	})
	return documented.Watch(t, m.Handler())
}

var (
	faceOnce   sync.Once
	documented *openapitest.Validator
)

// call makes one call of a route with values in place of its parameters.
func call(t *testing.T, r *rig, route string, header http.Header) (int, string) {
	t.Helper()
	method, path, _ := strings.Cut(route, " ")
	path = strings.NewReplacer("{template_id}", "tpl-1", "{build_id}", "job-1", "{job_id}", "job-1", "{node_id}", "host-x").Replace(path)
	q, err := http.NewRequestWithContext(t.Context(), method, r.front.URL+path, strings.NewReader(`{}`))
	must(t, err)
	q.Header = header
	a, err := http.DefaultClient.Do(q)
	must(t, err)
	defer a.Body.Close()
	body, err := io.ReadAll(a.Body)
	must(t, err)
	return a.StatusCode, string(body)
}

// Every call that is not open refuses whoever has no secret, or another's, and
// refuses everybody when there is no secret to compare with.
func TestEveryCallFailsClosed(t *testing.T) {
	t.Parallel()
	r := newRig(t, sqlite(t))
	unset := newRig(t, sqlite(t), func(c *config.Config) { c.Auth = config.Auth{} })
	unset.start()
	for _, one := range r.start().Routes() {
		if one.Security == "" || one.Security == "artifactToken" { // the template centre checks the artifact's token
			continue
		}
		others := http.Header{}
		if one.Security != "apiKey" {
			others.Set(roleapi.HeaderAPIKey, apiKey)
		}
		if one.Security != "roleToken" && one.Security != "jobToken" { // a job's token is given by who knows the role's
			others.Set(roleapi.HeaderCallbackToken, callbackToken)
		}
		if one.Security != "hostToken" {
			others.Set(roleapi.HeaderHostToken, hostToken)
		}
		for name, header := range map[string]http.Header{"no secret": {}, "the secrets of other calls": others} {
			if status, body := call(t, r, one.Call, header); status != http.StatusUnauthorized || !strings.Contains(body, `"ret_code":130401`) {
				t.Errorf("%s with %s: %d %s", one.Call, name, status, body)
			}
		}
		if status, body := call(t, unset, one.Call, http.Header{roleapi.HeaderCallbackToken: {""}}); status != http.StatusServiceUnavailable || !strings.Contains(body, fault.TokenUnset.Name) {
			t.Errorf("%s with nothing set: %d %s", one.Call, status, body)
		}
	}
}

// A parameter that the document says must be there is asked for.
func TestWhatIsRequiredIsAskedFor(t *testing.T) {
	t.Parallel()
	r := newRig(t, sqlite(t))
	for _, one := range r.start().Routes() {
		if one.Security != "apiKey" || len(one.Required) == 0 {
			continue
		}
		if status, body := call(t, r, one.Call, http.Header{roleapi.HeaderAPIKey: {apiKey}}); status != http.StatusBadRequest || !strings.Contains(body, `"ret_code":130400`) {
			t.Errorf("%s without %v: %d %s", one.Call, one.Required, status, body)
		}
	}
}
