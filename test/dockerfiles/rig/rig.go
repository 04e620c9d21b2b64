// Package rig builds the same contexts with Paddock and with buildah, in tests and benchmarks.
// The process must be in a network namespace of its own.
package rig

import (
	"embed"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/service"
)

//go:embed all:testdata
var contexts embed.FS

// Rig is a cluster, the mirrors, and a store for buildah.
type Rig struct {
	*cluster.Cluster
	Mirror string // the directory that the mirrors serve

	tb    cluster.TB
	store string
}

func check(tb cluster.TB, err error) {
	tb.Helper()
	if err != nil {
		tb.Fatal(err)
	}
}

// New starts a cluster whose registry has the image busybox.
func New(tb cluster.TB, o cluster.Options) *Rig {
	mirror := serveMirrors(tb)
	r := &Rig{Cluster: cluster.Start(tb, o), Mirror: mirror, tb: tb, store: tb.TempDir()}
	ref, err := name.ParseReference(service.BusyboxImage(tb, r.Registry, "sleep", "cat", "id"), name.Insecure)
	check(tb, err)
	image, err := remote.Image(ref)
	check(tb, err)
	r.push("busybox", image)
	return r
}

// For returns the same rig, but it reports failures to tb.
func (r *Rig) For(tb cluster.TB) *Rig { return &Rig{r.Cluster.For(tb), r.Mirror, tb, r.store} }

// PushBase adds the image "debian", which has apt, or "tools", which has npm and a C compiler.
func (r *Rig) PushBase(repository string) {
	script := map[string]string{"debian": "e2b-image.sh", "tools": "tools-image.sh"}[repository]
	tar := run(r.tb, exec.CommandContext(r.tb.Context(), service.Tool("..", "scripts", script)))
	layer, err := tarball.LayerFromFile(strings.TrimSpace(tar), tarball.WithCompressionLevel(0))
	check(r.tb, err)
	image, err := mutate.ConfigFile(empty.Image, &v1.ConfigFile{OS: "linux", Architecture: runtime.GOARCH, RootFS: v1.RootFS{Type: "layers"}})
	check(r.tb, err)
	image, err = mutate.AppendLayers(image, layer)
	check(r.tb, err)
	r.push(repository, image)
}

func (r *Rig) push(repository string, image v1.Image) {
	image, err := mutate.Config(image, v1.Config{Cmd: []string{"/bin/sh"}, Env: []string{"PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"}})
	check(r.tb, err)
	ref, err := name.ParseReference(r.Registry+"/"+repository, name.Insecure)
	check(r.tb, err)
	check(r.tb, remote.Write(ref, image))
}

// Context returns a new copy of the context "apt", "npm", "compiled" or "mounts".
func (r *Rig) Context(shape string) string {
	files, err := fs.Sub(contexts, "testdata/"+shape)
	check(r.tb, err)
	dir := r.tb.TempDir()
	check(r.tb, os.CopyFS(dir, files))
	return dir
}

func (r *Rig) buildArgs() []string {
	return []string{"--build-arg", "REGISTRY=" + r.Registry, "--build-arg", "MIRROR=http://" + service.OutsideAddress}
}

// BuildCommand returns the `paddock tpl build` of a context.
func (r *Rig) BuildCommand(alias, dir string, flags ...string) *exec.Cmd {
	args := append([]string{"tpl", "build", "--alias", alias, dir}, r.buildArgs()...)
	return r.Command(append(args, flags...)...)
}

// Build makes a template of a context, and returns the build's log.
func (r *Rig) Build(alias, dir string, flags ...string) string {
	r.tb.Helper()
	result := r.Exec(r.BuildCommand(alias, dir, flags...))
	if result.Code != 0 {
		r.tb.Fatalf("paddock tpl build: status %d:\n%s", result.Code, result.Stderr)
	}
	return result.Stderr
}

// Buildah builds a context and pushes the image to a destination such as docker://REFERENCE. It
// mounts only in a mount namespace of its own.
func (r *Rig) Buildah(dir, destination string, pushFlags ...string) {
	r.tb.Helper()
	program, err := service.Program("buildah")
	check(r.tb, err)
	policy := filepath.Join(r.store, "policy.json")
	check(r.tb, os.WriteFile(policy, []byte(`{"default": [{"type": "insecureAcceptAnything"}]}`), 0o600))
	buildah := func(verb string, args ...string) {
		r.tb.Helper()
		cmd := exec.CommandContext(r.tb.Context(), "unshare", append([]string{
			"--mount", program, "--root", r.store + "/root", "--runroot", r.store + "/run", "--storage-driver", "overlay", "--cgroup-manager", "cgroupfs",
			verb, "--signature-policy", policy, "--tls-verify=false",
		}, args...)...)
		cmd.Env = append(os.Environ(), "HOME="+r.store, "TMPDIR="+r.store)
		run(r.tb, cmd)
	}
	buildah("build", append(r.buildArgs(), "--runtime", "runc", "--network", "host", "--format", "docker", "--tag", "built", dir)...)
	buildah("push", append(pushFlags, "built", destination)...)
}

func run(tb cluster.TB, cmd *exec.Cmd) string {
	tb.Helper()
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		tb.Fatalf("%v: %v\n%s%s", cmd.Args, err, out, stderr.String())
	}
	return string(out)
}
