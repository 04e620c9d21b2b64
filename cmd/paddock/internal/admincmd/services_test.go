package admincmd

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/cmd/paddock/internal/clitest"
	"github.com/paddock-dev/paddock/internal/platform/outbound"
	"github.com/paddock-dev/paddock/test/service"
)

// doctorServices runs `doctor --services` with more variables, and returns each check's status, detail and remedy.
func doctorServices(t *testing.T, env ...string) (found map[string]string, exit int) {
	t.Helper()
	t.Cleanup(func() { clitest.Must(t, outbound.Use(outbound.Exit{})) })
	for _, entry := range append([]string{"PADDOCK_DATA_DIR=" + t.TempDir(), "DOCKER_CONFIG=" + t.TempDir(), "DEBIAN_MIRROR="}, env...) {
		name, value, _ := strings.Cut(entry, "=")
		t.Setenv(name, value)
	}
	got := clitest.Program(DoctorCommand).Run(t, "doctor", "--services", "-o", "json")
	var list []finding
	if err := json.Unmarshal([]byte(got.Stdout), &list); err != nil {
		t.Fatalf("%v: %+v", err, got)
	}
	if strings.Contains(got.Stdout+got.Stderr, "hunter2") {
		t.Errorf("a password is in %+v", got)
	}
	found = map[string]string{}
	for _, f := range list {
		found[f.Check] = f.status() + ": " + f.Detail + ": " + f.Remedy
	}
	return found, got.Exit
}

func wantFindings(t *testing.T, found map[string]string, want map[string][2]string) {
	t.Helper()
	for check, w := range want {
		if !strings.HasPrefix(found[check], w[0]) || !strings.Contains(found[check], w[1]) {
			t.Errorf("%s: %q, want %q", check, found[check], w)
		}
	}
}

func respond(t *testing.T, status int, body string) string {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(status)
		_, _ = io.WriteString(w, body)
	}))
	t.Cleanup(s.Close)
	return s.URL
}

func TestDoctorPassesWorkingServices(t *testing.T) {
	const keys = `{"keys":[{"kty":"OKP","crv":"Ed25519","x":"11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"}]}`
	registry, git := service.Registry(t), service.NewGitServer(t)
	secure := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, keys) }))
	defer secure.Close()
	found, exit := doctorServices(t, append(service.S3(t).Env(),
		"PADDOCK_DATABASE_DSN="+service.MariaDB(t), "PADDOCK_REDIS_ADDR="+service.Redis(t), "PADDOCK_OTLP_ENDPOINT="+respond(t, 200, ""),
		"PADDOCK_JWT_USER_JWKS_URL="+respond(t, 200, keys), "PADDOCK_JWT_GATEWAY_JWKS_URL="+secure.URL,
		"PADDOCK_REGISTRY_MIRRORS=docker.io="+registry+"/hub", "PADDOCK_OUTBOUND_CA_FILE="+git.CAFile)...)
	wantFindings(t, found, map[string][2]string{
		"database": {"ok"}, "redis": {"ok"}, "object store": {"ok"}, "traces": {"ok"}, "workspace_api.jwt.user_jwks_url": {"ok"}, "registry " + registry: {"ok"},
		"registry docker.io": {"note", "outbound.proxy"}, "starters": {"note", "outbound.proxy"}, "webhooks": {"note", "not checked"}, "models and git": {"note", "not checked"},
	})
	if exit != 0 {
		t.Errorf("exit %d: %q", exit, found)
	}
}

func TestDoctorNamesTheSettingOfEachService(t *testing.T) {
	registry, git := service.SecureRegistry(t, service.NewCertificate(t)), service.NewGitServer(t)
	bucket := service.S3(t)
	bucket.Bucket = "another"
	found, exit := doctorServices(t, append(bucket.Env(),
		"PADDOCK_DATABASE_DSN="+service.MariaDB(t), "PADDOCK_DATABASE_PASSWORD=hunter2", "PADDOCK_REDIS_URL=redis://:hunter2@127.0.0.1:1",
		"PADDOCK_OTLP_ENDPOINT="+respond(t, 404, ""), "PADDOCK_JWT_USER_JWKS_URL="+respond(t, 200, `{"keys":[]}`), "PADDOCK_JWT_GATEWAY_JWKS_URL=https://"+git.Host,
		"PADDOCK_REGISTRY_MIRRORS=docker.io="+registry, "PADDOCK_TENANT_REGISTRIES=registry.example.test,other.example.test:*", "DEBIAN_MIRROR=http://127.0.0.1:1",
		"PADDOCK_SSO_ISSUER=https://login.example.test", "PADDOCK_SSO_CLIENT_ID=paddock", "PADDOCK_SSO_GROUPS=dev=operator",
		"PADDOCK_OUTBOUND_PROXY="+strings.Replace(respond(t, 407, ""), "//", "//user:hunter2@", 1))...)
	wantFindings(t, found, map[string][2]string{
		"database": {"FAILED", "database.password"}, "redis": {"FAILED", "redis.url"}, "object store": {"FAILED", "artifact_store.s3.bucket"},
		"traces": {"FAILED", "telemetry.otlp_endpoint"}, "workspace_api.jwt.user_jwks_url": {"FAILED", "no public key"},
		"workspace_api.jwt.gateway_jwks_url": {"FAILED", "outbound.ca_file"}, "registry " + registry: {"FAILED", "templatecenter.registry_certs_dir"},
		"registry registry.example.test": {"FAILED", "password in outbound.proxy"}, "sign-on": {"FAILED", "password in outbound.proxy"}, "starters": {"FAILED", "address"},
	})
	if exit == 0 {
		t.Error("it succeeded")
	}
}

func TestDoctorChecksTheDenyRulesOfEachProxyThatResolvesUsersNames(t *testing.T) {
	proxy := func(plain, tunnel int) string {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodConnect {
				w.WriteHeader(tunnel)
			} else {
				w.WriteHeader(plain)
			}
		}))
		t.Cleanup(s.Close)
		return s.URL
	}
	strict, lax, laxTunnels := proxy(403, 403), proxy(503, 503), proxy(403, 503)
	passed, failed := [2]string{"ok"}, [2]string{"FAILED", "have it refuse private"}
	for name, c := range map[string]struct {
		env  []string
		want map[string][2]string
	}{
		"with rules":    {[]string{"PADDOCK_OUTBOUND_PROXY=" + strict}, map[string][2]string{"proxy's deny rules": passed}},
		"without rules": {[]string{"PADDOCK_OUTBOUND_PROXY=" + lax}, map[string][2]string{"proxy's deny rules": failed}},
		"open tunnels":  {[]string{"PADDOCK_OUTBOUND_PROXY=" + laxTunnels}, map[string][2]string{"proxy's deny rules": failed}},
		"another proxy for sandboxes": {
			[]string{"PADDOCK_OUTBOUND_PROXY=" + lax, "PADDOCK_EGRESS_UPSTREAM_PROXY=" + strict, "PADDOCK_OUTBOUND_PROXY_RESOLVES_NAMES=true"},
			map[string][2]string{"proxy's deny rules": failed, "sandboxes' proxy": passed},
		},
		"variables": {[]string{"HTTP_PROXY=" + strict, "HTTPS_PROXY=" + lax}, map[string][2]string{"HTTP_PROXY's deny rules": passed, "HTTPS_PROXY's deny rules": failed}},
	} {
		t.Run(name, func(t *testing.T) {
			found, _ := doctorServices(t, c.env...)
			wantFindings(t, found, c.want)
		})
	}
}
