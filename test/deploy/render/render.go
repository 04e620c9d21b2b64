// Package render runs OpenTofu on deploy/terraform, so that the deploy tests use what
// the module renders. Its own tests check the module and the chart without a cluster.
package render

import (
	"bytes"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/paddock-dev/paddock/internal/platform/id"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/testkit"
	"github.com/paddock-dev/paddock/test/tier"
)

// Outputs are the outputs of the Terraform module.
type Outputs struct {
	ControlCloudInit string
	ComputeCloudInit map[string]string // by pool; the default pool is "default"
	HelmValues       string
}

// Secrets returns a random value for the module's variable "secrets".
func Secrets() map[string]string {
	return map[string]string{
		"api_key": id.Secret("e2b_", 20), "host_token": id.Secret("", 16), "callback_token": id.Secret("", 16),
		"encryption_key": id.Secret("", 16), "join_token": id.Secret("", 16),
	}
}

// Terraform applies a copy of the module with the given variables.
func Terraform(tb testing.TB, variables map[string]any) Outputs {
	tb.Helper()
	dir := moduleCopy(tb)
	text, err := json.Marshal(variables)
	must(tb, err)
	must(tb, os.WriteFile(filepath.Join(dir, "terraform.tfvars.json"), text, 0o600))
	tofu(tb, dir, "apply", "-auto-approve", "-input=false")
	var out struct {
		Control struct{ Value string }            `json:"control_cloud_init"`
		Compute struct{ Value map[string]string } `json:"compute_cloud_init"`
		Helm    struct{ Value string }            `json:"helm_values"`
	}
	must(tb, json.Unmarshal(tofu(tb, dir, "output", "-json"), &out))
	return Outputs{ControlCloudInit: out.Control.Value, ComputeCloudInit: out.Compute.Value, HelmValues: out.Helm.Value}
}

// Source returns a path in the repository.
func Source(elem ...string) string {
	return filepath.Join(filepath.Dir(service.Tool()), filepath.Join(elem...))
}

func moduleCopy(tb testing.TB) string {
	tb.Helper()
	tier.Integration(tb)
	dir := tb.TempDir()
	must(tb, os.CopyFS(dir, os.DirFS(Source("deploy", "terraform"))))
	return dir
}

func tofu(tb testing.TB, dir string, args ...string) []byte {
	tb.Helper()
	program, err := service.Program("tofu")
	must(tb, err)
	var stderr bytes.Buffer
	c := exec.CommandContext(tb.Context(), program, args...)
	c.Dir, c.Env, c.Stderr = dir, []string{"HOME=" + dir, "TF_CLI_CONFIG_FILE=" + os.DevNull, "TF_CLI_ARGS=-no-color"}, &stderr
	out, err := c.Output()
	if err != nil {
		tb.Fatalf("%s: %v\n%s%s", c, err, out, &stderr)
	}
	return out
}

var must = testkit.Must
