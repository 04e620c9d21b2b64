package e2b

import (
	"cmp"
	"math"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
)

type buildInfo struct {
	BuildID     string   `json:"buildID"`
	Status      string   `json:"status"`
	Tags        []string `json:"tags,omitempty"`
	CPUCount    int64    `json:"cpuCount"`
	MemoryMB    int64    `json:"memoryMB"`
	DiskSizeMB  int64    `json:"diskSizeMB"`
	EnvdVersion string   `json:"envdVersion"`
	CreatedAt   string   `json:"createdAt"`
	UpdatedAt   string   `json:"updatedAt"`
}

func buildOf(id string, build client.Template) buildInfo {
	t := templateOf(build)
	return buildInfo{
		BuildID: id, Status: t.BuildStatus, CPUCount: t.CPUCount, MemoryMB: t.MemoryMB, DiskSizeMB: t.DiskSizeMB,
		EnvdVersion: t.EnvdVersion, CreatedAt: t.CreatedAt, UpdatedAt: t.UpdatedAt,
	}
}

// templateDetail describes a template, and the build from which a create without a tag starts.
func (c *call) templateDetail() error {
	n, err := parseName(c.r.PathValue("name"))
	if err != nil {
		return err
	}
	n.tag = ""
	t, err := c.anyBuild(n)
	if err != nil {
		return orTemplateNotFound(n.base, err)
	}
	id, err := c.buildUUID(t)
	if err != nil {
		return err
	}
	var out struct {
		templateInfo
		IsDefault    bool       `json:"isDefault"` // one of E2B's own templates
		DefaultBuild *buildInfo `json:"defaultBuild,omitempty"`
	}
	if build := buildOf(id, t); n.alias() != t.Alias && n.alias() != t.TemplateID {
		t.Alias = n.alias() // the name has only other tags
	} else if build.Status == "ready" {
		out.DefaultBuild = &build
	}
	t.TemplateID = cmp.Or(t.Alias, t.TemplateID)
	out.templateInfo = templateOf(t)
	return c.reply(http.StatusOK, out)
}

// templateWithBuilds describes a template, with a page of its builds.
func (c *call) templateWithBuilds() error {
	n, err := parseName(c.r.PathValue("name"))
	if err != nil {
		return err
	}
	t, err := c.anyBuild(n)
	if err != nil {
		return orTemplateNotFound(n.base, err)
	}
	tags := []tagInfo{{BuildID: t.JobID, build: t}} // for CubeSandbox, a build is a job
	if !c.cube {
		if tags, err = c.taggedBuilds(n); err == nil && len(tags) == 0 { // a template without a name
			tags = []tagInfo{{build: t}}
			tags[0].BuildID, err = c.buildUUID(t)
		}
		if err != nil {
			return err
		}
	}
	builds, next, err := c.pageOfBuilds(tags)
	if err != nil {
		return err
	}
	return c.replyPage(struct {
		templateInfo
		Builds []buildInfo `json:"builds"`
	}{templateOf(t), builds}, next)
}

// readyTags returns the tags of the template in the path whose builds are ready.
func (c *call) readyTags() ([]tagInfo, error) {
	n, err := parseName(c.r.PathValue("name"))
	if err != nil {
		return nil, err
	}
	tags, err := c.taggedBuilds(n)
	return slices.DeleteFunc(tags, func(t tagInfo) bool { return buildStatuses[t.build.Status] != "ready" }), err
}

func (c *call) countTags() error {
	tags, err := c.readyTags()
	if err != nil {
		return err
	}
	return c.reply(http.StatusOK, map[string]int{"total": len(tags)})
}

func (c *call) tagExists() error {
	tag := strings.ToLower(c.query("tag"))
	if tag == "" {
		return fault.New(fault.InvalidInput, "tag is missing")
	}
	tags, err := c.readyTags()
	if err != nil {
		return err
	}
	return c.reply(http.StatusOK, map[string]any{"exists": slices.ContainsFunc(tags, func(t tagInfo) bool { return t.Tag == tag }), "normalizedTag": tag})
}

// listOfTemplate lists a template's tags or builds.
func (c *call) listOfTemplate() error {
	part := c.r.PathValue("part")
	if part != "tags" && part != "builds" {
		return fault.New(fault.NotFound, "no such path: %.256q", c.r.URL.Path)
	}
	n, err := parseName(c.r.PathValue("name"))
	if err != nil {
		return err
	}
	tags, err := c.taggedBuilds(n)
	if err != nil {
		return err
	}
	if part == "tags" {
		return c.reply(http.StatusOK, tags)
	}
	builds, next, err := c.pageOfBuilds(tags)
	if err != nil {
		return err
	}
	return c.replyPage(builds, next)
}

// pageOfBuilds returns a page of the builds that have the tags, newest first.
func (c *call) pageOfBuilds(tags []tagInfo) (_ []buildInfo, next string, _ error) {
	limit, limitErr := c.number("limit", maxPage, 1, maxPage)
	offset, offsetErr := c.number("nextToken", 0, 0, math.MaxInt32)
	if err := cmp.Or(limitErr, offsetErr); err != nil {
		return nil, "", err
	}
	builds := []buildInfo{}
	for _, tag := range tags {
		i := slices.IndexFunc(builds, func(b buildInfo) bool { return b.BuildID == tag.BuildID })
		if i < 0 {
			i, builds = len(builds), append(builds, buildOf(tag.BuildID, tag.build))
		}
		if tag.Tag != "" {
			builds[i].Tags = append(builds[i].Tags, tag.Tag)
		}
	}
	builds = slices.DeleteFunc(builds, func(b buildInfo) bool { return !c.selects("statuses", b.Status) || !c.selects("tags", b.Tags...) })
	slices.SortStableFunc(builds, func(a, b buildInfo) int { return timeOf(b.CreatedAt).Compare(timeOf(a.CreatedAt)) })
	if builds = builds[min(int(offset), len(builds)):]; len(builds) > int(limit) {
		return builds[:limit], strconv.FormatInt(offset+limit, 10), nil
	}
	return builds, "", nil
}

// selects reports whether a list in the query is absent, or has one of the values.
func (c *call) selects(parameter string, values ...string) bool {
	given := strings.Join(c.r.URL.Query()[parameter], ",")
	return given == "" || slices.ContainsFunc(strings.Split(given, ","), func(v string) bool { return slices.Contains(values, v) })
}
