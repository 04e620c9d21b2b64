package main

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"

	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/test/ociimage"
)

// The size of a sandbox for real work.
const twoCPUs, twoCPUsMiB = 2, 2048

// withTwoCPUs asks for a sandbox of that size.
func withTwoCPUs(template string) client.SandboxCreateRequest {
	q := sized(fmt.Sprint(twoCPUs), fmt.Sprintf("%dMi", twoCPUsMiB))
	q.TemplateID = template
	return q
}

// starterFiles returns the files of the starter base, so that other builds and runtimes can run the same ones.
// It builds the starter once for each set of packages.
func (r *rig) starterFiles(ctx context.Context) tarball.Opener {
	packages := bench.Script(ctx, "scripts/debian-mirror.sh")
	archive := packages + "-base.tar"
	if _, err := os.Stat(archive); err == nil {
		return ociimage.File(archive)
	}
	mirror := httptest.NewServer(http.FileServer(http.Dir(packages)))
	defer mirror.Close()
	if out, err := r.CommandContext(ctx, "tpl", "starter", "base", "--mirror", mirror.URL, "--security-mirror", "none").CombinedOutput(); err != nil {
		bench.Check(fmt.Errorf("building the starter: %w: %s", err, out))
	}
	id, draft := r.add(ctx, client.SandboxCreateRequest{TemplateID: "base"}), bench.Must(os.CreateTemp(filepath.Dir(archive), "base"))
	defer os.Remove(draft.Name())
	bench.Check(r.inSandbox(id).run(ctx, draft, os.Stderr, "sudo", "tar", "-c", "--one-file-system", "--exclude=./.paddock", "-C", "/", "."))
	bench.Check(draft.Close())
	bench.Check(os.Rename(draft.Name(), archive))
	bench.Check(r.Master.DeleteSandbox(ctx, id))
	return ociimage.File(archive)
}

// makeTemplateOf builds a template whose sandboxes can write 1 GiB.
func (r *rig) makeTemplateOf(ctx context.Context, alias string, files tarball.Opener) {
	image := r.image + "-" + alias
	push(ctx, image, files)
	r.buildTemplate(ctx, client.FromImageRequest{SourceImageRef: image, Alias: alias, WritableLayerSize: "1Gi"})
}
