package dockerapi

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/lazyregexp"
	"github.com/paddock-dev/paddock/internal/templates/buildplan"
)

var imageIDPattern = lazyregexp.New(`^(sha256:)?[0-9a-f]{4,64}$`)

// image is a template, seen as an image.
type image struct {
	client.Template
	config imageConfig
}

// imageConfig is what a template gives its containers. The names of its public fields are Docker's.
type imageConfig struct {
	Entrypoint, Cmd  words
	Env              []string
	User, WorkingDir string
	StopSignal       string `json:",omitempty"`
	Labels           map[string]string
	Healthcheck      *buildplan.ImageHealthcheck `json:",omitempty"`
}

// id returns the digest of an image, so that all templates of it have one ID. Any other template has an ID of its own.
func (i image) id() string {
	if _, sum, ok := strings.Cut(i.ImageInfo, "@"); ok && i.IsImage {
		return sum
	}
	return "sha256:" + digest([]byte(i.TemplateID))
}

// pulledName returns the name under which the image was pulled, and its digest, or two empty strings.
func (i image) pulledName() (name, sum string) {
	if name, sum, ok := strings.Cut(i.ImageInfo, "@"); ok && i.IsImage && !strings.Contains(name, "://") {
		return name, sum
	}
	return "", ""
}

// ownTags returns the tags that users have given to the template.
func (i image) ownTags() []string {
	return slices.DeleteFunc(slices.Clone(i.Tags), func(tag string) bool { return strings.HasPrefix(tag, holdName+":") })
}

// names returns the image's tags, and its references by digest.
func (i image) names() (tags, digests []string) {
	tags, digests = []string{}, []string{}
	if i.Alias != "" {
		tags = append(tags, i.Alias+":latest")
	}
	if name, sum := i.pulledName(); name != "" {
		repository, tag := splitTag(name)
		digests = append(digests, repository+"@"+sum)
		if tag != "" {
			tags = append(tags, name)
		}
	}
	return append(tags, i.ownTags()...), digests
}

// splitTag splits a name that has no digest. A colon before the last slash belongs to the registry's port.
func splitTag(name string) (repository, tag string) {
	if at := strings.LastIndexByte(name, ':'); at > strings.LastIndexByte(name, '/') {
		return name[:at], name[at+1:]
	}
	return name, ""
}

// normalize returns the one spelling of a reference that Docker shows.
func normalize(ref string) string {
	name, sum, pinned := strings.Cut(ref, "@")
	name = strings.TrimPrefix(strings.TrimPrefix(name, "index.docker.io/"), "docker.io/")
	if short, official := strings.CutPrefix(name, "library/"); official && !strings.Contains(short, "/") {
		name = short
	}
	repository, tag := splitTag(name)
	if pinned {
		return repository + "@" + sum
	}
	return repository + ":" + cmp.Or(tag, "latest")
}

// findImage returns the image that a reference names, with its configuration. It never asks a registry.
func (s *Server) findImage(ctx context.Context, ref string) (image, error) {
	return retry(ctx, patience, func() (img image, err error) {
		if img, err = s.lookUpImage(ctx, ref); err == nil {
			img.config, err = s.configOf(ctx, img.TemplateID)
		}
		if err == nil && !img.hasID(ref) {
			s.holdAs(ctx, img, normalize(ref))
		}
		if errors.Is(err, fault.TemplateNotFound) || errors.Is(err, fault.ImageNotFound) {
			err = noSuchImage(ref)
		}
		return img, err
	})
}

// lookUpImage tries a reference as a template, as an image that was pulled, and as an image's ID.
func (s *Server) lookUpImage(ctx context.Context, ref string) (image, error) {
	if strings.HasPrefix(ref, "sha256:") {
		return s.imageByID(ctx, ref)
	}
	remembered, known := s.holds.named(normalize(ref))
	if s.holds.isOwnTag(normalize(ref)) && remembered != "" { // Another user may have given the name to another image since.
		if t, err := s.API.GetTemplate(ctx, remembered); !errors.Is(err, fault.TemplateNotFound) && t.Status != "DELETING" {
			return image{Template: t}, err
		}
	}
	hidden := known && remembered == ""
	if t, err := s.namedTemplate(ctx, ref); !errors.Is(err, fault.TemplateNotFound) && (!hidden || !t.IsImage || t.Alias != "") {
		return image{Template: t}, err
	}
	if hidden {
		return image{}, fault.ImageNotFound
	}
	t, err := s.API.FindPulledImage(ctx, normalize(ref))
	switch t.IsImage = true; {
	case !errors.Is(err, fault.ImageNotFound):
	case known: // A client of another server has removed the name.
		t, err = s.API.GetTemplate(ctx, remembered)
	case imageIDPattern.MatchString(ref):
		return s.imageByID(ctx, "sha256:"+ref)
	}
	return image{Template: t}, err
}

// namedTemplate returns the template whose ID, alias or NAME:TAG is ref. Clients add ":latest" to any name.
func (s *Server) namedTemplate(ctx context.Context, ref string) (client.Template, error) {
	names := []string{normalize(ref)}
	if bare, latest := strings.CutSuffix(names[0], ":latest"); latest && !strings.Contains(bare, "/") {
		names = append(names, bare)
	}
	for _, name := range names {
		if strings.Contains(name, "@") {
			break
		}
		t, err := s.API.GetTemplate(ctx, name)
		if !errors.Is(err, fault.TemplateNotFound) && !errors.Is(err, fault.InvalidInput) && t.Status != "DELETING" {
			return t, err
		}
	}
	return client.Template{}, fault.TemplateNotFound
}

