package dockerharnesses_test

import (
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/paddock-dev/paddock/test/dockerharnesses/testbed"
)

// pythonSource stands in for what the first stage of SWE-ReX's Dockerfile downloads and compiles. Its Makefile
// installs a virtual environment of the image's Python.
var pythonSource = map[string]string{
	"usr/local/bin/apt-get":           "#!/bin/sh",
	"usr/local/bin/wget":              "#!/bin/sh\ntar -czf Python-3.11.8.tgz -C /usr/src Python-3.11.8",
	"usr/src/Python-3.11.8/configure": "#!/bin/sh",
	"usr/src/Python-3.11.8/Makefile":  "all:\ninstall:\n\tpython3 -m venv /root/python3.11",
}

// TestSWEAgentDeployment starts SWE-ReX with the settings of SWE-agent, which makes all its calls to Docker through
// SWE-ReX. With those settings, SWE-ReX sends a Dockerfile with two stages to `docker build -q -`, and runs the printed ID.
// SWE-agent itself is not run, because PyPI has no usable release of it.
func TestSWEAgentDeployment(t *testing.T) {
	registry, dir := newRegistry(t), t.TempDir()
	writeFiles(t, dir, pythonSource)
	if out, err := exec.CommandContext(t.Context(), "tar", "-cf", filepath.Join(dir, "source.tar"), "-C", dir, "usr").CombinedOutput(); err != nil {
		t.Fatalf("packing the source: %v: %s", err, out)
	}
	withDefaults{
		images: []testbed.StandIn{
			testbed.PythonWithWheels(t, "python:3.11"),
			testbed.Python(t, "python:3.11.9-slim-bookworm").WithLayer(filepath.Join(dir, "source.tar")),
		},
		prepare: script("swe-rex", "with_swe_agent_deployment.py"),
		results: saved(`{"server": [0, "/root/python3.11/bin/swerex-remote"], "wrong": [1, "41"], "right": [0, "42"]}`),
	}.compare(t, registry)
}
