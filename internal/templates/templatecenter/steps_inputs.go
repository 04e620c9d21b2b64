package templatecenter

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/google/go-containerregistry/pkg/name"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/templates/buildplan"
	"github.com/paddock-dev/paddock/internal/templates/rootfs"
	"github.com/paddock-dev/paddock/internal/templates/rootfs/source"
	"github.com/paddock-dev/paddock/internal/templates/template"
	"github.com/paddock-dev/paddock/internal/templates/templatecenter/imagebuild"
	"github.com/paddock-dev/paddock/internal/tenant"
)

// maxSuggested is how many templates are searched for the one that a mistyped name meant.
const maxSuggested = 1000

// stepInputs gives a build the images, templates and uploads that its tenant may read.
type stepInputs struct {
	c      *Center
	tenant string
	req    client.FromImageRequest
	rep    *reporter

	registry string // the one that gets the request's credentials
	images   []*source.Image
}

func (in *stepInputs) close() error {
	var errs []error
	for _, im := range in.images {
		errs = append(errs, im.Close())
	}
	return errors.Join(errs...)
}

func (in *stepInputs) OpenUpload(ctx context.Context, ref string) (io.ReadCloser, error) {
	return in.c.openUpload(ctx, in.tenant, ref)
}

func (in *stepInputs) Base(ctx context.Context, s buildplan.Source) (*imagebuild.Base, error) {
	if s.Kind != buildplan.FromImage {
		base, err := in.template(ctx, s.Ref)
		if in.req.Build.AsImage && errors.Is(err, fault.TemplateNotFound) {
			base, err = in.template(ctx, s.Ref+":latest")
		}
		if s.Kind == buildplan.FromTemplate || !errors.Is(err, fault.TemplateNotFound) {
			return base, err
		}
	}
	return in.image(ctx, s.Ref)
}

func (in *stepInputs) TemplateAliases(ctx context.Context) (aliases []string, err error) {
	newest, err := store.Read(ctx, in.c.db, func(tx *store.Tx) ([]template.Definition, error) {
		return templatedb.PageOfDefinitions(ctx, tx, templatedb.Filter{Tenant: &in.tenant, Limit: maxSuggested})
	})
	for _, d := range newest {
		if d.Alias != "" {
			aliases = append(aliases, d.Alias)
		}
	}
	return aliases, err
}

func (in *stepInputs) template(ctx context.Context, ref string) (*imagebuild.Base, error) {
	var d template.Definition
	var a template.Artifact
	err := in.c.db.View(ctx, func(tx *store.Tx) (err error) {
		if d, err = templatedb.Resolve(ctx, tx, in.tenant, ref); err != nil {
			return err
		}
		if !d.Shared && d.Tenant != in.tenant || d.State == template.Deleting {
			return templatedb.NoTemplate(ref)
		}
		a, err = templatedb.GetArtifact(ctx, tx, d.ArtifactID)
		return err
	})
	if err != nil {
		return nil, err
	}
	config, err := templateConfig(d, a)
	if err != nil {
		return nil, err
	}
	var check buildplan.ImageHealthcheck
	if in.req.Build.AsImage && json.Unmarshal([]byte(a.HealthCheck), &check) == nil {
		config.Healthcheck = check.Parse()
	}
	in.rep.logf("%s is template %s", ref, d.ID)
	layer := func(ctx context.Context, read func(io.Reader) (string, error)) error {
		return pipe(func(w io.Writer) error { return in.c.artifactLayer(ctx, a, w) }, func(r io.Reader) error {
			return in.c.inOrderOf(ctx, a, r, func(r io.Reader) error {
				_, err := read(r)
				return err
			})
		})
	}
	return &imagebuild.Base{Key: a.SHA256, Artifact: string(a.ID), Config: config, Layers: []imagebuild.BaseLayer{{Key: a.SHA256, Pull: layer}}}, nil
}

// templateConfig returns the configuration of a template's image, with the template's own settings
// where a Dockerfile has an instruction for them.
func templateConfig(d template.Definition, a template.Artifact) (buildplan.Config, error) {
	var r client.FromImageRequest
	if err := json.Unmarshal(d.Request, &r); err != nil {
		return buildplan.Config{}, fault.Wrap(fault.Internal, err, "stored request of template %s", d.ID)
	}
	c := buildplan.Config{Entrypoint: a.Entrypoint, Cmd: a.Cmd, Env: slices.Clone(a.Env), WorkingDir: a.WorkingDir, User: a.User, Devcontainer: a.Devcontainer}
	c.Labels, c.StopSignal = a.Labels, a.StopSignal
	for _, p := range r.ExposedPorts {
		c.ExposedPorts = append(c.ExposedPorts, fmt.Sprintf("%d/tcp", p))
	}
	o := cmp.Or(r.Overrides, &client.ContainerOverride{})
	if len(o.Command) > 0 {
		c.Entrypoint, c.Cmd = o.Command, nil
	}
	if len(o.Args) > 0 {
		c.Cmd = o.Args
	}
	c.WorkingDir = cmp.Or(o.WorkingDir, c.WorkingDir)
	for _, e := range o.Envs {
		c.Env = append(slices.DeleteFunc(c.Env, func(kv string) bool { return strings.HasPrefix(kv, e.Key+"=") }), e.Key+"="+e.Value)
	}
	if p := o.Probe; p != nil {
		c.Healthcheck = &buildplan.Healthcheck{Probe: p}
	}
	return c, nil
}

