package lifecycle

import (
	"github.com/paddock-dev/paddock/internal/cubeapi"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/platform/openapi"
)

// Routes returns the HTTP routes that the Service serves.
func (svc *Service) Routes() []httpapi.Route {
	return []httpapi.Route{
		{
			Operation: openapi.Operation{Method: "DELETE", Path: cubeapi.PathSandbox, Tag: "sandboxes", Summary: "Ends a sandbox; answers when it is gone.", In: openapi.JSON(cubeapi.SandboxDeleteRequest{}), Out: openapi.JSON(cubeapi.Envelope{}), Security: httpapi.AuthAPIKey},
			Handler:   svc.serveDelete,
		},
		{
			Operation: openapi.Operation{Method: "GET", Path: cubeapi.PathSandboxList, Tag: "sandboxes", Summary: "The sandboxes that live, newest first.", Params: []openapi.Param{{Name: "all", What: "also those that ended", Type: "boolean"}, httpapi.Query("host_id", "only those"), httpapi.Query("template_id", "only those, by id or alias"), httpapi.Query("state", "only those: RUNNING, PAUSED..., several with commas"), httpapi.Query("label", "only those with it, as key=value; may be given several times"), {Name: "limit", What: "rows of a page: 1 to 1000; without limit and cursor all come", Type: "integer"}, httpapi.Query("cursor", "next of the page before")}, Out: openapi.JSON(cubeapi.SandboxListAnswer{}), Security: httpapi.AuthAPIKey},
			Handler:   svc.serveList,
		},
		{
			Operation: openapi.Operation{Method: "GET", Path: cubeapi.PathSandboxInfo, Tag: "sandboxes", Summary: "One sandbox.", Params: []openapi.Param{httpapi.Required("sandbox_id"), {Name: "tokens", What: "true: with its tokens", Type: "boolean"}, {Name: "inspect", What: "false: the stored state only, without asking the host", Type: "boolean"}}, Out: openapi.JSON(cubeapi.SandboxAnswer{}), Security: httpapi.AuthAPIKey},
			Handler:   svc.serveInfo,
		},
		{
			Operation: openapi.Operation{Method: "POST", Path: cubeapi.PathSandboxPause, Tag: "lives", Summary: "Keeps a sandbox on the disk of its host; answers when it is kept.", In: openapi.JSON(cubeapi.PauseRequest{}), Out: openapi.JSON(cubeapi.SandboxAnswer{}), Security: httpapi.AuthAPIKey},
			Handler:   svc.servePause,
		},
		{
			Operation: openapi.Operation{Method: "POST", Path: cubeapi.PathSandboxResume, Tag: "lives", Summary: "Brings a paused sandbox back; answers when it is usable.", In: openapi.JSON(cubeapi.ResumeRequest{}), Out: openapi.JSON(cubeapi.SandboxAnswer{}), Security: httpapi.AuthAPIKey},
			Handler:   svc.serveResume,
		},
		{
			Operation: openapi.Operation{Method: "POST", Path: cubeapi.PathSandboxUpdate, Tag: "lives", Summary: "Changes what a sandbox may reach, its ports or its labels.", In: openapi.JSON(cubeapi.SandboxUpdateRequest{}), Out: openapi.JSON(cubeapi.SandboxAnswer{}), Security: httpapi.AuthAPIKey},
			Handler:   svc.serveUpdate,
		},
		{
			Operation: openapi.Operation{Method: "POST", Path: cubeapi.PathSandboxTimeout, Tag: "lives", Summary: "Says how long nobody may use a sandbox, and what follows.", In: openapi.JSON(cubeapi.TimeoutRequest{}), Out: openapi.JSON(cubeapi.SandboxAnswer{}), Security: httpapi.AuthAPIKey},
			Handler:   svc.serveTimeout,
		},
		{
			Operation: openapi.Operation{Method: "POST", Path: cubeapi.PathSandboxRefresh, Tag: "lives", Summary: "Counts as a use of a sandbox.", In: openapi.JSON(cubeapi.RefreshRequest{}), Out: openapi.JSON(cubeapi.SandboxAnswer{}), Security: httpapi.AuthAPIKey},
			Handler:   svc.serveRefresh,
		},
		{
			Operation: openapi.Operation{Method: "POST", Path: cubeapi.PathSandboxActivity, Tag: "lives", Summary: "The proxies' word of which sandboxes were used.", In: openapi.JSON(cubeapi.ActivityRequest{}), Out: openapi.JSON(cubeapi.Envelope{}), Security: httpapi.AuthHostToken},
			Handler:   svc.serveActivity,
		},
		{
			Operation: openapi.Operation{Method: "POST", Path: cubeapi.PathSandboxSnapshot, Tag: "lives", Summary: "Keeps the state of a sandbox, which goes on; answers when it is kept.", In: openapi.JSON(cubeapi.SnapshotRequest{}), Out: openapi.JSON(cubeapi.SnapshotAnswer{}), Security: httpapi.AuthAPIKey},
			Handler:   svc.serveSnapshot,
		},
		{
			Operation: openapi.Operation{Method: "POST", Path: cubeapi.PathSandboxRollback, Tag: "lives", Summary: "Gives a sandbox the state of one of its snapshots; answers when it is usable.", In: openapi.JSON(cubeapi.RollbackRequest{}), Out: openapi.JSON(cubeapi.SandboxAnswer{}), Security: httpapi.AuthAPIKey},
			Handler:   svc.serveRollback,
		},
		{
			Operation: openapi.Operation{Method: "GET", Path: cubeapi.PathSnapshots, Tag: "lives", Summary: "A page of snapshots, in the order of their making.", Params: []openapi.Param{httpapi.Query("sandbox_id", "only of this one"), httpapi.LimitParam, httpapi.Query("cursor", "next of the page before")}, Out: openapi.JSON(cubeapi.SnapshotListAnswer{}), Security: httpapi.AuthAPIKey},
			Handler:   svc.serveSnapshots,
		},
		{
			Operation: openapi.Operation{Method: "GET", Path: cubeapi.PathSnapshot, Tag: "lives", Summary: "One snapshot.", Params: []openapi.Param{httpapi.Required("snapshot_id")}, Out: openapi.JSON(cubeapi.SnapshotAnswer{}), Security: httpapi.AuthAPIKey},
			Handler:   svc.serveSnapshotInfo,
		},
		{
			Operation: openapi.Operation{Method: "DELETE", Path: cubeapi.PathSnapshot, Tag: "lives", Summary: "Deletes a snapshot; sandboxes that were made of it do not need it.", In: openapi.JSON(cubeapi.SnapshotDeleteRequest{}), Out: openapi.JSON(cubeapi.Envelope{}), Security: httpapi.AuthAPIKey},
			Handler:   svc.serveSnapshotDelete,
		},
	}
}
