package tutorial_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/tier"
)

// TestGeneratedPythonClient generates a client from each OpenAPI document, and runs examples/openapi.
func TestGeneratedPythonClient(t *testing.T) {
	tier.Slice(t)
	c := cluster.New(t, cluster.Options{})
	dir := t.TempDir()
	run := func(key, program string, args ...string) cluster.Result {
		cmd := exec.CommandContext(t.Context(), program, args...)
		cmd.Dir, cmd.Env = dir, []string{
			"PATH=" + filepath.Dir(service.Python(t)) + ":/usr/bin:/bin", "PYTHONPATH=" + service.Tool("openapi-python"),
			"E2B_API_KEY=" + key, "PADDOCK_ADDRESS=http://" + c.Getenv("PADDOCK_MASTER_LISTEN"),
		}
		return c.Exec(cmd)
	}

	generate, err := filepath.Abs(repository + "/examples/openapi/generate.sh")
	c.Check(err)
	for _, name := range []string{"master", "workspace", "templatecenter"} {
		got := run("", generate, name)
		modules, err := filepath.Glob(filepath.Join(dir, "paddock_"+name, "api", "*", "[a-z]*.py"))
		c.Check(err)
		if want := strings.Count(read(t, "api/"+name+".openapi.yaml"), "\n      operationId: "); got.Code != 0 || len(modules) != want {
			t.Fatalf("%s: status %d, and %d of %d operations:\n%s%s", name, got.Code, len(modules), want, got.Stdout, got.Stderr)
		}
	}

	// A copy does not import packages that were generated in the checkout.
	c.Check(os.WriteFile(filepath.Join(dir, "main.py"), []byte(read(t, "examples/openapi/main.py")), 0o600))
	example := func(key string) cluster.Result {
		return run(key, service.Python(t), "main.py", c.Git.URL(cluster.Repo), "write footer.html Example Inc.")
	}
	got := example(c.APIKey)
	if got.Code != 0 || !strings.HasPrefix(got.Stdout, "Sandbox 1: 21\nSandbox 2: 42\nAfter the rollback: The answer is 42\n") ||
		!strings.HasSuffix(got.Stdout, "\nfooter.html: +1 -0\n") {
		t.Errorf("status %d:\n%s%s", got.Code, got.Stdout, got.Stderr)
	}
	if got := example("wrong"); got.Code != 1 || !strings.HasPrefix(got.Stderr, "unauthenticated: ") {
		t.Errorf("with a wrong key: status %d:\n%s", got.Code, got.Stderr)
	}
}
