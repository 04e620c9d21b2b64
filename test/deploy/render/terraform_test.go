package render

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/goccy/go-yaml"

	"github.com/paddock-dev/paddock/internal/platform/config"
)

func TestModule(t *testing.T) {
	t.Parallel()
	dir := moduleCopy(t)
	tofu(t, dir, "fmt", "-check", "-recursive")
	if out := string(tofu(t, dir, "test")); !strings.Contains(out, "Success!") || strings.Contains(out, " 0 passed") {
		t.Errorf("tofu test:\n%s", out)
	}
}

// machineConfig loads the configuration file that a cloud-init document writes.
func machineConfig(t *testing.T, cloudInit string, environ ...string) config.Config {
	t.Helper()
	var document struct {
		Files []struct{ Path, Content string } `yaml:"write_files"`
	}
	must(t, yaml.Unmarshal([]byte(cloudInit), &document))
	dir := t.TempDir()
	for _, f := range document.Files {
		must(t, os.WriteFile(filepath.Join(dir, filepath.Base(f.Path)), []byte(f.Content), 0o600))
	}
	c, _, err := config.Load(config.LoadOptions{File: filepath.Join(dir, "paddock.yaml"), Environ: environ})
	must(t, err)
	return c
}

func TestPaddockAcceptsWhatTheModuleRenders(t *testing.T) {
	t.Parallel()
	const password = `a"b'c \n $(reboot) ${d} {{ .e }} #: é @/ and enough further words for the encoder to fold the line  twice over`
	secrets := Secrets()
	out := Terraform(t, map[string]any{
		"secrets": secrets, "control_address": "192.0.2.10", "domain": "sandbox.example.com", "sandbox_subnet": "172.30.0.0/20",
		"cluster_ca":    map[string]string{"certificate": "-----BEGIN CERTIFICATE-----", "key": "-----BEGIN PRIVATE KEY-----"},
		"mysql":         map[string]any{"host": "db.example.com", "password": password, "tls": true},
		"redis":         map[string]any{"url": "redis://redis.example.com:6379/1", "password": password},
		"s3":            map[string]any{"endpoint": "https://s3.example.com", "bucket": "paddock", "access_key": "007", "secret_key": password},
		"settings":      map[string]any{"cubelet": map[string]any{"max_sandboxes": 7}},
		"compute_pools": map[string]any{"a": map[string]any{"zone": "no", "labels": map[string]string{"disk": "ssd"}}},
		"kubernetes":    map[string]any{"replicas": map[string]int{"master": 2, "templatecenter": 2}, "load_balancer": map[string]string{"cloud": "aws"}},
	})
	r := template(t, out.HelmValues)
	equal(t, "the masters", r.workload(t, "master").Spec.Replicas, 2)

	// `paddock install --host-ip` turns TLS on.
	for where, c := range map[string]config.Config{"machine": machineConfig(t, out.ControlCloudInit, "PADDOCK_TLS=true"), "pod": r.config(t, "templatecenter")} {
		equal(t, where+": callback token", c.Auth.CallbackToken.Reveal(), secrets["callback_token"])
		equal(t, where+": DSN", c.Database.DSN.Reveal(), "mysql://paddock@tcp(db.example.com:3306)/paddock?tls=true")
		equal(t, where+": MySQL password", c.Database.Password.Reveal(), password)
		equal(t, where+": Redis password", c.Redis.Password.Reveal(), password)
		equal(t, where+": S3 keys", c.ArtifactStore.S3.AccessKey.Reveal()+c.ArtifactStore.S3.SecretKey.Reveal(), "007"+password)
		equal(t, where+": domain", c.Proxy.Domain, "sandbox.example.com")
	}
	machine := machineConfig(t, out.ComputeCloudInit["a"])
	equal(t, "the zone and labels", machine.Cubelet.Zone+" "+machine.Cubelet.HostLabels()["disk"], "no ssd")
	for where, c := range map[string]config.Config{"machine": machine, "pod": r.config(t, "cubelet")} {
		equal(t, where+": subnet", c.Cubelet.Subnet, "172.30.0.0/20")
		equal(t, where+": sandbox limit", c.Cubelet.MaxSandboxes, 7)
	}
}
