package e2b_test

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/roleapi"
)

// translation is a request such as "POST /sandboxes", with text that the master must receive, or that
// the error must contain.
type translation struct {
	request, body string
	status        int
	want          string
}

// checkTranslations uses a master whose sandbox is paused, with a timeout of 77 seconds and no internet
// access, and whose template "listed" has an allow-list.
func checkTranslations(t *testing.T, cases []translation) {
	t.Helper()
	for _, c := range cases {
		var received []byte
		method, path, _ := strings.Cut(c.request, " ")
		w := send(t, config.Default(), func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == roleapi.PathSandboxPreview {
				var req client.SandboxCreateRequest
				if err := json.NewDecoder(r.Body).Decode(&req); err != nil || req.TemplateID == "listed" {
					req.Network = &client.NetworkConfig{AllowOut: []string{"listed.example"}}
				}
				serve.WriteJSON(w, http.StatusOK, client.PreviewResponse{MergedRequest: &req})
				return
			}
			if r.Method != http.MethodGet {
				received, _ = io.ReadAll(r.Body)
			}
			serve.WriteJSON(w, http.StatusOK, client.SandboxResponse{Sandbox: &client.Sandbox{
				Status: client.SandboxPaused, Timeout: 77, Network: &client.NetworkConfig{AllowInternetAccess: new(false)},
			}})
		}, httptest.NewRequest(method, path, strings.NewReader(c.body)))
		if w.Code >= http.StatusBadRequest && received == nil {
			received = w.Body.Bytes()
		}
		if w.Code != c.status || !strings.Contains(string(received), c.want) {
			t.Errorf("%s %s: %d %s, want %d and %s", c.request, c.body, w.Code, received, c.status, c.want)
		}
	}
}

const e2bCreate, cubeCreate = "POST /sandboxes", "POST /cubesandbox/sandboxes"

func with(fields string) string { return `{"templateID":"base",` + fields + `}` }

func TestMetadataOptionsAreAppliedOrRejected(t *testing.T) {
	const denyAll, allowAll = `"metadata":{"network-policy":"deny-all"}`, `"metadata":{"network-policy":"allow-all"}`
	checkTranslations(t, []translation{
		{e2bCreate, with(denyAll), 201, `{"allowInternetAccess":false}`},
		{e2bCreate, with(denyAll + `,"allow_internet_access":true`), 201, `{"allowInternetAccess":false}`},
		{e2bCreate, with(denyAll + `,"network":{"allowOut":["a.example"]}`), 400, "contradicts"},
		{e2bCreate, `{"templateID":"listed",` + denyAll + `}`, 400, "listed.example"},
		{e2bCreate, with(`"metadata":{"network-policy":"custom","network-rules":"{\"allow\":[\"a.example\"]}"}`), 201, `{"allowInternetAccess":false,"allowOut":["a.example"]}`},
		{e2bCreate, with(`"metadata":{"network-policy":"custom","network-rules":"{\"deny\":[]}"}`), 400, "deny"},
		{e2bCreate, with(`"metadata":{"host-mount":"[{\"hostPath\":\"/a\",\"mountPath\":\"/b\",\"readOnly\":true}]"}`), 201, `{"container_path":"/b","host_path":"/a","readonly":true}`},
		{e2bCreate, with(`"metadata":{"hostdir-mount":"[{\"hostPath\":\"/a\"}]"}`), 400, "mountPath"},
		{e2bCreate, with(`"metadata":{"host-mount":"[{\"ro\":true}]"}`), 400, "ro of metadata"},
		{e2bCreate, with(`"metadata":{"host-mount":"no","network-policy":"ours"}`), 201, `{"host-mount":"no","network-policy":"ours"}`},
		{e2bCreate, with(allowAll + `,"allow_internet_access":false`), 201, `{"allowInternetAccess":false}`},
		{cubeCreate, with(allowAll), 201, `{"allowInternetAccess":true}`},
		{cubeCreate, with(allowAll + `,"allow_internet_access":false`), 400, "contradicts"},
		{cubeCreate, with(`"metadata":{"network-policy":"deny_all"}`), 400, "deny-all"},
		{cubeCreate, with(`"metadata":{"network-rules":"{}"}`), 400, "custom"},
		{cubeCreate, with(`"metadata":{"host-mount":"/a"}`), 400, "host-mount"},
	})
}
