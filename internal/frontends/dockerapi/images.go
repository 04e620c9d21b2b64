package dockerapi

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/lazyregexp"
)

var imageIDPattern = lazyregexp.New(`^(sha256:)?[0-9a-f]{4,64}$`)

// image is a template, seen as an image.
type image struct {
	client.Template
	pulled bool // it was built for a pull or a create from an image, and has no settings of its own
	config imageConfig
}

// imageConfig is what a template gives its containers. The names of its public fields are Docker's.
type imageConfig struct {
	Entrypoint, Cmd  words
	Env              []string
	User, WorkingDir string
}

func imageID(templateID string) string { return "sha256:" + digest([]byte(templateID)) }

func (i image) id() string { return imageID(i.TemplateID) }

// names returns the image's tags, and its references by digest.
func (i image) names() (tags, digests []string) {
	tags, digests = []string{}, []string{}
	if i.Alias != "" {
		tags = append(tags, i.Alias+":latest")
	}
	if name, sum, ok := strings.Cut(i.ImageInfo, "@"); i.pulled && ok {
		repository, tag := splitTag(name)
		digests = append(digests, repository+"@"+sum)
		if tag != "" {
			tags = append(tags, name)
		}
	}
	return tags, digests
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
	if t, err := s.namedTemplate(ctx, ref); !errors.Is(err, fault.TemplateNotFound) {
		return image{Template: t}, err
	}
	t, err := s.API.FindPulledImage(ctx, normalize(ref))
	if errors.Is(err, fault.ImageNotFound) && imageIDPattern.MatchString(ref) {
		return s.imageByID(ctx, "sha256:"+ref)
	}
	return image{Template: t, pulled: true}, err
}

// namedTemplate returns the template whose ID, alias or NAME:TAG is ref. Clients add ":latest" to any name.
func (s *Server) namedTemplate(ctx context.Context, ref string) (client.Template, error) {
	name := normalize(ref)
	if !strings.ContainsAny(name, "/@") {
		for _, name := range slices.Compact([]string{strings.TrimSuffix(name, ":latest"), name}) {
			t, err := s.API.GetTemplate(ctx, name)
			if !errors.Is(err, fault.TemplateNotFound) && !errors.Is(err, fault.InvalidInput) && t.Status != "DELETING" {
				return t, err
			}
		}
	}
	return client.Template{}, fault.TemplateNotFound
}

// imageByID returns the image whose ID starts with prefix.
func (s *Server) imageByID(ctx context.Context, prefix string) (image, error) {
	if cached, ok := s.imageIDs.Load(prefix); ok { // A client may inspect each of thousands of images that it has listed.
		img := cached.(image)
		var err error
		if img.Template, err = s.API.GetTemplate(ctx, img.TemplateID); img.Status == "DELETING" {
			err = fault.TemplateNotFound
		}
		return img, err
	}
	all, err := s.images(ctx)
	all = slices.DeleteFunc(all, func(i image) bool { return !strings.HasPrefix(i.id(), prefix) })
	if len(all) != 1 {
		return image{}, cmp.Or(err, error(fault.ImageNotFound))
	}
	return all[0], nil
}

// images returns the templates from which the tenant can create containers, newest first.
func (s *Server) images(ctx context.Context) (all []image, _ error) {
	const usable = "READY,PARTIALLY_READY"
	pulled, err := s.API.ListTemplates(ctx, client.TemplateQuery{Status: usable, Pulled: true})
	if err != nil {
		return nil, err
	}
	isPulled := map[string]bool{}
	for _, t := range pulled {
		isPulled[t.TemplateID] = true
	}
	templates, err := s.API.ListTemplates(ctx, client.TemplateQuery{Status: usable})
	for _, t := range templates {
		if !t.Shared && t.Tenant != "" && t.Tenant != s.tenantName { // An operator's key also lists those of other tenants.
			continue
		}
		img := image{Template: t, pulled: isPulled[t.TemplateID]}
		s.imageIDs.Store(img.id(), img)
		all = append(all, img)
	}
	return all, err
}

