package dockerapi

import (
	"context"
	"net/http"
	"path"
	"slices"
	"time"
)

// groupByID returns the templates of each image, in the order of the first of each.
func groupByID(all []image) (groups [][]image) {
	index := map[string]int{}
	for _, img := range all {
		i, known := index[img.id()]
		if !known {
			i, index[img.id()] = len(groups), len(groups)
			groups = append(groups, nil)
		}
		groups[i] = append(groups[i], img)
	}
	return groups
}

// namesOf returns the tags of the templates of one image, and its references by digest, except those that clients have removed.
func (s *Server) namesOf(twins []image) (tags, digests []string) {
	tags, digests = []string{}, []string{}
	for _, img := range twins {
		own, pinned := img.names()
		if name, _ := img.pulledName(); name != "" && s.holds.isRemoved(img) {
			own, pinned = img.ownTags(), nil
		}
		tags, digests = append(tags, own...), append(digests, pinned...)
	}
	if twins[0].IsImage {
		tags = slices.DeleteFunc(tags, s.holds.isHidden)
	}
	slices.Sort(tags)
	slices.Sort(digests)
	return slices.Compact(tags), slices.Compact(digests)
}

func (s *Server) inspectImage(w http.ResponseWriter, r request) error {
	img, err := s.findImage(r.Context(), r.ref)
	if err != nil {
		return err
	}
	s.imageIDs.Store(img.id(), img)
	twins, err := s.twins(r.Context(), img)
	if err != nil {
		return err
	}
	tags, digests := s.namesOf(twins)
	return reply(w, http.StatusOK, object{
		"Id": img.id(), "RepoTags": tags, "RepoDigests": digests, "Created": img.CreatedAt, "Comment": "template " + img.TemplateID, "Parent": "",
		"Os": "linux", "Architecture": s.architecture(), "Config": img.config, "Size": img.SizeBytes,
	})
}

// listedImage is an entry of a list.
type listedImage struct {
	image
	tags, digests []string
}

// filterImages returns the images that pass the filters "reference", "dangling" and "label".
func (s *Server) filterImages(ctx context.Context, f filters) (list []listedImage, _ error) {
	all, err := retry(ctx, patience, func() ([]image, error) { return s.images(ctx) })
	if err != nil {
		return nil, err
	}
	owners := map[string]string{} // A tag wins over the name of a pull, and that belongs to the newest image.
	for _, img := range all {
		for _, tag := range img.ownTags() {
			owners[tag] = img.id()
		}
	}
	for _, twins := range groupByID(all) {
		img := twins[0]
		tags, digests := s.namesOf(twins)
		tags = slices.DeleteFunc(tags, func(tag string) bool { return owners[tag] != "" && owners[tag] != img.id() })
		for _, tag := range tags {
			owners[tag] = img.id()
		}
		if len(tags)+len(digests) == 0 && (s.holds.isRemoved(img) || len(img.ownTags()) > 0) || !f.passes("dangling", func(value string) bool { return isSet(value) == (len(tags) == 0) }) {
			continue
		}
		tags = slices.DeleteFunc(tags, func(tag string) bool {
			return !f.passes("reference", func(pattern string) bool { return matchesReference(pattern, tag) })
		})
		if len(f["reference"]) > 0 && len(tags) == 0 {
			continue
		}
		if len(f["label"]) > 0 {
			img.config, _ = s.configOf(ctx, img.TemplateID) // One that has just been deleted has no labels.
		}
		if f.passesLabels(img.config.Labels) {
			list = append(list, listedImage{img, tags, digests})
		}
	}
	return list, nil
}

func (s *Server) listImages(w http.ResponseWriter, r request) error {
	f, err := readFilters(r, "reference", "dangling", "label")
	if err != nil {
		return err
	}
	if name := r.param("filter"); name != "" {
		f["reference"] = append(f["reference"], name)
	}
	found, err := s.filterImages(r.Context(), f)
	if err != nil {
		return err
	}
	list := []object{}
	for _, img := range found {
		created, _ := time.Parse(time.RFC3339, img.CreatedAt) // the master formats it
		list = append(list, object{
			"Id": img.id(), "ParentId": "", "RepoTags": img.tags, "RepoDigests": img.digests, "Created": created.Unix(),
			"Size": img.SizeBytes, "SharedSize": -1, "Containers": -1, "Labels": img.config.Labels,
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
