package e2e

import (
	"encoding/json"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/test/service"
)

// Every role is its own process. The control roles share a CA; host0 joins with a token and host1
// joins by itself, as the pod of a DaemonSet does. Neither has any other secret of the cluster.
func TestSplitRolesUnderTLS(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	listeners := map[string]string{}
	for _, name := range []string{
		"PADDOCK_MASTER_LISTEN", "CUBE_TEMPLATE_CENTER_LISTEN", "PADDOCK_PROXY_LISTEN", "PADDOCK_PROXY_METRICS_LISTEN", "PADDOCK_E2B_LISTEN", "CLOUD_CONTROL_HTTP_ADDR",
		"CLOUD_CONTROL_GRPC_ADDR", "PADDOCK_CONTROLLER_LISTEN", "PADDOCK_CUBELET_LISTEN", "PADDOCK_CUBELET_METRICS_LISTEN",
	} {
		listeners[name] = service.FreeAddr(t)
		c.Setenv(name + "=" + listeners[name])
	}
	caDir, standing := filepath.Join(c.Dir, "ca"), "PADDOCK_JOIN_TOKEN="+strings.Repeat("5a", 16)
	caFile, master := filepath.Join(caDir, "ca.crt"), "https://"+listeners["PADDOCK_MASTER_LISTEN"]
	c.Must("certs", "ca", "--dir", caDir)
	c.Setenv("PADDOCK_TLS=true", "CUBE_MASTER_ADDR="+master, "CUBE_TEMPLATE_CENTER_ADDR=https://"+listeners["CUBE_TEMPLATE_CENTER_LISTEN"], "PADDOCK_DISTRIBUTE_WORKERS=1")
	control := []string{"PADDOCK_TLS_CA_FILE=" + caFile, "PADDOCK_TLS_CA_KEY_FILE=" + filepath.Join(caDir, "ca.key"), standing}
	host := func(name string, more ...string) []string {
		c.data = append(c.data, filepath.Join(c.Dir, name))
		return append(more, "PADDOCK_NODE_ID="+name, "PADDOCK_DATA_DIR="+filepath.Join(c.Dir, name))
	}
	host1Metrics := service.FreeAddr(t)
	c.spawn("master", "master", control...)
	c.spawn("host1", "cubelet", host("host1", append(c.HostEnv(), "PADDOCK_TLS_CA_FILE="+caFile, standing, "PADDOCK_CUBELET_METRICS_LISTEN="+host1Metrics)...)...)
	c.hosts(1)
	for _, role := range []string{"templatecenter", "proxy", "e2b", "cloud", "controller"} {
		c.spawn(role, role, control...)
	}

	var token struct{ Token, Command string }
	if err := json.Unmarshal([]byte(c.Must("host", "token", "-o", "json")), &token); err != nil || token.Command != "paddock install --join "+master+" --token "+token.Token {
		t.Fatalf("host token: %+v, %v", token, err)
	}
	host0, joiner := host("host0"), &cluster{Cluster: c.For(t), t: t}
	joiner.Setenv(host0...)
	if out, errs, code := joiner.run(token.Token+"\n", "host", "join", master, "--token-file", "-"); code != 0 || !strings.Contains(out, `node_id: "host0"`) {
		t.Fatalf("host join: exit %d\n%s\n%s", code, out, errs)
	}
	c.spawn("host0", "cubelet", host0...)
	c.hosts(2)

	trust, err := client.TrustCA(caFile)
	if err != nil {
		t.Fatal(err)
	}
	web := &http.Client{Timeout: time.Minute, Transport: &http.Transport{TLSClientConfig: trust, ForceAttemptHTTP2: true, DisableKeepAlives: true}}
	get := func(url, hostHeader, key string) (status int, body string) {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
		if err != nil {
			t.Fatal(err)
		}
		req.Host = hostHeader
		req.Header.Set("X-API-KEY", key)
		resp, err := web.Do(req)
		if err != nil {
			return 0, err.Error()
		}
		defer resp.Body.Close()
		text, _ := io.ReadAll(resp.Body)
		return resp.StatusCode, string(text)
	}
	// The controller is healthy once it reaches the cloud role.
	for name, path := range map[string]string{
		"PADDOCK_CONTROLLER_LISTEN": "/healthz", "CUBE_TEMPLATE_CENTER_LISTEN": "/health", "PADDOCK_PROXY_METRICS_LISTEN": "/metrics", "PADDOCK_E2B_LISTEN": "/health",
	} {
		c.eventually("an answer on "+name, time.Minute, func() bool {
			status, _ := get("https://"+listeners[name]+path, "", "")
			return status/100 == 2
		})
	}
	for name, address := range listeners {
		if status, body := get("http://"+address+"/metrics", "", ""); status != 0 && !strings.Contains(body, "HTTP request to an HTTPS server") || strings.Contains(body, "connection refused") {
			t.Errorf("plain text on %s: %d %.200s", name, status, body)
		}
	}
	if _, body := get(master+"/metrics", "", ""); !strings.Contains(body, `paddock_certificate_expiry_timestamp_seconds{certificate="control"}`) {
		t.Error("the master has no metric of its certificate's expiry")
	}

	c.Must("tpl", "create-from-image", "--image", busybox(t, service.Registry(t), "box:1"), "--alias", "box", "--writable-layer-size", "32Mi")
	trust.ServerName = "host.paddock.internal"
	_, metrics0 := get("https://"+listeners["PADDOCK_CUBELET_METRICS_LISTEN"]+"/metrics", "", "")
	_, metrics1 := get("https://"+host1Metrics+"/metrics", "", "")
	if !strings.Contains(metrics0+metrics1, "HostService/ReadArtifact") {
		t.Errorf("neither host read the artifact from the other: %.200s, %.200s", metrics0, metrics1)
	}
	trust.ServerName = ""
	id := strings.TrimSpace(c.Must("sandbox", "create", "box", "--node", "host1", "--port", "8080,8081"))
	if out, errs, code := c.run("in\n", "sandbox", "exec", "-i", id, "--", "cat"); out != "in\n" || code != 0 {
		t.Errorf("cat: %q, exit %d: %s", out, code, errs)
	}
	c.Must("sandbox", "exec", id, "--", "sh", "-c", "echo hello > /tmp/page; busybox httpd -h /tmp -p 8080; busybox httpd -h /tmp -p 127.0.0.1:8081")
	throughProxy := func(port string) (int, string) {
		return get("https://"+listeners["PADDOCK_PROXY_LISTEN"]+"/page", port+"-"+id+".localhost", "")
	}
	if status, body := throughProxy("8080"); body != "hello\n" {
		t.Errorf("through the proxy: %d %s", status, body)
	}
	// Only the host knows of a server on the sandbox's loopback, so this request takes the tunnel.
	if status, body := throughProxy("8081"); body != "hello\n" {
		t.Errorf("through the proxy and the host: %d %s", status, body)
	}
	var vars map[string]string
	if err := json.Unmarshal([]byte(c.Must("env", "-o", "json")), &vars); err != nil || vars["NODE_EXTRA_CA_CERTS"] != caFile {
		t.Errorf("paddock env names the CA %q: %v", vars["NODE_EXTRA_CA_CERTS"], err)
	}
	if status, body := get(vars["E2B_API_URL"]+"/sandboxes", "", vars["E2B_API_KEY"]); status != http.StatusOK {
		t.Errorf("the E2B API at %s: %d %s", vars["E2B_API_URL"], status, body)
	}
	c.Must("workspace", "list")
	if _, errs, _ := joiner.run("", "tpl", "list", "--address", master, "--api-key", vars["E2B_API_KEY"]); !strings.Contains(errs, "--ca-file") {
		t.Errorf("a client without the CA: %s", errs)
	}
	joiner.Must("tpl", "list", "--address", master, "--api-key", vars["E2B_API_KEY"], "--ca-file", caFile)
	if _, errs, _ := c.run("", "tpl", "list", "--address", "http://"+listeners["PADDOCK_MASTER_LISTEN"]); !strings.Contains(errs, "https://") {
		t.Errorf("a client in plain text: %s", errs)
	}

	keyFile := filepath.Join(c.Dir, "host1/secrets/tls/host.key")
	revokedKey, err := os.ReadFile(keyFile)
	if err != nil {
		t.Fatal(err)
	}
	c.Must("host", "revoke", "host1")
	if _, _, code := c.run("", "sandbox", "exec", id, "--", "echo"); code == 0 {
		t.Error("a command ran on a revoked host")
	}
	c.eventually("the proxy's refusal of a revoked host", time.Minute, func() bool {
		status, _ := throughProxy("8080")
		return status == http.StatusServiceUnavailable
	})
	c.Must("host", "readmit", "host1")
	c.hosts(2)
	if key, err := os.ReadFile(keyFile); err != nil || string(key) == string(revokedKey) {
		t.Errorf("the host joined again without a new key: %v", err)
	}
	c.eventually("a command on the readmitted host", time.Minute, func() bool {
		out, _, _ := c.run("", "sandbox", "exec", id, "--", "cat", "/tmp/page")
		return out == "hello\n"
	})
	c.eventually("the proxy's tunnel to the host's new key", time.Minute, func() bool {
		_, body := throughProxy("8081")
		return body == "hello\n" || strings.Contains(body, "listens on loopback only")
	})
	c.Must("sandbox", "delete", id)
	if logs := c.Logs(); strings.Contains(logs, "failed to download from a peer") || strings.Contains(logs, token.Token) {
		t.Errorf("a download between hosts failed, or the token is in a log:\n%s", logs)
	}
}

func TestUpUnderTLS(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.Setenv("PADDOCK_TLS=true", "PADDOCK_NODE_ID=first")
	c.start("up")
	c.Must("workspace", "list")

	// The first host never joined, and a token still cannot take its id.
	var token struct{ Token, Master string }
	if err := json.Unmarshal([]byte(c.Must("host", "token", "-o", "json")), &token); err != nil {
		t.Fatal(err)
	}
	if _, errs, _ := c.run("", "host", "join", token.Master, "--token", token.Token, "--data-dir", filepath.Join(c.Dir, "second")); !strings.Contains(errs, "host_id_taken") {
		t.Errorf("a join under the first host's id: %s", errs)
	}
}
