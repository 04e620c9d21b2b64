package e2b

import (
	"fmt"
	"maps"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/e2b/rig"
	egress "github.com/paddock-dev/paddock/test/egress/rig"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/tier"
)

const domain = "paddock.test" // resolve.mjs leads its names to loopback

// TestAPI runs E2B's clients against one `paddock up`: by the domain alone through its TLS proxy,
// and by URLs through a plain proxy and an e2b role in processes of their own.
func TestAPI(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:3000")
	check(t, err)
	defer taken.Close()
	cert, key := certificate(t)
	internet := egress.NewInternet(t)
	internet.Serve(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, "<%s>", strings.ToUpper(r.Header.Get("X-Key")))
	}))
	c := cluster.Start(t, cluster.Options{Env: append([]string{
		"PADDOCK_PROXY_LISTEN=127.0.0.1:443", "PADDOCK_PROXY_DOMAIN=" + domain, "PADDOCK_PROXY_TLS_CERT=" + cert, "PADDOCK_PROXY_TLS_KEY=" + key,
		"PADDOCK_HOST_TOKEN=" + strings.Repeat("h", 32), "PADDOCK_E2B_VOLUME_SIZE_MIB=16", "PADDOCK_E2B_BUILD_DISK_MIB=48",
		"PADDOCK_SWEEP_INTERVAL=1h", // deadlines must not depend on the sweep
	}, internet.Env...)})
	rig.AddBase(t, c, "--memory", "128Mi", "--writable-layer-size", "32Mi")

	byDomain := rig.Env(t, c)
	if want := map[string]string{"E2B_API_KEY": c.APIKey, "E2B_DOMAIN": domain}; !maps.Equal(byDomain, want) {
		t.Fatalf("paddock env: %v, want %v", byDomain, want)
	}
	resolver, err := filepath.Abs("clients/resolve.mjs")
	check(t, err)
	byDomain["NODE_EXTRA_CA_CERTS"], byDomain["NODE_OPTIONS"] = cert, "--import="+resolver

	dir := t.TempDir()
	plain := []string{"PADDOCK_DATA_DIR=" + dir, "PADDOCK_E2B_LISTEN=127.0.0.1:0", "PADDOCK_PROXY_LISTEN=127.0.0.1:0", "PADDOCK_PROXY_TLS_CERT=", "PADDOCK_PROXY_TLS_KEY="}
	c.Spawn("e2b", "e2b", plain...)
	c.Spawn("proxy", "proxy", plain...)
	byURL := rig.Env(t, c, "--data-dir", dir)

	t.Run("a busy default port is a warning, and a busy configured one an error", func(t *testing.T) {
		if log, err := os.ReadFile(filepath.Join(c.Dir, "up.log")); err != nil || !strings.Contains(string(log), "127.0.0.1:3000 is in use") {
			t.Errorf("no warning in:\n%s", c.Logs())
		}
		cmd := c.Command("e2b", "--data-dir", t.TempDir())
		cmd.Env = append(cmd.Env, "PADDOCK_E2B_LISTEN=127.0.0.1:3000")
		if out, err := cmd.CombinedOutput(); err == nil || !strings.Contains(string(out), "port_in_use") {
			t.Errorf("%v: %s", err, out)
		}
	})
	t.Run("paddock env sets a shell's variables", func(t *testing.T) {
		out, err := exec.Command("sh", "-c", "E2B_API_URL=old\n"+c.For(t).Must("env")+"\n"+`echo "$E2B_DOMAIN,$E2B_API_URL"`).Output()
		if err != nil || string(out) != domain+",\n" {
			t.Errorf("%v: %q", err, out)
		}
	})
	t.Run("paddock env refuses a TLS proxy for CubeSandbox's SDK", func(t *testing.T) {
		if out, err := c.Command("env", "--cubesandbox").CombinedOutput(); err == nil || !strings.Contains(string(out), "plain HTTP") {
			t.Errorf("%v: %s", err, out)
		}
	})
	t.Run("a template's builds and tags", func(t *testing.T) {
		for path, want := range map[string]string{
			"": `"status":"ready","tags":["default"]`, "/tags/count": `{"total":1}`,
			"/tags/exists?tag=Default": `{"exists":true,"normalizedTag":"default"}`, "/tags/exists?tag=v9": `"exists":false`,
		} {
			if got := (caller{t, byURL["E2B_API_URL"], c.APIKey}).want(200, "GET /templates/base"+path, ""); !strings.Contains(got, want) {
				t.Errorf("%s: %s, want %s", path, got, want)
			}
		}
	})
	t.Run("bad requests", func(t *testing.T) { badRequests(t, c.For(t), byURL["E2B_API_URL"]) })
	t.Run("sizes", func(t *testing.T) { sizes(t, c.For(t), byURL["E2B_API_URL"]) })
	t.Run("commands", func(t *testing.T) { commands(t, c.For(t), byURL) })
	t.Run("idle pause", func(t *testing.T) { idlePause(t, c.For(t), byURL) })
	t.Run("use does not postpone a deadline", func(t *testing.T) {
		created, err := c.Master.CreateSandbox(t.Context(), client.SandboxCreateRequest{TemplateID: "base", Timeout: new(int64(3600)), E2B: &client.E2BOptions{}})
		check(t, err)
		c.For(t).Must("sandbox", "exec", created.SandboxID, "--", "true")
		used, err := c.Master.GetSandbox(t.Context(), created.SandboxID)
		check(t, err)
		if used.EndAt != created.Sandbox.EndAt || used.Network != nil {
			t.Errorf("created %+v, then %+v", created.Sandbox, used)
		}
		check(t, c.Master.DeleteSandbox(t.Context(), created.SandboxID))
	})
	t.Run("clients", func(t *testing.T) {
		withoutUser := rig.ImageWithoutUser(t, c)
		pythonClients(t, byDomain, byURL, cert, withoutUser)
		for _, run := range []struct {
			name, sdk, file string
			vars            map[string]string
		}{
			{"2.70.0 by domain", "e2b-next", "sdk.mjs", byDomain},
			{"2.51.0 by domain", "e2b", "core.mjs", byDomain},
			{"2.51.0 by URLs", "e2b", "core.mjs", byURL},
			{"2.70.0 by URLs", "e2b-next", "core.mjs", byURL},
			{"builds with 2.70.0 by domain", "e2b-next", "builds.mjs", byDomain},
			{"builds with 2.51.0 and the CLI by URLs", "e2b", "builds.mjs", byURL},
			{"secrets", "e2b-next", "secrets.mjs", byDomain},
			{"volumes", "e2b-next", "volumes.mjs", byDomain},
			{"CLI and frameworks", "e2b", "tools.mjs", byDomain},
		} {
			t.Run(run.name, func(t *testing.T) {
				if run.file == "builds.mjs" {
					tier.Long(t)
				}
				t.Parallel()
				cmd := rig.Node(t, run.vars, "--test-reporter=spec", filepath.Join("clients", run.file))
				cmd.Env = append(cmd.Env, "E2B_SDK="+run.sdk, "E2B_TEST_IMAGE="+withoutUser)
				out, err := cmd.CombinedOutput()
				t.Logf("%s", out)
				check(t, err)
			})
		}
	})
	t.Run("deleting a snapshot spares a template that took its name", func(t *testing.T) {
		c := c.For(t)
		created, err := c.Master.CreateSandbox(t.Context(), client.SandboxCreateRequest{TemplateID: "base"})
		check(t, err)
		if got := send(t, byURL["E2B_API_URL"], c.APIKey, "POST /sandboxes/"+created.SandboxID+"/snapshots", `{"name": "twin"}`); got.status != 201 {
			t.Fatalf("%+v", got)
		}
		check(t, c.Master.DeleteSandbox(t.Context(), created.SandboxID))
		c.AddTemplate("twin", service.Image(t, c.Registry, "twin", service.File{Name: "twin"}))
		if got := send(t, byURL["E2B_API_URL"], c.APIKey, "DELETE /templates/twin:default", ""); got.status != 204 {
			t.Errorf("%+v", got)
		}
		_, err = c.Master.GetTemplate(t.Context(), "twin")
		check(t, err)
	})
	t.Run("images", func(t *testing.T) { images(t, c.For(t), byURL) })
	t.Run("namespaces", func(t *testing.T) { namespaces(t, c.For(t), byURL["E2B_API_URL"]) })
	t.Run("tenants", func(t *testing.T) { tenants(t, c.For(t), byURL["E2B_API_URL"]) })
	t.Run("a proxy without the API", func(t *testing.T) { proxyWithoutAPI(t, c.For(t)) })
	t.Run("a template is deleted by its alias", func(t *testing.T) {
		c := c.For(t)
		c.AddTemplate("doomed", service.Image(t, c.Registry, "doomed", service.File{Name: "file"}))
		for _, want := range []int{204, 404} {
			if got := send(t, byURL["E2B_API_URL"], c.APIKey, "DELETE /templates/doomed", ""); got.status != want {
				t.Errorf("%+v, want %d", got, want)
			}
		}
	})
}

// certificate makes a self-signed certificate for the subdomains of domain.
func certificate(t *testing.T) (cert, key string) {
	t.Helper()
	dir := t.TempDir()
	cert, key = filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem")
	out, err := exec.Command("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-days", "2",
		"-subj", "/CN="+domain, "-addext", "subjectAltName=DNS:*."+domain, "-addext", "basicConstraints=CA:FALSE", // the Python SDK rejects a CA's certificate
		"-out", cert, "-keyout", key).CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return cert, key
}
