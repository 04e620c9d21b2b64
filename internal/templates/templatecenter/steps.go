package templatecenter

import (
	"context"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/types"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/templates/buildplan"
	"github.com/paddock-dev/paddock/internal/templates/rootfs"
	"github.com/paddock-dev/paddock/internal/templates/rootfs/source"
	"github.com/paddock-dev/paddock/internal/templates/templatecenter/imagebuild"
)

const (
	// stepAttempts bounds how often a build starts over because it lost its sandbox or a cached layer.
	stepAttempts = 3
)

// stepsResult is what the steps of a build add to its template.
type stepsResult struct {
	probe    *client.Probe
	warnings []string
	users    map[string]uint32
}

// runSteps executes a Dockerfile or a list of steps, and writes the image to an OCI layout in dir.
func (c *Center) runSteps(ctx context.Context, j claim, req client.FromImageRequest, rep *reporter, dir string) (stepsResult, error) {
	retry := backoff.New(time.Second, maxBackoff)
	for attempt := 1; ; attempt++ {
		res, err := c.trySteps(ctx, j, req, rep, dir)
		_, lost := errors.AsType[lostSandbox](err)
		if !lost && !errors.Is(err, imagebuild.ErrCacheChanged) || attempt == stepAttempts || ctx.Err() != nil {
			return res, err
		}
		rep.logf("starting over: %s", fault.Describe(err).Message)
		if err := retry.Wait(ctx); err != nil {
			return res, err
		}
	}
}

func (c *Center) trySteps(ctx context.Context, j claim, req client.FromImageRequest, rep *reporter, dir string) (res stepsResult, err error) {
	registry, err := credentialRegistry(req)
	if err != nil {
		return res, err
	}
	downloads, err := newAddClient(j.job.Tenant, req.Build.Network)
	if err != nil {
		return res, err
	}
	spool := filepath.Join(dir, "spool")
	if err := os.Mkdir(spool, 0o700); err != nil {
		return res, fault.Wrap(fault.DataDirUnusable, err, "templatecenter.work_dir")
	}
	inputs := &stepInputs{c: c, tenant: j.job.Tenant, req: req, rep: rep, registry: registry}
	defer func() { err = errors.Join(err, inputs.close(), os.RemoveAll(spool)) }()
	im, err := imagebuild.Build(ctx, imagebuild.Job{
		Spec: *req.Build, Secrets: j.inputs.secrets, Limits: rootfs.LimitsOf(c.cfg.TemplateCenter.ImageLimits), Dir: spool,
		CheckSpace: func(ctx context.Context) error { return c.checkScratchSpace(ctx, req.SourceImageRef, checkEvery) },
		Inputs:     inputs, Cache: stepCache{c, j.job.Tenant}, HTTP: downloads,
		NewSandbox: func(ctx context.Context, root imagebuild.Root) (imagebuild.Sandbox, error) {
			return c.newBuildSandbox(ctx, j, rep, root)
		},
		Log: func(line string) { rep.logf("%s", line) }, Progress: rep.steps,
	})
	if err != nil {
		return res, err
	}
	res = stepsResult{warnings: im.Warnings, users: im.Users}
	if req.Build.AsImage {
		config := im.Config.Image()
		config.Labels = map[string]string{}
		maps.Copy(config.Labels, im.Config.Labels)
		maps.Copy(config.Labels, req.Build.Labels)
		return res, writeBuiltImage(dir, im.Layers, config)
	}
	res.probe = im.Probe()
	return res, writeBuiltImage(dir, im.Layers, ociConfig(im.Config))
}

// ociConfig returns the parts of c that a template keeps in its image.
func ociConfig(c buildplan.Config) v1.Config {
	config := v1.Config{Entrypoint: c.Entrypoint, Cmd: c.Cmd, Env: c.Env, WorkingDir: c.WorkingDir, User: c.User, ExposedPorts: map[string]struct{}{}}
	for _, p := range c.ExposedPorts {
		config.ExposedPorts[p] = struct{}{}
	}
	if c.Devcontainer != "" {
		config.Labels = map[string]string{source.DevcontainerLabel: c.Devcontainer}
	}
	return config
}

// writeBuiltImage links layers into an OCI layout. config is the object of that name.
func writeBuiltImage(dir string, built []imagebuild.Layer, config any) error {
	store, err := newBlobs(dir)
	if err != nil {
		return err
	}
	var layers []v1.Descriptor
	for _, l := range built {
		digest := v1.Hash{Algorithm: "sha256", Hex: strings.TrimPrefix(l.Digest, "sha256:")}
		if err := os.Link(l.Path, filepath.Join(string(store), digest.Hex)); err != nil && !errors.Is(err, os.ErrExist) {
			return fault.Wrap(fault.DataDirUnusable, err, "templatecenter.work_dir")
		}
		layers = append(layers, v1.Descriptor{MediaType: types.OCIUncompressedLayer, Digest: digest, Size: l.Size})
	}
	return store.writeLayout(dir, config, layers)
}
