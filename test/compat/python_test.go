package compat

import (
	"os/exec"
	"path/filepath"
	"testing"
)

// python returns the public classes of sdk/python, with their methods, parameters and fields.
func python(t *testing.T) surface {
	program, err := exec.LookPath("/usr/bin/python3")
	if err != nil {
		t.Skip("Python is not installed")
	}
	out, err := exec.CommandContext(t.Context(), program, filepath.Join(repository, "sdk/python/tools/surface.py")).CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return parse(string(out))
}
