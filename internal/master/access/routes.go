package access

import (
	"github.com/paddock-dev/paddock/internal/cubeapi"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/platform/openapi"
)

// Routes returns the HTTP routes that the Service serves.
func (svc *Service) Routes() []httpapi.Route {
	file := []openapi.Param{httpapi.Required("sandbox_id"), httpapi.Required("path"), httpapi.Query("user", "who reads or writes"), {Name: "archive", What: "true: the path is a directory, and its tree goes as a tar archive", Type: "boolean"}}
	upload := append(file[:len(file):len(file)], httpapi.Query("mode", "permission bits of a new file in octal, 644 when absent"), httpapi.Query("name", "when the path is an existing directory, the name of the file in it"))
	return []httpapi.Route{
		{
			Operation: openapi.Operation{Method: "POST", Path: cubeapi.PathSandboxExec, Tag: "sandboxes", Summary: "Runs a command; the answer is a stream of events, one a line.", In: openapi.JSON(cubeapi.ExecRequest{}), Out: openapi.Body{Value: cubeapi.ExecEvent{}, Media: "application/x-ndjson"}, Security: httpapi.AuthAPIKey},
			Handler:   svc.serveExec,
			Mode:      httpapi.FullDuplex,
		},
		{
			Operation: openapi.Operation{Method: "POST", Path: cubeapi.PathSandboxSignal, Tag: "sandboxes", Summary: "Signals a command that runs.", In: openapi.JSON(cubeapi.ExecSignalRequest{}), Out: openapi.JSON(cubeapi.Envelope{}), Security: httpapi.AuthAPIKey},
			Handler:   svc.serveSignal,
		},
		{
			Operation: openapi.Operation{Method: "POST", Path: cubeapi.PathSandboxResize, Tag: "sandboxes", Summary: "Changes the size of a command's terminal.", In: openapi.JSON(cubeapi.ExecResizeRequest{}), Out: openapi.JSON(cubeapi.Envelope{}), Security: httpapi.AuthAPIKey},
			Handler:   svc.serveResize,
		},
		{
			Operation: openapi.Operation{Method: "GET", Path: cubeapi.PathSandboxFiles, Tag: "sandboxes", Summary: "The bytes of a file; the header X-Paddock-Mode has its permission bits in octal.", Params: file, Out: openapi.Bytes("application/octet-stream"), Security: httpapi.AuthAPIKey},
			Handler:   svc.serveRead,
		},
		{
			Operation: openapi.Operation{Method: "PUT", Path: cubeapi.PathSandboxFiles, Tag: "sandboxes", Summary: "Writes the body to a file.", Params: upload, In: openapi.Bytes("application/octet-stream"), Out: openapi.JSON(cubeapi.FileAnswer{}), Security: httpapi.AuthAPIKey},
			Handler:   svc.serveWrite,
		},
		{
			Operation: openapi.Operation{Method: "POST", Path: cubeapi.PathSandboxForward, Tag: "sandboxes", Summary: "One connection to a TCP port of a sandbox: the body goes to the port as it comes, the answer is what the port sends.", Params: []openapi.Param{httpapi.Required("sandbox_id"), {Name: "port", Required: true, Type: "integer"}}, In: openapi.Bytes(cubeapi.ContentForward), Out: openapi.Bytes("application/octet-stream"), Security: httpapi.AuthAPIKey},
			Handler:   svc.serveForward,
			Mode:      httpapi.FullDuplex,
		},
		{
			Operation: openapi.Operation{Method: "GET", Path: cubeapi.PathSandboxLogs, Tag: "lives", Summary: "What a sandbox's program wrote.", Params: []openapi.Param{httpapi.Required("sandbox_id"), {Name: "tail", What: "lines from the end to begin with; 0 or absent: all that is kept", Type: "integer"}, {Name: "follow", What: "true: goes on until the sandbox stops", Type: "boolean"}}, Out: openapi.Bytes("text/plain"), Security: httpapi.AuthAPIKey},
			Handler:   svc.serveSandboxLogs,
		},
		{
			Operation: openapi.Operation{Method: "GET", Path: cubeapi.PathSandboxMetrics, Tag: "lives", Summary: "What sandboxes use; without sandbox_id, of all that run.", Params: []openapi.Param{httpapi.Query("sandbox_id", "only this one; may be given several times")}, Out: openapi.JSON(cubeapi.UsageAnswer{}), Security: httpapi.AuthAPIKey},
			Handler:   svc.serveUsage,
		},
		{
			Operation: openapi.Operation{Method: "GET", Path: cubeapi.PathRoute, Tag: "lives", Summary: "Where a sandbox is, for proxies.", Params: []openapi.Param{httpapi.Required("sandbox_id")}, Out: openapi.JSON(cubeapi.RouteAnswer{}), Security: httpapi.AuthHostToken},
			Handler:   svc.serveRoute,
		},
		{
			Operation: openapi.Operation{Method: "GET", Path: cubeapi.PathRouteEvents, Tag: "lives", Summary: "Whose routes changed behind a number of the feed, for proxies.", Params: []openapi.Param{httpapi.Query("feed", "that of the last answer; absent at first"), {Name: "after", What: "next of the last answer", Type: "integer"}, {Name: "wait", What: "seconds to wait for a change, at most 30", Type: "integer"}}, Out: openapi.JSON(cubeapi.RouteEvents{}), Security: httpapi.AuthHostToken},
			Handler:   svc.serveRouteEvents,
		},
		{
			Operation: openapi.Operation{Method: "POST", Path: cubeapi.PathRouteWake, Tag: "lives", Summary: "Wakes a paused sandbox because of traffic, for proxies.", In: openapi.JSON(cubeapi.WakeRequest{}), Out: openapi.JSON(cubeapi.RouteAnswer{}), Security: httpapi.AuthHostToken},
			Handler:   svc.serveWake,
		},
	}
}
