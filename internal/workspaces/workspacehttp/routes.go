package workspacehttp

import (
	"net/http"
	"slices"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/openapi"
	"github.com/paddock-dev/paddock/internal/workspaces/cloud"
	"github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

const (
	tenantsPath   = "/api/v1/tenants"
	tenantPath    = tenantsPath + "/{tenant}"
	spacePath     = tenantPath + "/spaces/{space}"
	projectPath   = tenantPath + "/projects/{project}"
	workspacePath = tenantPath + "/workspaces/{workspace}"
	operationPath = tenantPath + "/operations/{operation}"
	runPath       = tenantPath + "/runs/{run}"
)

// routes defines the API. Each route has one function that builds the cloud request and one that converts
// its response. The OpenAPI document takes its types from their signatures.
func routes() []route {
	const post, put, del = http.MethodPost, http.MethodPut, http.MethodDelete
	const ok, created, accepted = http.StatusOK, http.StatusCreated, http.StatusAccepted
	return slices.Concat(
		tagged("tenants",
			write(post, tenantsPath, created, "Create a tenant and its space, with the caller as administrator", createTenant, showTenant),
			read(tenantPath, "Get a tenant", getTenant, showTenant),
			read(tenantPath+"/members", "List members", listMembers, showPage[MemberList](showMember)).paged(),
			write(put, tenantPath+"/members/{user}", ok, "Add or change a member (administrators)", setMember, showMember),
		),
		tagged("plugins",
			read(spacePath+"/plugins/catalog", "List the plugin catalog", listCatalog, showPage[PluginList](showCatalogEntry)).paged(),
			write(post, spacePath+"/plugins/catalog", created, "Publish a plugin version (administrators)", publishPlugin, showCatalogEntry),
			read(spacePath+"/plugins", "Get the selected plugins", getTenant, showSelection),
			write(post, spacePath+"/plugins", ok, "Select a plugin (administrators)", selectPlugin, showSelection),
			write(del, spacePath+"/plugins", ok, "Deselect a plugin (administrators)", deselectPlugin, showSelection),
		),
		tagged("projects",
			write(post, tenantPath+"/projects", accepted, "Create a Project and its main Workspace", createProject, showProjectChange),
			write(post, spacePath+"/projects", accepted, "Create a Project in a space", createProject, showProjectChange),
			read(tenantPath+"/projects", "List Projects", listProjects, showPage[ProjectList](showProject)).paged(),
			read(spacePath+"/projects", "List the Projects of a space", listProjects, showPage[ProjectList](showProject)).paged(),
			read(projectPath, "Get a Project", getProject, showProject),
			write(del, projectPath, accepted, "Delete a Project whose Workspaces are all unused", deleteProject, showProjectChange),
			retiredClones(),
		),
		tagged("operations",
			read(projectPath+"/operations", "List a Project's operations", listOperations, showPage[OperationList](showOperation)).paged(),
			read(operationPath, "Get an operation", getOperation, showOperation),
			write(post, operationPath+"/retry", accepted, "Retry a waiting or blocked operation", retryOperation, showOperation),
		),
		tagged("workspaces",
			write(post, projectPath+"/workspaces", accepted, "Create a Workspace", createWorkspace, showChange),
			read(projectPath+"/workspaces", "List a Project's Workspaces", listWorkspaces, showPage[WorkspaceList](showWorkspace)).paged(),
			read(workspacePath, "Get a Workspace", getWorkspace, showWorkspace),
			write(post, workspacePath+"/start", accepted, "Start a Workspace", change(workspace.Start), showChange),
			write(post, workspacePath+"/stop", accepted, "Stop a Workspace", change(workspace.Stop), showChange),
			write(post, workspacePath+"/restart", accepted, "Restart a Workspace", change(workspace.Restart), showChange),
			write(del, workspacePath, accepted, "Delete a Workspace and its data", change(workspace.DeleteWorkspace), showChange),
			write(post, workspacePath+"/administrative-stop", accepted, "Stop a Workspace without a control session (administrators)", adminStop, showChange),
			write(post, workspacePath+"/force-stop", accepted, "Force a Workspace to stop, even if it is busy (administrators)", forceStop, showForceStop),
			read(workspacePath+"/force-stop", "Get the latest force stop", getForceStop, showForceStop),
		),
		tagged("control",
			read(workspacePath+"/control", "Get a Workspace's runtime control", getWorkspace, showControl),
			write(post, workspacePath+"/control/acquire", ok, "Start a control session", acquireControl, showControl),
			write(post, workspacePath+"/control/renew", ok, "Extend a control session", renewControl, showControl),
			write(post, workspacePath+"/control/release", ok, "End a control session", releaseControl, showControl),
		),
		tagged("agents",
			write(put, tenantPath+"/models/{name}", ok, "Add or replace a model (administrators)", putModel, showModel),
			write(post, tenantPath+"/models/{name}/rules", ok, "Drop or pass fields and types of a model's requests (administrators)", changeModelRules, showModel),
			read(tenantPath+"/models", "List models", listModels, showPage[ModelList](showModel)).paged(),
			read(tenantPath+"/models/{name}", "Get a model", getModel, showModel),
			write(del, tenantPath+"/models/{name}", ok, "Delete a model (administrators)", deleteModel, showModel),
			modelTestRoute(),
			write(put, tenantPath+"/credentials/{name}", ok, "Add or replace a Git credential (administrators)", putCredential, showCredential),
			read(tenantPath+"/credentials", "List Git credentials", listCredentials, showPage[CredentialList](showCredential)).paged(),
			write(del, tenantPath+"/credentials/{name}", ok, "Delete a Git credential (administrators)", deleteCredential, showCredential),
			write(put, tenantPath+"/agents/{name}", ok, "Add or replace an agent from an uploaded package (administrators)", putAgent, showAgent),
			read(tenantPath+"/agents", "List agents", listAgents, showPage[AgentList](showAgent)).paged(),
			write(del, tenantPath+"/agents/{name}", ok, "Delete an agent (administrators)", deleteAgent, showAgent),
		),
		tagged("runs",
			write(post, tenantPath+"/runs", accepted, "Run an agent on a repository", startRun, showRun).withPrompt(),
			draftRunRoute(),
			read(tenantPath+"/runs", "List all runs, newest first", listTenantRuns, showPage[RunList](showRun)).paged().
				withParam("show", "active, finished, failed, or all (default)").
				withParam("q", "words that must each occur in the ID, the start of the prompt, the repository or its name, the branch, the agent or the model, in any case"),
			write(post, tenantPath+"/issues/{issue}/runs", accepted, "Run an agent on an issue", createRun, showRun).withPrompt(),
			write(post, tenantPath+"/workflows/{workflow}/runs", accepted, "Run an agent for a workflow", createRun, showRun).withPrompt(),
			read(tenantPath+"/issues/{issue}/runs", "List an issue's runs", listRuns, showPage[RunList](showRun)).paged(),
			read(tenantPath+"/workflows/{workflow}/runs", "List a workflow's runs", listRuns, showPage[RunList](showRun)).paged(),
			read(runPath, "Get a run", getRun, showRun),
			write(post, runPath+"/cancel", accepted, "Cancel a run", cancelRun, showRun),
			write(post, runPath+"/publish", accepted, "Push a run's Revision and open or update its draft pull request", publishRun, showRun),
			write(del, runPath, accepted, "Delete a run", deleteRun, showRun),
			read(runPath+"/thread", "Read a thread; the cursor is the seq of an entry", readThread, showThread).paged(),
			write(post, runPath+"/thread/messages", accepted, "Queue a message for the agent", sendMessage, showThread).withPrompt(),
			write(post, runPath+"/thread/end", accepted, "Ask the agent to finish", endThread, showRun),
			eventsRoute(),
		),
		tagged("files", append(fileRoutes(), verifyRoute())...),
	)
}

// route is one API endpoint.
type route struct {
	openapi.Operation
	maxBody int64
	run     func(*request, *cloud.Store) (any, error)
	raw     rawFunc // if set, used instead of run
	files   bool    // returns file contents, which read-only keys may not access
}

func read[R cloud.Request[A], A, Out any](path, summary string, build func(*request) R, show func(*request, A) Out) route {
	var out Out
	return route{
		Operation: openapi.Operation{Method: http.MethodGet, Path: path, Summary: summary, Status: []int{http.StatusOK}, Out: openapi.JSON(out)},
		run: func(r *request, s *cloud.Store) (any, error) {
			req := build(r)
			if r.err != nil {
				return nil, r.err
			}
			resp, err := cloud.DoRequest(r.Context(), s, r.caller, req)
			if err != nil {
				return nil, err
			}
			return show(r, resp), nil
		},
	}
}

func write[R cloud.Request[A], In, A, Out any](
	method, path string, status int, summary string, build func(*request, In) R, show func(*request, A) Out,
) route {
	rt := read(path, summary, func(r *request) R {
		var in In
		r.reject(r.decode(&in))
		return build(r, in)
	}, show)
	rt.Method, rt.Status, rt.In, rt.maxBody = method, []int{status}, openapi.JSON(new(In)), maxBody
	rt.Params = []openapi.Param{{Name: headerKey, Header: true, Required: true, Description: "1 to 200 bytes; repeating a key replays the first response"}}
	return rt
}

func retiredClones() route {
	return route{
		Operation: openapi.Operation{
			Method: http.MethodPost, Path: tenantPath + "/clones", Summary: "Retired: create a Project instead",
			Status: []int{fault.RuntimeScopeRequired.HTTPStatus()}, Out: openapi.JSON(Refusal{}),
		},
		run: func(*request, *cloud.Store) (any, error) {
			return nil, fault.New(fault.RuntimeScopeRequired, "cannot clone a repository for a tenant")
		},
	}
}

func (rt route) paged() route {
	rt.Params = []openapi.Param{
		{Name: "limit", Type: "integer", Description: "1 to 100; default 50"},
		{Name: "after", Description: "nextCursor of the previous page; the last page has an empty nextCursor"},
	}
	return rt
}

func (rt route) withParam(name, what string) route {
	rt.Params = append(rt.Params, openapi.Param{Name: name, Description: what})
	return rt
}

func (rt route) withPrompt() route {
	rt.maxBody = maxMessageBody
	return rt
}

func (rt route) withFiles() route {
	rt.files = true
	return rt
}

func tagged(tag string, list ...route) []route {
	for i := range list {
		list[i].Tag, list[i].Security = tag, "user"
	}
	return list
}

// VersionRequest is the body of a write that needs only the resource's version.
type VersionRequest struct {
	Version int64 `json:"version" api:"required"` // the resource's current version; a stale one gets 409
}

// page is the shape of every list. NextCursor is empty on the last page.
type page[T any] struct {
	Items      []T    `json:"items"`      // the items of this page
	NextCursor string `json:"nextCursor"` // the value of after for the next page; empty on the last
}

// showPage returns a function that converts a list to the named page type L.
func showPage[L ~struct {
	Items      []T    `json:"items"`
	NextCursor string `json:"nextCursor"`
}, A, T any](show func(*request, A) T) func(*request, cloud.List[A]) L {
	return func(r *request, list cloud.List[A]) L {
		return L{mapSlice(list.Items, func(a A) T { return show(r, a) }), list.Next}
	}
}

// mapSlice converts each item of list. It never returns nil, which JSON would encode as null.
func mapSlice[A, T any](list []A, convert func(A) T) []T {
	out := make([]T, len(list))
	for i, a := range list {
		out[i] = convert(a)
	}
	return out
}

func showTime(t time.Time) string { return t.UTC().Format("2006-01-02T15:04:05.000Z") }
