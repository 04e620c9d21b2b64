package workspacehttp

import (
	"cmp"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/tenant"
	"github.com/paddock-dev/paddock/internal/workspaces/cloud"
	"github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

// Tenant is a team, with its one space.
type Tenant struct {
	ID             workspace.TenantID `json:"id"`             // the tenant's ID
	Name           string             `json:"name"`           // a name for display
	Slug           string             `json:"slug"`           // names it in paths: 1 to 63 lowercase letters, digits and dashes
	DefaultSpaceID workspace.TenantID `json:"defaultSpaceId"` // the ID of its space, which equals its own
	CreatedAt      string             `json:"createdAt"`      // when it was created
}

func showTenant(_ *request, t *workspace.Tenant) Tenant {
	return Tenant{ID: t.ID, Name: t.Name, Slug: t.Slug, DefaultSpaceID: t.ID, CreatedAt: showTime(t.Created)}
}

// CreateTenantRequest names a new tenant. A credential can create only the
// tenant that it names.
type CreateTenantRequest struct {
	Name string `json:"name" api:"required"` // a name for display
	Slug string `json:"slug" api:"required"` // names it in paths: 1 to 63 lowercase letters, digits and dashes
}

func createTenant(r *request, in CreateTenantRequest) cloud.CreateTenant {
	// Otherwise any gateway user could become administrator of a tenant that other credentials refer to.
	if r.caller.Tenant = tenant.IDOf(in.Slug); r.caller.Tenant != r.principal.tenant {
		r.reject(&fault.Error{
			Code: fault.TenantForbidden, Message: "creating a tenant requires a credential for that tenant",
			Remedy: "add a key for the new slug to workspace_api.keys, or use a token with it as the tenant claim",
		})
	}
	return cloud.CreateTenant{Name: in.Name, Slug: in.Slug}
}

func getTenant(*request) cloud.GetTenant { return cloud.GetTenant{} }

const (
	roleAdmin, roleMember        = "admin", "member"
	statusActive, statusDisabled = "active", "disabled"
)

// Member is a user's membership in a tenant.
type Member struct {
	UserID workspace.UserID `json:"userId"`                        // the user's ID
	Role   string           `json:"role" enum:"admin,member"`      // an administrator also manages members, models, agents and credentials
	Status string           `json:"status" enum:"active,disabled"` // a disabled member has no access
}

// MemberList is a page of members.
type MemberList page[Member]

func showMember(_ *request, m *workspace.Member) Member {
	out := Member{UserID: m.User, Role: roleMember, Status: statusActive}
	if m.Admin {
		out.Role = roleAdmin
	}
	if m.Disabled {
		out.Status = statusDisabled
	}
	return out
}

func listMembers(r *request) cloud.ListMembers { return cloud.ListMembers{Page: r.page()} }

// MemberRequest replaces a member's role and status.
type MemberRequest struct {
	Role   string `json:"role" api:"required" enum:"admin,member"` // an administrator also manages members, models, agents and credentials
	Status string `json:"status" enum:"active,disabled"`           // a disabled member has no access; default: active
}

func setMember(r *request, in MemberRequest) cloud.SetMember {
	return cloud.SetMember{
		User:     workspace.UserID(r.PathValue("user")),
		Admin:    r.oneOf("role", in.Role, roleAdmin, roleMember) == roleAdmin,
		Disabled: r.oneOf("status", cmp.Or(in.Status, statusActive), statusActive, statusDisabled) == statusDisabled,
	}
}

// Plugin is one version of a plugin, with either Universal or Targets.
type Plugin struct {
	Identifier    string              `json:"identifier"`                 // the plugin's ID
	PluginVersion string              `json:"pluginVersion"`              // the plugin's version
	Universal     *Download           `json:"universal,omitempty"`        // one package for all platforms
	Targets       []Download          `json:"targets,omitempty" max:"16"` // a package for each platform
	Agent         *AgentConfiguration `json:"agent,omitempty"`            // set if the plugin is an agent
}

// Download is a plugin's package.
type Download struct {
	Target string `json:"target,omitempty"` // the platform's target triple; empty for a universal package
	URL    string `json:"url"`              // where to download it
	SHA256 string `json:"sha256"`           // SHA-256 of the content, in hex
}

// AgentConfiguration identifies the declaration of an agent plugin.
type AgentConfiguration struct {
	AgentID           string `json:"agentId"`           // the agent that the plugin declares
	DeclarationDigest string `json:"declarationDigest"` // digest of that declaration
}

// PluginList is a page of the catalog.
type PluginList page[Plugin]

func showPlugin(p workspace.Plugin) Plugin {
	return Plugin{
		Identifier: p.ID, PluginVersion: p.Version, Universal: (*Download)(p.Universal), Agent: (*AgentConfiguration)(p.Agent),
		Targets: mapSlice(p.Targets, func(d workspace.Download) Download { return Download(d) }),
	}
}

func showCatalogEntry(_ *request, e *workspace.CatalogEntry) Plugin { return showPlugin(e.Plugin) }

func listCatalog(r *request) cloud.ListCatalog { return cloud.ListCatalog{Page: r.page()} }

func publishPlugin(_ *request, in Plugin) cloud.PublishPlugin {
	return cloud.PublishPlugin{Plugin: workspace.Plugin{
		ID: in.Identifier, Version: in.PluginVersion,
		Universal: (*workspace.Download)(in.Universal), Agent: (*workspace.AgentConfiguration)(in.Agent),
		Targets: mapSlice(in.Targets, func(d Download) workspace.Download { return workspace.Download(d) }),
	}}
}

// Selection is the set of plugins to install in every Workspace of a space.
type Selection struct {
	Items   []Plugin `json:"items"`   // the selected plugins
	Version int64    `json:"version"` // increases when it changes
}

func showSelection(_ *request, t *workspace.Tenant) Selection {
	return Selection{Items: mapSlice(t.Plugins, showPlugin), Version: t.Version}
}

// SelectionRequest changes a Selection. Version is the expected Selection.Version.
type SelectionRequest struct {
	Identifier    string `json:"identifier" api:"required"` // the plugin's ID
	PluginVersion string `json:"pluginVersion"`             // needed to select, ignored to deselect
	Version       int64  `json:"version" api:"required"`    // the resource's current version; a stale one gets 409
}

func selectPlugin(r *request, in SelectionRequest) cloud.SelectPlugin {
	if in.PluginVersion == "" {
		r.reject(badField(fault.InvalidInput, "pluginVersion", "is missing"))
	}
	return cloud.SelectPlugin{Plugin: in.Identifier, PluginVersion: in.PluginVersion, Version: in.Version}
}

func deselectPlugin(_ *request, in SelectionRequest) cloud.DeselectPlugin {
	return cloud.DeselectPlugin{Plugin: in.Identifier, Version: in.Version}
}
