package e2e

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// runGoExample runs the main example of package client against the cluster, as
// a program of its own.
func (c *cluster) runGoExample(image string) {
	c.t.Helper()
	example, err := os.ReadFile("../../client/example_test.go")
	c.Check(err)
	program := filepath.Join(c.t.TempDir(), "main.go")
	source := strings.NewReplacer("package client_test", "package main", "func Example()", "func main()").Replace(string(example))
	c.Check(os.WriteFile(program, []byte(source), 0o600))

	data, err := os.ReadFile(filepath.Join(c.data[0], "cli.json"))
	c.Check(err)
	var settings map[string]string
	c.Check(json.Unmarshal(data, &settings))

	cmd := exec.CommandContext(c.t.Context(), "go", "run", "-trimpath", program)
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0", "PADDOCK_ADDRESS="+settings["address"], "PADDOCK_API_KEY="+settings["api_key"], "IMAGE="+image)
	const want = "changed\nexit code 0\noriginal\n"
	if out, err := cmd.CombinedOutput(); err != nil || string(out) != want {
		c.t.Errorf("the Go example printed %q (%v), want %q", out, err, want)
	}
}
