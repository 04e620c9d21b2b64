package lifecycle

import (
	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/cubeapi"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/platform/openapi"
)

func (svc *Service) Routes() []httpapi.Route {
	return []httpapi.Route{
		{
			Operation: openapi.Operation{Method: "DELETE", Path: cubeapi.PathSandbox, Tag: "sandboxes", Summary: "Delete a sandbox and wait until it is gone.", In: openapi.JSON(client.SandboxDeleteRequest{}), Out: openapi.JSON(client.Envelope{}), Security: httpapi.AuthAPIKey},
			Access:    httpapi.Write,
			Handler:   svc.serveDelete,
		},
		{
			Operation: openapi.Operation{Method: "GET", Path: cubeapi.PathSandboxList, Tag: "sandboxes", Summary: "List active sandboxes, newest first.", Params: []openapi.Param{{Name: "all", What: "include terminated sandboxes", Type: "boolean"}, httpapi.TenantParam, httpapi.Query("host_id", "filter by host"), httpapi.Query("template_id", "filter by template id or alias"), httpapi.Query("state", "filter by state, such as RUNNING or PAUSED; separate several with commas"), httpapi.Query("label", "filter by label, as key=value; may be repeated"), httpapi.SearchParam("the ID, the host, a label, or the template's ID or alias"), {Name: "count", What: "true: also return total, the number of matches on all pages", Type: "boolean"}, httpapi.Query("created_since", "filter by earliest creation time, in RFC 3339"), httpapi.Query("order", "asc: oldest first; desc is the default"), {Name: "limit", What: "page size, 1 to 1000; without limit and cursor, the list is not paged", Type: "integer"}, httpapi.Query("cursor", "the value of next from the previous page")}, Out: openapi.JSON(client.SandboxListResponse{}), Security: httpapi.AuthAPIKey},
			Access:    httpapi.Read,
			Handler:   svc.serveList,
		},
		{
			Operation: openapi.Operation{Method: "GET", Path: cubeapi.PathSandboxInfo, Tag: "sandboxes", Summary: "Get a sandbox.", Params: []openapi.Param{httpapi.Required("sandbox_id"), {Name: "tokens", What: "true: include its tokens, unless the key is read-only", Type: "boolean"}, {Name: "inspect", What: "false: the stored state only, without querying the host", Type: "boolean"}}, Out: openapi.JSON(client.SandboxResponse{}), Security: httpapi.AuthAPIKey},
			Access:    httpapi.Read,
			Handler:   svc.serveInfo,
		},
		{
			Operation: openapi.Operation{Method: "POST", Path: cubeapi.PathSandboxPause, Tag: "lifecycle", Summary: "Pause a sandbox and wait until its state is saved on its host.", In: openapi.JSON(client.PauseRequest{}), Out: openapi.JSON(client.SandboxResponse{}), Security: httpapi.AuthAPIKey},
			Access:    httpapi.Write,
			Handler:   svc.servePause,
		},
		{
			Operation: openapi.Operation{Method: "POST", Path: cubeapi.PathSandboxResume, Tag: "lifecycle", Summary: "Resume a paused sandbox and wait until it is usable.", In: openapi.JSON(client.ResumeRequest{}), Out: openapi.JSON(client.SandboxResponse{}), Security: httpapi.AuthAPIKey},
			Access:    httpapi.Write,
			Handler:   svc.serveResume,
		},
		{
			Operation: openapi.Operation{Method: "POST", Path: cubeapi.PathSandboxUpdate, Tag: "lifecycle", Summary: "Update a sandbox's network policy, ports or labels.", In: openapi.JSON(client.SandboxUpdateRequest{}), Out: openapi.JSON(client.SandboxResponse{}), Security: httpapi.AuthAPIKey},
			Access:    httpapi.Write,
			Handler:   svc.serveUpdate,
		},
		{
			Operation: openapi.Operation{Method: "POST", Path: cubeapi.PathSandboxTimeout, Tag: "lifecycle", Summary: "Set a sandbox's idle timeout and the action on expiry.", In: openapi.JSON(client.TimeoutRequest{}), Out: openapi.JSON(client.SandboxResponse{}), Security: httpapi.AuthAPIKey},
			Access:    httpapi.Write,
			Handler:   svc.serveTimeout,
		},
		{
			Operation: openapi.Operation{Method: "POST", Path: cubeapi.PathSandboxRefresh, Tag: "lifecycle", Summary: "Restart a sandbox's idle timer.", In: openapi.JSON(client.RefreshRequest{}), Out: openapi.JSON(client.SandboxResponse{}), Security: httpapi.AuthAPIKey},
			Access:    httpapi.Write,
			Handler:   svc.serveRefresh,
		},
		{
			Operation: openapi.Operation{Method: "POST", Path: cubeapi.PathSandboxActivity, Tag: "lifecycle", Summary: "Report sandbox activity. For proxies.", In: openapi.JSON(cubeapi.ActivityRequest{}), Out: openapi.JSON(client.Envelope{}), Security: httpapi.AuthHostToken},
			Handler:   svc.serveActivity,
		},
		{
			Operation: openapi.Operation{Method: "POST", Path: cubeapi.PathSandboxSnapshot, Tag: "lifecycle", Summary: "Snapshot a sandbox without stopping it, and wait until the snapshot is ready.", In: openapi.JSON(client.SnapshotRequest{}), Out: openapi.JSON(client.SnapshotResponse{}), Security: httpapi.AuthAPIKey},
			Access:    httpapi.Write,
			Handler:   svc.serveSnapshot,
		},
		{
			Operation: openapi.Operation{Method: "POST", Path: cubeapi.PathSandboxRollback, Tag: "lifecycle", Summary: "Roll a sandbox back to one of its snapshots and wait until it is usable.", In: openapi.JSON(client.RollbackRequest{}), Out: openapi.JSON(client.SandboxResponse{}), Security: httpapi.AuthAPIKey},
			Access:    httpapi.Write,
			Handler:   svc.serveRollback,
		},
		{
			Operation: openapi.Operation{Method: "GET", Path: cubeapi.PathSnapshots, Tag: "lifecycle", Summary: "List snapshots in order of creation.", Params: []openapi.Param{httpapi.Query("sandbox_id", "filter by sandbox"), httpapi.TenantParam, httpapi.OwnParam, httpapi.Query("name_prefix", "filter by the start of the name"), httpapi.LimitParam, httpapi.Query("cursor", "the value of next from the previous page")}, Out: openapi.JSON(client.SnapshotListResponse{}), Security: httpapi.AuthAPIKey},
			Access:    httpapi.Read,
			Handler:   svc.serveSnapshots,
		},
		{
			Operation: openapi.Operation{Method: "GET", Path: cubeapi.PathSnapshot, Tag: "lifecycle", Summary: "Get a snapshot.", Params: []openapi.Param{httpapi.Required("snapshot_id")}, Out: openapi.JSON(client.SnapshotResponse{}), Security: httpapi.AuthAPIKey},
			Access:    httpapi.Read,
			Handler:   svc.serveSnapshotInfo,
		},
		{
			Operation: openapi.Operation{Method: "DELETE", Path: cubeapi.PathSnapshot, Tag: "lifecycle", Summary: "Delete a snapshot. Sandboxes created from it are not affected.", In: openapi.JSON(client.SnapshotDeleteRequest{}), Out: openapi.JSON(client.Envelope{}), Security: httpapi.AuthAPIKey},
			Access:    httpapi.Write,
			Handler:   svc.serveSnapshotDelete,
		},
	}
}
