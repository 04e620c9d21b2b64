package access

import (
	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/cubeapi"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/platform/openapi"
)

func (svc *Service) Routes() []httpapi.Route {
	file := []openapi.Param{httpapi.Required("sandbox_id"), httpapi.Required("path"), httpapi.Query("user", "the user that reads or writes"), {Name: "archive", What: "true: the path is a directory, transferred as a tar archive", Type: "boolean"}}
	upload := append(file[:len(file):len(file)], httpapi.Query("mode", "permission bits of a new file in octal, 644 when absent"), httpapi.Query("name", "when the path is an existing directory, the name of the file in it"))
	directory := append(file[:3:3], openapi.Param{Name: "limit", What: "1 to 1000; the default is 100", Type: "integer"}, httpapi.Query("cursor", "the value of next from the previous page"))
	return []httpapi.Route{
		{
			Operation: openapi.Operation{Method: "POST", Path: cubeapi.PathSandboxExec, Tag: "sandboxes", Summary: "Run a command and stream its events, one JSON object per line.", In: openapi.JSON(client.ExecRequest{}), Out: openapi.Body{Value: client.ExecEvent{}, Media: "application/x-ndjson"}, Security: httpapi.AuthAPIKey},
			Access:    httpapi.Write,
			Handler:   svc.serveExec,
			Mode:      httpapi.FullDuplex,
		},
		{
			Operation: openapi.Operation{Method: "POST", Path: cubeapi.PathSandboxSignal, Tag: "sandboxes", Summary: "Send a signal to a running command.", In: openapi.JSON(client.ExecSignalRequest{}), Out: openapi.JSON(client.Envelope{}), Security: httpapi.AuthAPIKey},
			Access:    httpapi.Write,
			Handler:   svc.serveSignal,
		},
		{
			Operation: openapi.Operation{Method: "POST", Path: cubeapi.PathSandboxResize, Tag: "sandboxes", Summary: "Resize a command's terminal.", In: openapi.JSON(client.ExecResizeRequest{}), Out: openapi.JSON(client.Envelope{}), Security: httpapi.AuthAPIKey},
			Access:    httpapi.Write,
			Handler:   svc.serveResize,
		},
		{
			Operation: openapi.Operation{Method: "GET", Path: cubeapi.PathSandboxFiles, Tag: "sandboxes", Summary: "Download a file. The header X-Paddock-Mode has its permission bits in octal.", Params: file, Out: openapi.Bytes("application/octet-stream"), Security: httpapi.AuthAPIKey},
			Access:    httpapi.Write,
			Handler:   svc.serveRead,
		},
		{
			Operation: openapi.Operation{Method: "PUT", Path: cubeapi.PathSandboxFiles, Tag: "sandboxes", Summary: "Upload the request body as a file.", Params: upload, In: openapi.Bytes("application/octet-stream"), Out: openapi.JSON(client.FileResponse{}), Security: httpapi.AuthAPIKey},
			Access:    httpapi.Write,
			Handler:   svc.serveWrite,
		},
		{
			Operation: openapi.Operation{Method: "GET", Path: cubeapi.PathSandboxDirectory, Tag: "sandboxes", Summary: "List a directory's entries by name.", Params: directory, Out: openapi.JSON(client.DirectoryResponse{}), Security: httpapi.AuthAPIKey},
			Access:    httpapi.Write,
			Handler:   svc.serveDirectory,
		},
		{
			Operation: openapi.Operation{Method: "POST", Path: cubeapi.PathSandboxForward, Tag: "sandboxes", Summary: "Open a TCP connection to a sandbox's port. The request body streams to the port, and the response streams from it.", Params: []openapi.Param{httpapi.Required("sandbox_id"), {Name: "port", Required: true, Type: "integer"}}, In: openapi.Bytes(cubeapi.ContentForward), Out: openapi.Bytes("application/octet-stream"), Security: httpapi.AuthAPIKey},
			Access:    httpapi.Write,
			Handler:   svc.serveForward,
			Mode:      httpapi.FullDuplex,
		},
		{
			Operation: openapi.Operation{Method: "GET", Path: cubeapi.PathSandboxLogs, Tag: "lifecycle", Summary: "Get the output of a sandbox's start command.", Params: []openapi.Param{httpapi.Required("sandbox_id"), {Name: "tail", What: "start this many lines from the end; 0 or absent returns all retained output", Type: "integer"}, {Name: "follow", What: "true: stream until the sandbox stops", Type: "boolean"}}, Out: openapi.Bytes("text/plain"), Security: httpapi.AuthAPIKey},
			Access:    httpapi.Read,
			Handler:   svc.serveSandboxLogs,
		},
		{
			Operation: openapi.Operation{Method: "GET", Path: cubeapi.PathSandboxMetrics, Tag: "lifecycle", Summary: "Get the resource usage of sandboxes; without sandbox_id, of all running ones.", Params: []openapi.Param{httpapi.Query("sandbox_id", "filter by sandbox; may be repeated")}, Out: openapi.JSON(client.UsageResponse{}), Security: httpapi.AuthAPIKey},
			Access:    httpapi.Read,
			Handler:   svc.serveUsage,
		},
		{
			Operation: openapi.Operation{Method: "GET", Path: cubeapi.PathRoute, Tag: "lifecycle", Summary: "Get a sandbox's route. For proxies.", Params: []openapi.Param{httpapi.Required("sandbox_id")}, Out: openapi.JSON(cubeapi.RouteAnswer{}), Security: httpapi.AuthHostToken},
			Handler:   svc.serveRoute,
		},
		{
			Operation: openapi.Operation{Method: "GET", Path: cubeapi.PathRouteEvents, Tag: "lifecycle", Summary: "Wait for route changes after a position in the feed. For proxies.", Params: []openapi.Param{httpapi.Query("feed", "the value of feed from the last response; omit it at first"), {Name: "after", What: "the value of next from the last response", Type: "integer"}, {Name: "wait", What: "seconds to wait for a change, at most 30", Type: "integer"}}, Out: openapi.JSON(cubeapi.RouteEvents{}), Security: httpapi.AuthHostToken},
			Handler:   svc.serveRouteEvents,
		},
		{
			Operation: openapi.Operation{Method: "POST", Path: cubeapi.PathRouteWake, Tag: "lifecycle", Summary: "Resume a paused sandbox because it received traffic. For proxies.", In: openapi.JSON(cubeapi.WakeRequest{}), Out: openapi.JSON(cubeapi.RouteAnswer{}), Security: httpapi.AuthHostToken},
			Handler:   svc.serveWake,
		},
	}
}
