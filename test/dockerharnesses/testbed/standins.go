package testbed

import (
	"compress/gzip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"github.com/paddock-dev/paddock/test/ociimage"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/testkit"
)

// StandIn is an image that takes the place of one on Docker Hub.
type StandIn struct {
	Name   string // as a harness writes it, such as python:3-slim
	layers []string
	config v1.Config
}

// Python returns a stand-in for one of Python's images. It is a Debian 12 with Python 3.11: see scripts/python-image.sh.
func Python(tb testing.TB, name string) StandIn {
	tb.Helper()
	root := filepath.Join(service.Downloaded(tb, "python-image.sh"), "root.tar")
	return StandIn{name, []string{root}, v1.Config{Env: []string{searchPath, "LANG=C.UTF-8"}, Cmd: []string{"python3"}}}
}

// PythonWithWheels is like [Python], but pip can install the packages of pins/image-wheels.txt without a network.
func PythonWithWheels(tb testing.TB, name string) StandIn {
	tb.Helper()
	return Python(tb, name).WithLayer(filepath.Join(service.Downloaded(tb, "python-image.sh"), "wheels.tar"))
}

// Project returns the image of [PushImage] as a stand-in.
func Project(tb testing.TB, name string) StandIn {
	tb.Helper()
	return StandIn{name, []string{file(tb, "root.tar")}, v1.Config{Env: []string{searchPath}, WorkingDir: "/testbed", Cmd: []string{"/bin/bash"}}}
}

// WithLayer returns the image with the files of a tar archive on top.
func (s StandIn) WithLayer(archive string) StandIn {
	s.layers = append(slices.Clip(s.layers), archive)
	return s
}

// Push puts the image where a mirror of Docker Hub would have it, and returns its reference in that registry.
func (s StandIn) Push(tb testing.TB, registry string) (reference string) {
	tb.Helper()
	reference = registry + "/" + s.Name
	if !strings.Contains(s.Name, "/") {
		reference = registry + "/library/" + s.Name
	}
	var layers []tarball.Opener
	for _, path := range s.layers {
		layers = append(layers, ociimage.File(path))
	}
	testkit.Must(tb, ociimage.PushLayers(tb.Context(), reference, gzip.NoCompression, s.config, layers...))
	return reference
}

// Clone copies the repository of the project's image to dir, and returns its commit.
func Clone(tb testing.TB, dir string) (commit string) {
	tb.Helper()
	testkit.Must(tb, os.MkdirAll(dir, 0o755))
	unpack := exec.CommandContext(tb.Context(), "tar", "-xf", file(tb, "root.tar"), "-C", dir, "--strip-components=2", "./testbed")
	if out, err := unpack.CombinedOutput(); err != nil {
		tb.Fatalf("unpacking the repository: %v: %s", err, out)
	}
	return strings.TrimSpace(service.Git(tb, dir, "rev-parse", "HEAD"))
}
