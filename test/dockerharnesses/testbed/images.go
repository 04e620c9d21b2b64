// Package testbed makes images and a data set in the format of SWE-bench, for tests and benchmarks. The project is a
// release of More Itertools, and the failing tests and the right patch come from its next release: see scripts/testbed.sh.
package testbed

import (
	"compress/gzip"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/paddock-dev/paddock/test/ociimage"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/testkit"
)

const searchPath = "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

// Program returns the path of a program in the virtual environment of a file in test/dockerharnesses/pins.
func Program(tb testing.TB, venv, name string) string {
	tb.Helper()
	path := service.Tool("harnesses", venv, "bin", name)
	if _, err := os.Stat(path); err != nil {
		tb.Fatalf("%s is missing: run scripts/setup.sh docker-harnesses: %v", venv, err)
	}
	return path
}

// Offline returns the variables that keep the harnesses from contacting their own services.
func Offline() []string {
	return []string{"HF_HUB_OFFLINE=1", "LITELLM_LOCAL_MODEL_COST_MAP=True", "ANONYMIZED_TELEMETRY=false"}
}

// PushImage pushes the project's image, which has the repository in /testbed, and returns its reference.
func PushImage(tb testing.TB, registry string) (reference string) {
	tb.Helper()
	reference = registry + "/swebench/sweb.eval.x86_64.more-itertools_1776_more-itertools:latest"
	config := v1.Config{Env: []string{searchPath}, WorkingDir: "/testbed", Cmd: []string{"/bin/bash"}}
	testkit.Must(tb, ociimage.Push(tb.Context(), reference, ociimage.File(file(tb, "root.tar")), gzip.NoCompression, config))
	return reference
}

// PushServer pushes the project's image with the packages of a virtual environment, and returns its reference. The
// environment's programs are in /usr/local/bin.
func PushServer(tb testing.TB, registry, venv string, config v1.Config, programs ...string) (reference string) {
	tb.Helper()
	dir := tb.TempDir()
	const script = `mkdir -p usr/local/bin
		for program; do
			sed '1s|.*|#!/usr/bin/python3|' "$VENV/bin/$program" >"usr/local/bin/$program"
			chmod +x "usr/local/bin/$program"
		done
		tar -cf layer.tar --transform 's|^site-packages|usr/local/lib/python3.13/dist-packages|' usr -C "$VENV/lib/python3.13" site-packages`
	cmd := exec.CommandContext(tb.Context(), "sh", append([]string{"-ec", script, "sh"}, programs...)...)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), "VENV="+filepath.Dir(filepath.Dir(Program(tb, venv, "python"))))
	if out, err := cmd.CombinedOutput(); err != nil {
		tb.Fatalf("packing %s: %v: %s", venv, err, out)
	}
	layer := filepath.Join(dir, "layer.tar")
	reference = registry + "/servers/more-itertools-with-" + venv + ":latest"
	config.Env = append(config.Env, searchPath)
	testkit.Must(tb, ociimage.PushLayers(tb.Context(), reference, gzip.NoCompression, config, ociimage.File(file(tb, "root.tar")), ociimage.File(layer)), os.Remove(layer))
	return reference
}

// file returns the path of a file that scripts/testbed.sh has made.
func file(tb testing.TB, name string) string {
	tb.Helper()
	return filepath.Join(service.Downloaded(tb, "testbed.sh"), name)
}

// Read returns the content of a file that scripts/testbed.sh has made, such as right.diff.
func Read(tb testing.TB, name string) string {
	tb.Helper()
	text, err := os.ReadFile(file(tb, name))
	testkit.Must(tb, err)
	return string(text)
}
