package e2b

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/e2b/rig"
	egress "github.com/paddock-dev/paddock/test/egress/rig"
	"github.com/paddock-dev/paddock/test/tier"
)

// TestCubeSandboxSDK runs CubeSandbox's Python SDK with the variables of `paddock env`.
func TestCubeSandboxSDK(t *testing.T) {
	internet, shared := egress.NewInternet(t), t.TempDir()
	internet.Serve(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { fmt.Fprintf(w, "<%d>", len(r.Header.Get("X-Key"))) }))
	c := cluster.Start(t, cluster.Options{Env: append([]string{
		"PADDOCK_HOST_MOUNTS=" + shared + ":rw", "PADDOCK_E2B_VOLUME_SIZE_MIB=16", "PADDOCK_E2B_BUILD_DISK_MIB=32",
	}, internet.Env...)})
	rig.AddBase(t, c, "--memory", "128Mi", "--writable-layer-size", "32Mi")
	c.Must("tpl", "share", "base")
	c.Must("tenant", "create", "acme")
	key, err := c.Master.CreateKey(t.Context(), client.KeyCreateRequest{Tenant: "acme", Role: client.RoleMember})
	check(t, err)
	hosts, err := c.Master.ListHosts(t.Context())
	check(t, err)
	vars := rig.Env(t, c, "--cubesandbox")
	vars["CUBE_TEMPLATE_ID"] = "base"

	for _, class := range []string{"IdleTime", "Sandboxes", "Network", "Storage", "Templates"} {
		t.Run(class, func(t *testing.T) {
			if class == "IdleTime" {
				tier.Long(t)
			}
			t.Parallel()
			cmd := rig.CubePython(t, vars, "cube/sdk.py", "--verbose", class)
			cmd.Env = append(cmd.Env, "TEST_SHARED="+shared, "TEST_TENANT_KEY="+key.Secret, "TEST_HOST="+hosts[0].NodeID, "TEST_IMAGE="+c.Registry+"/e2b:latest",
				"TEST_ADDRESS="+egress.Address, "TEST_OTHER_ADDRESS="+egress.OtherAddress)
			out, err := cmd.CombinedOutput()
			t.Logf("%s", out)
			check(t, err)
		})
	}
}
