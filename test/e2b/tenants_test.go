package e2b

import (
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/service"
)

// caller uses the API with one key or volume token.
type caller struct {
	t         *testing.T
	base, key string
}

// want sends a request such as "GET /sandboxes", checks its status and returns its body. Every
// request has the same Idempotency-Key, which only creates read.
func (c caller) want(status int, request, body string) string {
	c.t.Helper()
	method, path, _ := strings.Cut(request, " ")
	r, err := http.NewRequestWithContext(c.t.Context(), method, c.base+path, strings.NewReader(body))
	check(c.t, err)
	r.Header.Set("Authorization", "Bearer "+c.key)
	r.Header.Set("Idempotency-Key", "same")
	resp, err := http.DefaultClient.Do(r)
	check(c.t, err)
	defer resp.Body.Close()
	got, err := io.ReadAll(resp.Body)
	check(c.t, err)
	if resp.StatusCode != status {
		c.t.Errorf("%s: %d %s, want %d", request, resp.StatusCode, got, status)
	}
	return string(got)
}

// field is want for one field of the response.
func (c caller) field(name string, status int, request, body string) string {
	c.t.Helper()
	var fields map[string]any
	check(c.t, json.Unmarshal([]byte(c.want(status, request, body)), &fields))
	value, _ := fields[name].(string)
	return value
}

func namespaces(t *testing.T, c *cluster.Cluster, base string) {
	api := caller{t, base, c.APIKey}
	created, err := c.Master.CreateSandbox(t.Context(), client.SandboxCreateRequest{TemplateID: "base"})
	check(t, err)
	for _, name := range []string{"a/x", "b/x"} {
		if id := api.field("snapshotID", 201, "POST /sandboxes/"+created.SandboxID+"/snapshots", `{"memory": false, "name": "`+name+`"}`); id != name+":default" {
			t.Errorf("%s has the id %s", name, id)
		}
	}
	check(t, c.Master.DeleteSandbox(t.Context(), created.SandboxID))
	c.AddTemplate("x", service.Image(t, c.Registry, "x", service.File{Name: "x"}))
	template := api.field("templateID", 200, "GET /templates/aliases/x", "")
	if api.field("templateID", 200, "GET /templates/aliases/a%2Fx", "") == template || api.field("templateID", 200, "GET /templates/aliases/c%2Fx", "") != template {
		t.Error("a name with a namespace must mean its snapshot, and else the template")
	}
	api.want(204, "DELETE /templates/a%2Fx", "")
	api.want(404, "DELETE /templates/a%2Fx", "")
	api.want(404, "DELETE /templates/x:default", "")
	if list := api.want(200, "GET /snapshots?name=b/x", ""); !strings.Contains(list, "b/x:default") {
		t.Errorf("b/x is not in %s", list)
	}
	api.want(204, "DELETE /templates/b%2Fx:default", "")
	api.want(204, "DELETE /templates/x", "")
}

// tenants has a tenant and the operator use the same names.
func tenants(t *testing.T, c *cluster.Cluster, base string) {
	_, err := c.Master.CreateTenant(t.Context(), client.TenantCreateRequest{Name: "acme"})
	check(t, err)
	key := func(role string) *client.Key {
		k, err := c.Master.CreateKey(t.Context(), client.KeyCreateRequest{Tenant: "acme", Role: role})
		check(t, err)
		return k
	}
	member := key(client.RoleMember)
	operator, acme, reader := caller{t, base, c.APIKey}, caller{t, base, member.Secret}, caller{t, base, key(client.RoleReadOnly).Secret}
	const create, fromBase, file = "POST /v2/sandboxes", `{"templateID": "base"}`, "/volumecontent/same/file?path=/f"

	acme.want(404, create, fromBase)
	c.Must("tpl", "share", "base")
	acme.want(403, "DELETE /templates/base", "")
	if list := acme.want(200, "GET /templates", ""); !strings.Contains(list, `"public":true`) {
		t.Errorf("no public template in %s", list)
	}

	var ids []string
	var volumes []caller
	for _, api := range []caller{acme, operator} {
		id := api.field("sandboxID", 201, create, fromBase)
		api.want(201, "POST /sandboxes/"+id+"/snapshots", `{"memory": false, "name": "same"}`)
		api.want(200, "GET /sandboxes/"+id+"/metrics", "")
		ids, volumes = append(ids, id), append(volumes, caller{t, base, api.field("token", 201, "POST /volumes", `{"name": "same"}`)})
	}
	if ids[0] == ids[1] {
		t.Fatal("the Idempotency-Key returned another tenant's sandbox")
	}
	volumes[0].want(201, "PUT "+file, "acme's")
	volumes[1].want(404, "GET "+file, "")

	if info := reader.want(200, "GET /sandboxes/"+ids[0], ""); strings.Contains(info, "AccessToken") {
		t.Errorf("a read-only key got a token: %s", info)
	}
	reader.want(403, create, fromBase)
	if reader.field("token", 200, "GET /volumes/same", "") != "" {
		t.Error("a read-only key got a volume token")
	}

	for i, api := range []caller{operator, acme} {
		own, foreign := ids[1-i], ids[i]
		api.want(404, "GET /sandboxes/"+foreign+"/metrics", "")
		if list := api.want(200, "GET /v2/sandboxes", ""); strings.Contains(list, foreign) || !strings.Contains(list, own) {
			t.Errorf("list of %s: %s", own, list)
		}
		api.want(204, "DELETE /templates/same:default", "")
		api.want(204, "DELETE /sandboxes/"+own, "")
	}
	operator.want(204, "DELETE /volumes/same", "")
	_, err = c.Master.RevokeKey(t.Context(), member.ID)
	check(t, err)
	volumes[0].want(401, "GET "+file, "")
}

func proxyWithoutAPI(t *testing.T, c *cluster.Cluster) {
	addr := service.FreeAddr(t)
	c.Spawn("proxy-without-api", "proxy", "PADDOCK_DATA_DIR="+t.TempDir(), "PADDOCK_PROXY_LISTEN="+addr, "PADDOCK_PROXY_TLS_CERT=", "PADDOCK_PROXY_TLS_KEY=", "PADDOCK_E2B_ON_PROXY=false")
	defer c.Stop("proxy-without-api")
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+addr+"/v2/sandboxes", nil)
	check(t, err)
	r.Host = "api." + domain
	r.Header.Set("X-API-KEY", c.APIKey)
	c.Eventually("the proxy responds", func() bool {
		resp, err := http.DefaultClient.Do(r)
		if err != nil {
			return false
		}
		defer resp.Body.Close()
		if resp.StatusCode != http.StatusBadRequest {
			t.Errorf("status %d, want that of a host name without a sandbox", resp.StatusCode)
		}
		return true
	})
}