// configOf derives a template's configuration from previews of creates, which also works for a shared template.
func (s *Server) configOf(ctx context.Context, templateID string) (config imageConfig, _ error) {
	if cached, ok := s.imageConfigs.Load(templateID); ok {
		return cached.(imageConfig), nil
	}
	plain, user, err := s.preview(ctx, templateID, client.Container{})
	if err != nil {
		return config, err
	}
	// Arguments replace the image's command and follow its entrypoint.
	const marker = "paddock-docker"
	changed, _, err := s.preview(ctx, templateID, client.Container{Args: []string{marker}})
	if err != nil {
		return config, err
	}
	own := plain.Containers[0]
	split := min(max(len(changed.Containers[0].Command)-1, 0), len(own.Command))
	config = imageConfig{
		Entrypoint: append(words(nil), own.Command[:split]...), Cmd: append(words(nil), own.Command[split:]...),
		User: user, WorkingDir: own.WorkingDir,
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

func (s *Server) inspectImage(w http.ResponseWriter, r request) error {
	img, err := s.findImage(r.Context(), r.ref)
	if err != nil {
		return err
	}
	s.imageIDs.Store(img.id(), img)
	tags, digests := img.names()
	return reply(w, http.StatusOK, object{
		"Id": img.id(), "RepoTags": tags, "RepoDigests": digests, "Created": img.CreatedAt, "Comment": "template " + img.TemplateID,
		"Os": "linux", "Architecture": s.architecture(), "Config": img.config, "Size": 0,
	})
}

func (s *Server) listImages(w http.ResponseWriter, r request) error {
	f, err := readFilters(r, "reference", "dangling")
	if err != nil {
		return err
	}
	if name := r.param("filter"); name != "" {
		f["reference"] = append(f["reference"], name)
	}
	all, err := retry(r.Context(), patience, func() ([]image, error) { return s.images(r.Context()) })
	if err != nil {
		return err
	}
	list, taken := []object{}, map[string]bool{}
	for _, img := range all {
		tags, digests := img.names()
		// A tag that has moved belongs to the newer image.
		tags = slices.DeleteFunc(tags, func(tag string) bool { return taken[tag] })
		for _, tag := range tags {
			taken[tag] = true
		}
		named := func(pattern string) bool {
			return slices.ContainsFunc(tags, func(tag string) bool { return matchesReference(pattern, tag) })
		}
		if !f.passes("reference", named) || !f.passes("dangling", func(value string) bool { return isSet(value) == (len(tags) == 0) }) {
			continue
		}
		created, _ := time.Parse(time.RFC3339, img.CreatedAt) // the master formats it
		list = append(list, object{
			"Id": img.id(), "ParentId": "", "RepoTags": tags, "RepoDigests": digests, "Created": created.Unix(),
			"Size": 0, "SharedSize": -1, "Containers": -1, "Labels": nil,
		})
	}
	return reply(w, http.StatusOK, list)
}

func matchesReference(pattern, tag string) bool {
	repository, _ := splitTag(tag)
	whole, _ := path.Match(pattern, tag) // an invalid pattern matches nothing
	untagged, _ := path.Match(pattern, repository)
	return whole || untagged
}

// removeImage deletes the template of an image that was pulled. It never deletes one that somebody built or named.
func (s *Server) removeImage(w http.ResponseWriter, r request) error {
	ctx := r.Context()
	img, err := s.findImage(ctx, r.ref)
	if err != nil {
		return err
	}
	if !img.pulled || img.Alias != "" || img.Shared {
		return refuse("removing a template", "use `paddock tpl delete "+img.TemplateID+"`")
	}
	// A harness removes an image right after it has stopped a container with --rm.
	removals, cancel := context.WithTimeout(ctx, lingerLimit)
	defer cancel()
	for _, c := range s.known() {
		if c.ImageID == img.id() {
			_ = c.await(removals, func() bool { return !c.removing || c.removed }) // the delete reports an image in use
		}
	}
	err = s.API.DeleteTemplate(ctx, img.TemplateID)
	if errors.Is(err, fault.TemplateInUse) {
		return conflict("conflict: unable to remove %s, even by force: remove the containers that use it first (%v)", r.ref, err)
	}
	if err != nil {
		return err
	}
	tags, digests := img.names()
	var report []object
	for _, name := range slices.Concat(tags, digests) {
		report = append(report, object{"Untagged": name})
	}
	return reply(w, http.StatusOK, append(report, object{"Deleted": img.id()}))
}
