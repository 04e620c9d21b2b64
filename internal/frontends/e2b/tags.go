package e2b

import (
	"cmp"
	"errors"
	"net/http"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/nameuuid"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

// Each of E2B's builds is a template here. The default tag is its alias, and the others are the
// master's tags.

type tagInfo struct {
	Tag       string `json:"tag"`
	BuildID   string `json:"buildID"`
	CreatedAt string `json:"createdAt"`
	build     client.Template
}

// buildUUID returns the UUID of the build that made a template, or a stand-in for other templates.
func (c *call) buildUUID(t client.Template) (string, error) {
	j, err := c.api.GetJob(c.ctx, t.JobID)
	if err == nil {
		if id, ok := strings.CutPrefix(j.RequestID, buildRequestPrefix); ok {
			return id, nil
		}
	} else if t.JobID != "" && !errors.Is(err, fault.JobNotFound) {
		return "", err
	}
	return nameuuid.New(nameuuid.OID, t.TemplateID).String(), nil
}

// tagsOf returns the tags of a name other than the default.
func (c *call) tagsOf(alias string) ([]client.TemplateTag, error) {
	if template.CheckAlias(alias) != nil {
		return nil, nil //nolint:nilerr // only an alias can have tags
	}
	return c.api.ListTemplateTags(c.ctx, alias)
}

// taggedBuilds returns the tags of a name or an ID with their builds, the default first.
func (c *call) taggedBuilds(n name) ([]tagInfo, error) {
	t, defaultErr := c.api.GetTemplate(c.ctx, n.alias())
	if defaultErr != nil && !errors.Is(defaultErr, fault.TemplateNotFound) {
		return nil, defaultErr
	}
	tags, err := c.tagsOf(cmp.Or(t.Alias, n.alias()))
	if err != nil {
		return nil, err
	}
	if t.Alias != "" {
		tags = slices.Insert(tags, 0, client.TemplateTag{Tag: defaultTag, TemplateID: t.TemplateID, CreatedAt: t.CreatedAt})
	} else if defaultErr != nil && len(tags) == 0 {
		return nil, templateNotFound(n.base, defaultErr)
	}
	list, builds := []tagInfo{}, map[string]tagInfo{}
	for _, tag := range tags {
		info, known := builds[tag.TemplateID]
		if !known {
			if info.build, err = c.api.GetTemplate(c.ctx, tag.TemplateID); err == nil {
				info.BuildID, err = c.buildUUID(info.build)
			}
			if errors.Is(err, fault.TemplateNotFound) { // deleted meanwhile, or no longer shared
				continue
			} else if err != nil {
				return nil, err
			}
			builds[tag.TemplateID] = info
		}
		info.Tag, info.CreatedAt = tag.Tag, tag.CreatedAt
		list = append(list, info)
	}
	return list, nil
}

// resolve returns the master's name of the template that n refers to. As on E2B, a build's ID can
// take the place of a tag. An unknown name is returned for the master to reject.
func (c *call) resolve(n name) (string, error) {
	if !n.mayNameBuild() {
		return n.template(), nil
	}
	tags, err := c.taggedBuilds(n)
	if errors.Is(err, fault.TemplateNotFound) || slices.ContainsFunc(tags, func(t tagInfo) bool { return t.Tag == n.tag }) {
		return n.template(), nil
	} else if err != nil {
		return "", err
	}
	if i := slices.IndexFunc(tags, func(t tagInfo) bool { return t.BuildID == n.tag }); i >= 0 {
		return tags[i].build.TemplateID, nil
	}
	j, err := c.api.GetJobOfRequest(c.ctx, buildRequestPrefix+n.tag) // a build that has lost its tags
	if errors.Is(err, fault.JobNotFound) || err == nil && j.Alias != "" && j.Alias != n.alias() {
		return n.template(), nil
	} else if err != nil {
		return "", err
	}
	return j.TemplateID, nil
}

// build returns the template that n refers to.
func (c *call) build(n name) (client.Template, error) {
	id, err := c.resolve(n)
	if err != nil {
		return client.Template{}, err
	}
	return c.api.GetTemplate(c.ctx, id)
}

// readTags reads the body of a request that assigns or removes tags.
func (c *call) readTags() (name, []string, error) {
	var in struct {
		Target string   `json:"target"`
		Name   string   `json:"name"`
		Tags   []string `json:"tags" max:"100"`
	}
	if err := cmp.Or(c.authenticate(), c.read(&in)); err != nil {
		return name{}, nil, err
	}
	n, err := parseName(cmp.Or(in.Target, in.Name))
	if err == nil && len(in.Tags) == 0 {
		err = fault.New(fault.InvalidInput, "tags is empty")
	}
	tags := normalTags(in.Tags)
	return n, tags, cmp.Or(err, template.CheckTags(n.alias(), tags))
}

func (c *call) assignTags() error {
	n, all, err := c.readTags()
	if err != nil {
		return err
	}
	t, err := c.build(n)
	if err != nil {
		return orTemplateNotFound(n.String(), err)
	}
	tags, isDefault := withoutDefault(all)
	if isDefault {
		_, err = c.api.SetTemplateAlias(c.ctx, t.TemplateID, n.alias())
	}
	if err == nil && len(tags) > 0 {
		err = c.api.TagTemplate(c.ctx, client.TagRequest{Name: n.alias(), Tags: tags, TemplateID: t.TemplateID})
	}
	if err != nil {
		return err
	}
	id, err := c.buildUUID(t)
	if err != nil {
		return err
	}
	return c.reply(http.StatusCreated, map[string]any{"buildID": id, "tags": all})
}

func (c *call) removeTags() error {
	n, all, err := c.readTags()
	if err != nil {
		return err
	}
	if _, err := c.anyBuild(n); err != nil {
		return orTemplateNotFound(n.base, err)
	}
	tags, isDefault := withoutDefault(all)
	if isDefault {
		if _, err = c.api.SetTemplateAlias(c.ctx, n.alias(), ""); errors.Is(err, fault.TemplateNotFound) {
			err = nil
		}
	}
	if err == nil && len(tags) > 0 {
		err = c.api.UntagTemplate(c.ctx, n.alias(), tags...)
	}
	return c.done(err)
}

// anyBuild returns the template that n refers to. For a name without a tag, any tag will do.
func (c *call) anyBuild(n name) (client.Template, error) {
	t, err := c.build(n)
	if n.tag != "" || !errors.Is(err, fault.TemplateNotFound) {
		return t, err
	}
	tags, listErr := c.tagsOf(n.alias())
	if len(tags) == 0 {
		return t, cmp.Or(listErr, err)
	}
	return c.api.GetTemplate(c.ctx, tags[0].TemplateID)
}

// deleteBuilds deletes the templates that a name's tags refer to, the default included.
func (c *call) deleteBuilds(n name) error {
	tags, err := c.tagsOf(n.alias())
	if err != nil {
		return err
	}
	err = c.api.DeleteTemplate(c.ctx, n.alias())
	for _, tag := range tags {
		if err != nil && !errors.Is(err, fault.TemplateNotFound) {
			break
		}
		// Use the tag, which no longer exists if the template was already deleted under another tag.
		if err = c.api.DeleteTemplate(c.ctx, tag.Name+":"+tag.Tag); errors.Is(err, fault.TemplateNotFound) {
			err = nil
		}
	}
	return err
}