// hasID reports whether a reference is the image's ID, or the start of that.
func (i image) hasID(ref string) bool {
	return imageIDPattern.MatchString(ref) && strings.HasPrefix(i.id(), "sha256:"+strings.TrimPrefix(ref, "sha256:"))
}

// imageByID returns the image whose ID starts with prefix.
func (s *Server) imageByID(ctx context.Context, prefix string) (image, error) {
	if cached, ok := s.imageIDs.Load(prefix); ok { // A client may inspect each of thousands of images that it has listed.
		img := cached.(image)
		var err error
		if img.Template, err = s.API.GetTemplate(ctx, img.TemplateID); img.Status == "DELETING" {
			err = fault.TemplateNotFound
		}
		if !errors.Is(err, fault.TemplateNotFound) { // Otherwise another template of the image may remain.
			return img, err
		}
	}
	all, err := s.images(ctx)
	all = slices.DeleteFunc(all, func(i image) bool { return !strings.HasPrefix(i.id(), prefix) })
	if len(groupByID(all)) != 1 {
		return image{}, cmp.Or(err, error(fault.ImageNotFound))
	}
	return all[0], nil
}

// images returns the templates from which the tenant can create containers, newest first.
func (s *Server) images(ctx context.Context) ([]image, error) { return s.imagesFrom(ctx, "") }

// imagesFrom is like images, but only for the templates whose source contains a text.
func (s *Server) imagesFrom(ctx context.Context, source string) (all []image, _ error) {
	templates, err := s.API.ListTemplates(ctx, client.TemplateQuery{Status: "READY,PARTIALLY_READY", Image: source})
	for _, t := range templates {
		if !t.Shared && t.Tenant != "" && t.Tenant != s.tenantName { // An operator's key also lists those of other tenants.
			continue
		}
		img := image{Template: t}
		s.imageIDs.Store(img.id(), img)
		all = append(all, img)
	}
	return all, err
}

// twins returns all templates that have the ID of an image, newest first.
func (s *Server) twins(ctx context.Context, img image) ([]image, error) {
	if !img.IsImage {
		return []image{img}, nil
	}
	all, err := retry(ctx, patience, func() ([]image, error) { return s.imagesFrom(ctx, img.id()) })
	all = slices.DeleteFunc(all, func(other image) bool { return other.id() != img.id() })
	if len(all) == 0 {
		all = []image{img}
	}
	return all, err
}

// configOf derives a template's configuration from previews of creates, which also works for a shared template.
func (s *Server) configOf(ctx context.Context, templateID string) (config imageConfig, _ error) {
	if cached, ok := s.imageConfigs.Load(templateID); ok {
		return cached.(imageConfig), nil
	}
	var plain, changed *client.SandboxCreateRequest
	var user string
	var described client.Template
	var group errgroup.Group
	group.Go(func() (err error) {
		plain, user, err = s.preview(ctx, templateID, client.Container{})
		return err
	})
	group.Go(func() (err error) { // Arguments replace the image's command and follow its entrypoint.
		changed, _, err = s.preview(ctx, templateID, client.Container{Args: []string{"paddock-docker"}})
		return err
	})
	group.Go(func() (err error) {
		described, err = s.API.GetTemplateWithRequest(ctx, templateID)
		return err
	})
	if err := group.Wait(); err != nil {
		return config, err
	}
	own := plain.Containers[0]
	split := min(max(len(changed.Containers[0].Command)-1, 0), len(own.Command))
	config = imageConfig{
		Entrypoint: append(words(nil), own.Command[:split]...), Cmd: append(words(nil), own.Command[split:]...),
		User: user, WorkingDir: own.WorkingDir,
	}
	from := cmp.Or(described.Image, &client.TemplateImage{})
	config.Labels, config.StopSignal = from.Labels, from.StopSignal
	if h := from.HealthCheck; h != nil {
		ms := func(n int64) time.Duration { return time.Duration(n) * time.Millisecond }
		config.Healthcheck = &buildplan.ImageHealthcheck{
			Test: append([]string{"CMD"}, h.Command...), Retries: h.Retries,
			Interval: ms(h.IntervalMS), Timeout: ms(h.TimeoutMS), StartPeriod: ms(h.StartPeriodMS), StartInterval: ms(h.StartIntervalMS),
		}
	}
	for _, e := range own.Envs {
		config.Env = append(config.Env, e.Key+"="+e.Value)
	}
	s.imageConfigs.Store(templateID, config)
	return config, nil
}

// preview returns a create as it would be merged with its template, and the user of its processes.
func (s *Server) preview(ctx context.Context, templateID string, c client.Container) (merged *client.SandboxCreateRequest, user string, _ error) {
	resp, err := s.API.PreviewSandbox(ctx, client.SandboxCreateRequest{TemplateID: templateID, Containers: []client.Container{c}})
	if err != nil {
		return nil, "", err
	}
	var forHost struct{ User string }
	if resp.MergedRequest == nil || len(resp.MergedRequest.Containers) == 0 || json.Unmarshal(resp.CubeletRequest, &forHost) != nil {
		return nil, "", fault.New(fault.Internal, "the master's preview of template %s is incomplete", templateID)
	}
	return resp.MergedRequest, forHost.User, nil
}
