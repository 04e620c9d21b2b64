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
}

var buildStatuses = map[string]string{"READY": "ready", "PARTIALLY_READY": "ready", "FAILED": "error"}

func templateOf(t client.Template) templateInfo {
	size := cmp.Or(t.Resources, &client.TemplateResources{})
	names := []string{}
	if t.Alias != "" {
		names = append(names, t.Alias)
	}
	return templateInfo{
		TemplateID: t.TemplateID, BuildID: t.JobID, BuildStatus: cmp.Or(buildStatuses[t.Status], "building"), Aliases: names, Names: names,
		CPUCount: cores(size.MilliCPU), MemoryMB: size.MemBytes >> 20, DiskSizeMB: size.DiskBytes >> 20, EnvdVersion: EnvdVersion, CreatedAt: t.CreatedAt, UpdatedAt: t.CreatedAt,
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

// resolve returns the ID of the template that the path names, or else the snapshots.
func (c *call) resolve() (templateID string, snapshots []client.Snapshot, err error) {
	given := c.r.PathValue("name")
	n, err := parseName(given)
	if err != nil {
		return "", nil, err
	}
	if n.canBeTemplate() {
		if t, err := c.api.GetTemplate(c.ctx, n.base); !errors.Is(err, fault.TemplateNotFound) {
			return t.TemplateID, nil, err
		}
	}
	if snapshots, err = c.findSnapshots(n); errors.Is(err, fault.SnapshotNotFound) {
		err = templateNotFound(given, err)
	}
	return "", snapshots, err
}

func (c *call) templateByAlias() error {
	id, snapshots, err := c.resolve()
	if err != nil {
		return err
	}
	if id == "" {
		id = snapshots[len(snapshots)-1].SnapshotID
	}
	return c.reply(http.StatusOK, map[string]any{"templateID": id, "public": false})
}

// deleteTemplate deletes a template or a snapshot, which E2B does not tell apart.
func (c *call) deleteTemplate() error {
	// A named snapshot's id has a tag, and a template may have taken the same name since.
	if n, err := parseName(c.r.PathValue("name")); err == nil && n.tag != "" {
		snapshots, err := c.findSnapshots(n)
		if err == nil {
			return c.done(c.deleteSnapshots(snapshots))
		}
		if !errors.Is(err, fault.SnapshotNotFound) {
			return err
		}
	}
	id, snapshots, err := c.resolve()
	if err != nil {
		return err
	}
	if id == "" {
		return c.done(c.deleteSnapshots(snapshots))
	}
	return c.done(c.api.DeleteTemplate(c.ctx, id))
}
