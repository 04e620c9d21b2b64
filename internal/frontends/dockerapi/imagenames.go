package dockerapi

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

// parseName returns the one spelling of a name that an image can be given.
func parseName(ref string) (string, error) {
	name := normalize(ref)
	if repository, tag := splitTag(name); template.CheckTags(repository, []string{tag}) != nil || repository == holdName {
		return "", invalid("invalid reference format: %.300q", ref)
	}
	return name, nil
}

// requestedName returns the name in the parameters repo and tag.
func requestedName(r request) (string, error) {
	if r.param("tag") == "" {
		return parseName(r.param("repo"))
	}
	repository, _ := splitTag(r.param("repo"))
	return parseName(repository + ":" + r.param("tag"))
}

// tag gives an image a name.
func (s *Server) tag(ctx context.Context, img image, name string) error {
	repository, tag := splitTag(name)
	_, err := retry(ctx, patience, func() (struct{}, error) {
		if holder, err := s.API.GetTemplate(ctx, name); err == nil && !holder.IsImage && holder.TemplateID != img.TemplateID && !s.holds.isOwnTag(name) {
			return struct{}{}, conflict("%s names the template %s, which may be deleted if it loses that name; choose another", name, holder.TemplateID)
		}
		return struct{}{}, s.API.TagTemplate(ctx, client.TagRequest{Name: repository, Tags: []string{tag}, TemplateID: img.TemplateID})
	})
	if err != nil {
		return err
	}
	s.hold(ctx, img)
	s.holds.mu.Lock()
	defer s.holds.mu.Unlock()
	s.holds.tagged[name], s.holds.names[name] = true, img.TemplateID
	return nil
}

func (s *Server) untag(ctx context.Context, name string) error {
	repository, tag := splitTag(name)
	_, err := retry(ctx, patience, func() (struct{}, error) { return struct{}{}, s.API.UntagTemplate(ctx, repository, tag) })
	return err
}

func (s *Server) tagImage(w http.ResponseWriter, r request) error {
	name, err := requestedName(r)
	if err != nil {
		return err
	}
	img, err := s.findImage(r.Context(), r.ref)
	if err == nil {
		err = s.tag(r.Context(), img, name)
	}
	if err != nil {
		return err
	}
	return reply(w, http.StatusCreated, nil)
}

// removeImage removes a name, and the image with its last one. It never deletes a template that was built or named outside Docker's API.
func (s *Server) removeImage(w http.ResponseWriter, r request) error {
	ctx := r.Context()
	img, err := s.findImage(ctx, r.ref)
	if err != nil {
		return err
	}
	s.awaitRemovals(ctx, img.id())
	s.holds.changing.Lock()
	defer s.holds.changing.Unlock()
	twins, err := s.twins(ctx, img)
	if err != nil {
		return err
	}
	tags, digests := s.namesOf(twins)
	names := []string{normalize(r.ref)}
	switch byID := img.hasID(r.ref); {
	case !s.holds.isOwnTag(names[0]) && img.isProtected() && (!img.IsImage || byID || !slices.Contains(img.Tags, names[0])):
		return refuse("removing a template", "use `paddock tpl delete "+img.TemplateID+"`")
	case byID && len(tags) > 1 && !r.flag("force"):
		return conflict("conflict: unable to delete %s (must be forced) - image is referenced in multiple repositories", r.ref)
	case byID || len(without(slices.Clone(tags), names[0])) == 0:
		names = slices.Concat(tags, digests)
	}
	report, err := s.dropImage(ctx, twins, names, r.flag("force"))
	if errors.Is(err, fault.TemplateInUse) {
		return conflict("conflict: unable to remove %s (must be forced) - a container uses the image (%v)", r.ref, err)
	}
	if err != nil {
		return err
	}
	s.holds.setName(normalize(r.ref), "")
	return reply(w, http.StatusOK, report)
}

func (i image) isProtected() bool { return !i.IsImage || i.Alias != "" || i.Shared }

// awaitRemovals lets an image's containers go, because a harness removes an image right after it has stopped one with --rm.
func (s *Server) awaitRemovals(ctx context.Context, imageID string) {
	ctx, cancel := context.WithTimeout(ctx, lingerLimit)
	defer cancel()
	for _, c := range s.known() {
		if c.ImageID == imageID {
			_ = c.await(ctx, func() bool { // the delete reports an image in use
				return !c.phase.isLeaving() && (c.phase != used || !c.Host.AutoRemove || c.state.Running || c.state.Exits == 0)
			})
		}
	}
}

// dropImage removes names from the templates of an image, and deletes those that then have none, unless another server holds
// them. With force, a template that a container uses only loses its names.
func (s *Server) dropImage(ctx context.Context, twins []image, names []string, force bool) (report []object, _ error) {
	held, err := s.othersHolds(ctx)
	if err != nil {
		return nil, err
	}
	remaining := len(twins)
	for _, img := range twins {
		tags, digests := s.namesOf([]image{img})
		if len(tags) == 0 {
			tags = digests
		}
		unnamed := !img.isProtected() && !slices.ContainsFunc(tags, func(tag string) bool { return !slices.Contains(names, tag) })
		if unnamed && !held[img.TemplateID] {
			_, err := retry(ctx, patience, func() (struct{}, error) { return struct{}{}, s.API.DeleteTemplate(ctx, img.TemplateID) })
			othersRemain := len(names) == 1 && len(twins) > 1
			if err == nil || errors.Is(err, fault.TemplateNotFound) {
				remaining--
			} else if !errors.Is(err, fault.TemplateInUse) || !force && !othersRemain {
				return nil, err
			}
		}
		for _, tag := range img.ownTags() {
			if slices.Contains(names, tag) && !held[img.TemplateID] { // The other server's builds may need the name.
				err = cmp.Or(err, s.untag(ctx, tag))
			}
		}
		if unnamed {
			s.releaseHolds(img.TemplateID)
		}
	}
	report = []object{}
	for _, name := range names {
		s.holds.setName(name, "")
		report = append(report, object{"Untagged": name})
	}
	if remaining == 0 {
		report = append(report, object{"Deleted": twins[0].id()})
	}
	return report, err
}

// pruneImages removes the images without a tag that no container and no other server uses.
func (s *Server) pruneImages(w http.ResponseWriter, r request) error {
	f, err := readFilters(r, "dangling", "label")
	if err != nil {
		return err
	}
	if !f.passes("dangling", isSet) {
		return refuse("pruning images that have a tag, which other users may need", "remove them with `docker rmi`")
	}
	f["dangling"] = []string{"true"}
	s.holds.changing.Lock()
	defer s.holds.changing.Unlock()
	found, err := s.filterImages(r.Context(), f)
	deleted, reclaimed := []object{}, int64(0)
	for _, img := range found {
		if img.isProtected() || !strings.Contains(img.ImageInfo, "://") { // One that was pulled expires by itself.
			continue
		}
		report, dropErr := s.dropImage(r.Context(), []image{img.image}, nil, true)
		deleted, reclaimed, err = append(deleted, report...), reclaimed+int64(len(report))*img.SizeBytes, cmp.Or(err, dropErr)
	}
	if err != nil {
		return err
	}
	return reply(w, http.StatusOK, object{"ImagesDeleted": deleted, "SpaceReclaimed": reclaimed})
}
