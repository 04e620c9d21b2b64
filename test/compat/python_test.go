package compat

import (
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/tier"
)

// python returns the public classes of sdk/python, with their methods, parameters and fields.
func python(t *testing.T) surface {
	tier.Integration(t)
	out, err := exec.CommandContext(t.Context(), service.Python(t), filepath.Join(repository, "sdk/python/tools/surface.py")).CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return parse(string(out))
}
