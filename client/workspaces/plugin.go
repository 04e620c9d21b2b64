package workspaces

import (
	"context"
	"net/http"
)

// Plugin is one version of a plugin. It has either Universal or Targets.
type Plugin struct {
	// Identifier is namespace/name.
	Identifier    string           `json:"identifier"`
	PluginVersion string           `json:"pluginVersion"`
	Universal     *PluginDownload  `json:"universal,omitempty"`
	Targets       []PluginDownload `json:"targets,omitempty"`
	Agent         *PluginAgent     `json:"agent,omitempty"`
}

// PluginDownload is a plugin's package.
type PluginDownload struct {
	// Target is a target triple, and empty in a universal download.
	Target string `json:"target,omitempty"`
	URL    string `json:"url"`
	SHA256 string `json:"sha256"`
}

// PluginAgent identifies the declaration of an agent plugin.
type PluginAgent struct {
	AgentID           string `json:"agentId"`
	DeclarationDigest string `json:"declarationDigest"`
}

// PluginSelection is the plugins that every Workspace of the tenant installs.
type PluginSelection struct {
	Items   []Plugin `json:"items"`
	Version int64    `json:"version"`
}

func (c *Client) pluginsPath() string { return apiPath("spaces", c.tenant, "plugins") }

// PublishPlugin adds a plugin version to the tenant's catalog. Like the other changes of plugins,
// it is for administrators.
func (c *Client) PublishPlugin(ctx context.Context, p Plugin) (Plugin, error) {
	return callFor[Plugin](ctx, c, http.MethodPost, c.pluginsPath()+"/catalog", p)
}

// ListPlugins returns the tenant's catalog.
func (c *Client) ListPlugins(ctx context.Context) ([]Plugin, error) {
	return listAll[Plugin](ctx, c, c.pluginsPath()+"/catalog")
}

// GetPluginSelection returns the selected plugins.
func (c *Client) GetPluginSelection(ctx context.Context) (PluginSelection, error) {
	return callFor[PluginSelection](ctx, c, http.MethodGet, c.pluginsPath(), nil)
}

// SelectPlugin has a version from the catalog installed in the tenant's Workspaces, in place of any
// other version. The installations happen in the background.
func (c *Client) SelectPlugin(ctx context.Context, identifier, version string) (PluginSelection, error) {
	return c.changeSelection(ctx, http.MethodPost, identifier, version)
}

// DeselectPlugin has a plugin removed from the tenant's Workspaces.
func (c *Client) DeselectPlugin(ctx context.Context, identifier string) (PluginSelection, error) {
	return c.changeSelection(ctx, http.MethodDelete, identifier, "")
}

func (c *Client) changeSelection(ctx context.Context, method, identifier, version string) (PluginSelection, error) {
	return withCurrentVersion(func() (PluginSelection, error) {
		s, err := c.GetPluginSelection(ctx)
		if err != nil {
			return s, err
		}
		body := map[string]any{"identifier": identifier, "pluginVersion": version, "version": s.Version}
		return callFor[PluginSelection](ctx, c, method, c.pluginsPath(), body)
	})
}
