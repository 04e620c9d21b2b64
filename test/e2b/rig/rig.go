// Package rig runs Paddock for E2B's real clients, in tests and benchmarks.
//
// The clients call E2B's own servers by default, so the process must be in a network namespace
// with no way out.
package rig

import (
	"compress/gzip"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"

	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/ociimage"
	"github.com/paddock-dev/paddock/test/service"
)

// AddBase builds the template "base", which has the user "user" and sudo. The flags go to
// `paddock tpl create-from-image`.
func AddBase(tb testing.TB, c *cluster.Cluster, flags ...string) {
	tb.Helper()
	script := exec.CommandContext(tb.Context(), service.Tool("..", "scripts", "e2b-image.sh"))
	script.Stderr = os.Stderr
	tar, err := script.Output()
	if err != nil {
		tb.Fatalf("the E2B image is missing: run make setup: %v", err)
	}
	reference := c.Registry + "/e2b:latest"
	config := v1.Config{
		Cmd: []string{"/bin/sh", "-c", `echo "started by $(id -un) in $PWD"`}, WorkingDir: "/",
		Env: []string{"PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"},
	}
	if err := ociimage.Push(tb.Context(), reference, ociimage.File(strings.TrimSpace(string(tar))), gzip.NoCompression, config); err != nil {
		tb.Fatal(err)
	}
	c.AddTemplate("base", reference, flags...)
}

// ImageWithoutUser returns a variant of the image of [AddBase] that lacks the user "user" and apt.
func ImageWithoutUser(tb testing.TB, c *cluster.Cluster) string {
	tb.Helper()
	changes := service.Image(tb, c.Registry, "changes",
		service.File{Name: "etc/passwd", Body: "root:x:0:0::/root:/bin/bash\n"}, service.File{Name: "etc/group", Body: "root:x:0:\n"},
		service.File{Name: "etc/shadow", Body: "root:*:::::::\n", Mode: 0o600}, service.File{Name: "etc/sudoers.d/.wh.user"},
		service.File{Name: "home/.wh.user"}, service.File{Name: "usr/bin/.wh.apt-get"},
		// Most of the files, which every build would load into a sandbox.
		service.File{Name: "usr/.wh.share"}, service.File{Name: "var/.wh.lib"}, service.File{Name: "var/.wh.cache"},
		service.File{Name: "usr/lib/x86_64-linux-gnu/.wh.perl-base"}, service.File{Name: "usr/lib/x86_64-linux-gnu/.wh.gconv"})
	reference := c.Registry + "/e2b:without-user"
	if err := stack(reference, c.Registry+"/e2b:latest", changes); err != nil {
		tb.Fatal(err)
	}
	return reference
}

// stack pushes the image base with the layers of the image top.
func stack(reference, base, top string) error {
	images := map[string]v1.Image{}
	for _, source := range []string{base, top} {
		ref, err := name.ParseReference(source, name.Insecure)
		if err == nil {
			images[source], err = remote.Image(ref)
		}
		if err != nil {
			return err
		}
	}
	layers, err := images[top].Layers()
	if err != nil {
		return err
	}
	image, err := mutate.AppendLayers(images[base], layers...)
	if err != nil {
		return err
	}
	ref, err := name.ParseReference(reference, name.Insecure)
	if err != nil {
		return err
	}
	return remote.Write(ref, image)
}

// Env returns the variables that `paddock env` prints with the given flags.
func Env(tb testing.TB, c *cluster.Cluster, flags ...string) map[string]string {
	tb.Helper()
	var vars map[string]string
	c.Eventually("paddock env", func() bool { // the server saves its addresses shortly after it listens
		out, err := c.Command(append([]string{"env", "-o", "json"}, flags...)...).Output()
		return err == nil && json.Unmarshal(out, &vars) == nil
	})
	return vars
}

// Node returns a command that runs Node with only the given variables. E2B_MODULES names the
// directory of the pinned clients.
func Node(tb testing.TB, vars map[string]string, args ...string) *exec.Cmd {
	tb.Helper()
	node := service.Tool("node", "bin", "node")
	if _, err := os.Stat(node); err != nil {
		tb.Fatalf("Node is missing: run make setup: %v", err)
	}
	cmd := exec.CommandContext(tb.Context(), node, args...)
	cmd.Env = []string{"PATH=" + filepath.Dir(node), "HOME=" + tb.TempDir(), "NO_UPDATE_NOTIFIER=1", "E2B_MODULES=" + service.Tool("e2b", "node_modules")}
	for name, value := range vars {
		cmd.Env = append(cmd.Env, name+"="+value)
	}
	return cmd
}

// Python returns a command that runs the project's Python with the pinned SDKs and only the given
// variables.
func Python(tb testing.TB, vars map[string]string, args ...string) *exec.Cmd {
	tb.Helper()
	return python(tb, service.Tool("e2b-python"), vars, args)
}

// CubePython is like [Python], with CubeSandbox's SDK.
func CubePython(tb testing.TB, vars map[string]string, args ...string) *exec.Cmd {
	tb.Helper()
	return python(tb, service.Tool("cubesandbox"), vars, args)
}

func python(tb testing.TB, packages string, vars map[string]string, args []string) *exec.Cmd {
	tb.Helper()
	if _, err := os.Stat(packages); err != nil {
		tb.Fatalf("the Python SDK is missing: run make setup: %v", err)
	}
	cmd := exec.CommandContext(tb.Context(), service.Python(tb), args...)
	cmd.Env = []string{"HOME=" + tb.TempDir(), "PYTHONPATH=" + packages, "PYTHONDONTWRITEBYTECODE=1"}
	for name, value := range vars {
		cmd.Env = append(cmd.Env, name+"="+value)
	}
	return cmd
}