func (in *stepInputs) image(ctx context.Context, ref string) (*imagebuild.Base, error) {
	settings := in.c.cfg.TemplateCenter
	limits := rootfs.LimitsOf(settings.ImageLimits).Source
	r := source.Request{
		Reference: ref, Auth: in.credentialsFor(ref), InsecureRegistries: settings.InsecureRegistries, Limits: limits, Registries: in.c.registries,
		Untrusted: in.tenant != tenant.OperatorOwner, PrivateRegistries: settings.TenantRegistries,
	}
	if !r.Untrusted { // see rootfs.Request.Tenant
		r.Cache = in.c.cache
	}
	im, err := source.Resolve(ctx, r)
	if err != nil {
		return nil, err
	}
	in.images = append(in.images, im)
	in.rep.logf("image %s is %s", ref, im.Digest)
	base := &imagebuild.Base{Key: strings.Join(im.DiffIDs(), " ")}
	for i, l := range im.Layers {
		pull := func(ctx context.Context, read func(io.Reader) (string, error)) error {
			began := time.Now()
			raw, err := im.Open(ctx, i)
			if err != nil {
				return err
			}
			defer raw.Close()
			plain, err := source.Decompress(raw, l.Compression, limits)
			if err != nil {
				return source.Cause(raw, err)
			}
			digest, err := read(plain)
			_ = plain.Close() // stops the decoder, which Cause must not race with
			if err != nil {
				return source.Cause(raw, err)
			}
			if digest != l.DiffID {
				return fault.New(fault.LayerDigest, "image %.200q: layer %d has the diff id %s, but its config names %s", ref, i+1, digest, l.DiffID)
			}
			in.rep.logf("  read layer %d of %d of %s: %d bytes in %s", i+1, len(im.Layers), ref, l.Size, time.Since(began).Round(time.Millisecond))
			return nil
		}
		base.Layers = append(base.Layers, imagebuild.BaseLayer{Key: l.DiffID, Pull: pull})
	}
	base.Config, err = imagebuild.ConfigOf(im)
	return base, err
}

// credentialRegistry returns the registry that a request's credentials are for. It does not guess
// between several, because a wrong guess would send one registry's password to another.
func credentialRegistry(req client.FromImageRequest) (string, error) {
	if req.RegistryUsername == "" || req.Build.Registry != "" {
		return req.Build.Registry, nil
	}
	plan, err := buildplan.Parse(*req.Build)
	if err != nil {
		return "", err
	}
	var registries []string
	for _, s := range plan.Stages {
		if ref, err := name.ParseReference(s.From.Ref); err == nil && (s.From.Kind == buildplan.FromImage || s.From.Kind == buildplan.FromName) {
			registries = append(registries, ref.Context().RegistryStr())
		}
	}
	if registries = slices.Compact(slices.Sorted(slices.Values(registries))); len(registries) != 1 {
		return "", &fault.Error{
			Code: fault.InvalidInput, Message: fmt.Sprintf("the build has registry credentials, and its FROM lines name %d registries", len(registries)),
			Remedy: "name the registry that the credentials are for with --registry, or build.registry in the API",
		}
	}
	return registries[0], nil
}

// credentialsFor returns the request's credentials if they are meant for the registry of ref.
func (in *stepInputs) credentialsFor(ref string) source.Auth {
	parsed, err := name.ParseReference(ref)
	if err != nil {
		return source.Auth{}
	}
	if meant, err := name.NewRegistry(in.registry); in.registry == "" || err != nil || meant.RegistryStr() != parsed.Context().RegistryStr() {
		return source.Auth{}
	}
	return source.Auth{Username: in.req.RegistryUsername, Password: in.req.RegistryPassword}
}

// pipe streams the output of write to read, and waits for both to return.
func pipe(write func(io.Writer) error, read func(io.Reader) error) error {
	r, w := io.Pipe()
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = w.CloseWithError(write(w)) // never fails
	}()
	err := read(r)
	_ = r.Close() // never fails
	<-done
	return err
}
