package compat

import (
	"os/exec"
	"path/filepath"
	"testing"
)

// python returns the public classes of sdk/python, with their methods, parameters and fields.
func python(t *testing.T) surface {
	out, err := exec.CommandContext(t.Context(), "/usr/bin/python3", filepath.Join(repository, "sdk/python/tools/surface.py")).CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return parse(string(out))
}
