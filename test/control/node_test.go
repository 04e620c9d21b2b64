package control_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/paddock-dev/paddock/internal/platform/certs"
)

// TestStockNodeClient proves the wire with a client that shares nothing with
// the server but the .proto files.
func TestStockNodeClient(t *testing.T) {
	modules, err := filepath.Abs("../../.tools/control/node_modules")
	check(t, err)
	if _, err := os.Stat(modules); err != nil {
		t.Fatalf("%v: run `make setup`", err)
	}
	c := newCloud(t)
	check(t, c.certs().Ensure(certs.Options{Holder: "stranger", Identity: "spiffe://paddock.invalid/stranger"}))
	node := exec.CommandContext(c.ctx, "node", "--test-reporter=spec", "drive.mjs")
	node.Env = []string{
		"MODULES=" + modules, "CERTS=" + string(c.certs()), "CONTROL=" + c.grpc, "API=" + c.http + tenant, "API_KEY=" + c.apiKey(),
		"CLOUD_PID=" + strconv.Itoa(c.process.PID),
	}
	out, err := node.CombinedOutput()
	t.Logf("%s", out)
	check(t, err)
	c.ended("exit status 0") // by the script's last step
}
