package e2b

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/e2b/rig"
	"github.com/paddock-dev/paddock/test/service"
)

// images creates sandboxes that name an image in the place of a template.
func images(t *testing.T, c *cluster.Cluster, vars map[string]string) {
	base := vars["E2B_API_URL"]
	image := service.Image(t, c.Registry, "team/shell", append(service.ProgramFiles(t, "bash"), service.File{Name: "bin/sh", Link: "bash"}, service.File{Name: "greeting", Body: "from the image\n"})...)
	out, err := rig.Python(t, vars, "-c", `
import sys, e2b
with e2b.Sandbox.create(sys.argv[1]) as sandbox:
    print(sandbox.commands.run("echo $(</greeting)").stdout, end="")`, image).CombinedOutput()
	if err != nil || string(out) != "from the image\n" {
		t.Fatalf("the Python SDK: %v: %s", err, out)
	}

	body := `{"templateID":"` + image + `","memoryMB":192,"cpuCount":2,"timeout":600,"metadata":{"network-policy":"deny-all"}}`
	id := createOnce(t, base, c.APIKey, body)
	if again := createOnce(t, base, c.APIKey, body); again != id {
		t.Errorf("a repeated create returned %s, want %s", again, id)
	}
	s, err := c.Master.GetSandbox(t.Context(), id)
	if err != nil || s.MemBytes != 192<<20 || s.MilliCPU != 2000 {
		t.Fatalf("got %+v, %v", s, err)
	}

	_, err = c.Master.CreateTenant(t.Context(), client.TenantCreateRequest{Name: "visitor"})
	check(t, err)
	visitor, err := c.Master.CreateKey(t.Context(), client.KeyCreateRequest{Tenant: "visitor", Role: client.RoleMember})
	check(t, err)
	for _, tc := range []struct {
		key, name string
		status    int
		mentions  string
	}{
		{c.APIKey, "python:3.13", 404, "template 'python:3.13' not found"},
		{c.APIKey, "library/python", 404, "template 'library/python' not found"},
		{c.APIKey, "team/tools/python", 400, "must be NAME or NAME:TAG"},
		{c.APIKey, "oci:/tmp/layout", 400, "must be NAME or NAME:TAG"},
		{c.APIKey, c.Registry + "/absent:1", 404, "absent"},
		{c.APIKey, c.Registry + "/not an image", 400, "not an image"},
		{visitor.Secret, image, 403, "not open to tenants"},
	} {
		quoted, err := json.Marshal(tc.name)
		check(t, err)
		if got := send(t, base, tc.key, "POST /v2/sandboxes", `{"templateID":`+string(quoted)+`}`); got.status != tc.status || !strings.Contains(got.Message, tc.mentions) {
			t.Errorf("%s: got %+v, want %d and %q", tc.name, got, tc.status, tc.mentions)
		}
	}

	// A snapshot's name takes precedence over an image.
	named := c.Registry + "/absent:1"
	snapshot, err := c.Master.CreateSnapshot(t.Context(), client.SnapshotRequest{SandboxID: id, Name: named, Memory: new(false)})
	check(t, err)
	check(t, c.Master.DeleteSandbox(t.Context(), id))
	if got := send(t, base, c.APIKey, "POST /v2/sandboxes", `{"templateID":"`+named+`","metadata":{"from":"snapshot"}}`); got.status != 201 {
		t.Errorf("a snapshot with an image's name: %+v", got)
	}
	c.Must("sandbox", "delete", "--label", "from=snapshot")
	c.Must("snapshot", "delete", snapshot.SnapshotID)
}

// createOnce creates a sandbox with a fixed Idempotency-Key, and returns its ID.
func createOnce(t *testing.T, base, key, body string) string {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, base+"/v2/sandboxes", strings.NewReader(body))
	check(t, err)
	r.Header.Set("X-API-KEY", key)
	r.Header.Set("Idempotency-Key", "from-an-image")
	resp, err := http.DefaultClient.Do(r)
	check(t, err)
	defer resp.Body.Close()
	var got struct{ SandboxID, Message string }
	check(t, json.NewDecoder(resp.Body).Decode(&got))
	if resp.StatusCode != http.StatusCreated {
		t.Fatalf("%s: %d %s", body, resp.StatusCode, got.Message)
	}
	return got.SandboxID
}
