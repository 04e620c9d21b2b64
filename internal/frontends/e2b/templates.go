package e2b

import (
	"cmp"
	"errors"
	"net/http"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
)

// templateInfo is E2B's template. Paddock does not count builds or sandboxes per template, so the
// fields for those, which clients require, keep their zero values.
type templateInfo struct {
	TemplateID    string    `json:"templateID"`
	BuildID       string    `json:"buildID"`
	BuildStatus   string    `json:"buildStatus"`
	Aliases       []string  `json:"aliases"`
	Names         []string  `json:"names"`
	Public        bool      `json:"public"`
	CPUCount      int64     `json:"cpuCount"`
	MemoryMB      int64     `json:"memoryMB"`
	DiskSizeMB    int64     `json:"diskSizeMB"`
	EnvdVersion   string    `json:"envdVersion"`
	CreatedAt     string    `json:"createdAt"`
	UpdatedAt     string    `json:"updatedAt"`
	CreatedBy     *struct{} `json:"createdBy"`
	LastSpawnedAt *string   `json:"lastSpawnedAt"`
	SpawnCount    int       `json:"spawnCount"`
	BuildCount    int       `json:"buildCount"`

	// Only CubeSandbox has these.
	Status       string           `json:"status"`
	LastError    string           `json:"lastError,omitempty"`
	ImageInfo    string           `json:"imageInfo,omitempty"`
	InstanceType string           `json:"instanceType,omitempty"`
	JobID        string           `json:"jobID,omitempty"`
	Replicas     []client.Replica `json:"replicas,omitempty"`
}

var buildStatuses = map[string]string{"READY": "ready", "PARTIALLY_READY": "ready", "FAILED": "error"}

func templateOf(t client.Template) templateInfo {
	size := cmp.Or(t.Resources, &client.TemplateResources{})
	names := []string{}
	if t.Alias != "" {
		names = append(names, t.Alias)
	}
	return templateInfo{
		TemplateID: t.TemplateID, BuildID: t.JobID, BuildStatus: cmp.Or(buildStatuses[t.Status], "building"), Aliases: names, Names: names, Public: t.Shared,
		CPUCount: cores(size.MilliCPU), MemoryMB: size.MemBytes >> 20, DiskSizeMB: size.DiskBytes >> 20, EnvdVersion: EnvdVersion, CreatedAt: t.CreatedAt, UpdatedAt: t.CreatedAt,
		Status: t.Status, LastError: printable(t.LastError), ImageInfo: t.ImageInfo, InstanceType: t.InstanceType, JobID: t.JobID, Replicas: t.Replicas,
	}
}

func (c *call) listTemplates() error {
	all, err := c.api.ListTemplates(c.ctx, client.TemplateQuery{})
	if err != nil {
		return err
	}
	list := []templateInfo{}
	for _, t := range all {
		if t.Status != "DELETING" {
			list = append(list, templateOf(t))
		}
	}
	return c.reply(http.StatusOK, list)
}

// listTemplatesV2 responds with one page. As in the response to a build, a name is also the ID.
func (c *call) listTemplatesV2() error {
	limit, err := c.number("limit", maxPage, 1, maxPage)
	if err != nil {
		return err
	}
	page, next, err := c.api.ListTemplatesPage(c.ctx, client.TemplateQuery{Limit: int(limit), Cursor: c.query("nextToken")})
	if err != nil {
		return err
	}
	list := []templateInfo{}
	for _, t := range page {
		if t.TemplateID = cmp.Or(t.Alias, t.TemplateID); t.Status != "DELETING" {
			list = append(list, templateOf(t))
		}
	}
	return c.replyPage(list, next)
}

func (c *call) templateByAlias() error {
	given := c.r.PathValue("name")
	var t client.Template
	snapshots, err := c.lookUp(given, func(n name) (err error) {
		t, err = c.anyBuild(n)
		return err
	})
	if err != nil {
		return orTemplateNotFound(given, err)
	}
	if len(snapshots) > 0 {
		t = client.Template{TemplateID: snapshots[len(snapshots)-1].SnapshotID}
	}
	return c.reply(http.StatusOK, map[string]any{"templateID": t.TemplateID, "public": t.Shared})
}

// deleteTemplate deletes a template or a snapshot, which E2B does not tell apart. A name with a
// namespace or a tag deletes only a snapshot, so that a repeated request cannot delete a template.
func (c *call) deleteTemplate() error {
	given := c.r.PathValue("name")
	snapshots, err := c.lookUp(given, func(n name) error {
		if n.namespace != "" || n.tag != "" {
			return fault.TemplateNotFound
		}
		return c.deleteBuilds(n)
	})
	if err != nil {
		return orTemplateNotFound(given, err)
	}
	return c.done(c.deleteSnapshots(snapshots))
}

// orTemplateNotFound converts a not-found error to E2B's wording, and returns other errors unchanged.
func orTemplateNotFound(name string, err error) error {
	if errors.Is(err, fault.TemplateNotFound) || errors.Is(err, fault.SnapshotNotFound) {
		return templateNotFound(name, err)
	}
	return err
}
