package e2b

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/test/cluster"
)

func sizes(t *testing.T, c *cluster.Cluster, base string) {
	post := func(path, body string, status int, mentions string) (got struct{ BuildID, SandboxID, Message string }) {
		t.Helper()
		r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, base+path, strings.NewReader(body))
		check(t, err)
		r.Header.Set("X-API-KEY", c.APIKey)
		resp, err := http.DefaultClient.Do(r)
		check(t, err)
		defer resp.Body.Close()
		_ = json.NewDecoder(resp.Body).Decode(&got) // some responses have no body
		if resp.StatusCode != status || !strings.Contains(got.Message, mentions) {
			t.Fatalf("%s %s: %d %+v, want %d and %q", path, body, resp.StatusCode, got, status, mentions)
		}
		return got
	}
	build := post("/v3/templates", `{"name":"sized","cpuCount":1,"memoryMB":128,"maxCpuCount":2,"maxMemoryMB":384}`, 202, "").BuildID
	post("/v2/templates/sized/builds/"+build, `{"fromTemplate":"base"}`, 202, "")
	c.Eventually("the build", func() bool {
		built, err := c.Master.GetTemplate(t.Context(), "sized")
		return err == nil && built.Status == "READY"
	})
	post("/v2/sandboxes", `{"templateID":"sized","cpuCount":3}`, 400, "maximum of 2 CPU")
	id := post("/v2/sandboxes", `{"templateID":"sized","memoryMB":256,"timeout":600}`, 201, "").SandboxID
	connect := "/sandboxes/" + id + "/connect"
	post(connect, `{"memoryMB":128}`, 400, "cpuCount 1, memoryMB 256")
	post(connect, `{"memoryMB":512}`, 400, "maximum of 384 MiB")
	post(connect, `{"cpuCount":2,"memoryMB":256}`, 200, "")
	c.Must("sandbox", "pause", id)
	post(connect, `{"memoryMB":384}`, 201, "")
	if s, err := c.Master.GetSandbox(t.Context(), id); err != nil || s.MilliCPU != 2000 || s.MemBytes != 384<<20 {
		t.Errorf("got %+v, %v", s, err)
	}
	c.Must("sandbox", "delete", id)
	c.Must("tpl", "delete", "sized")
}
