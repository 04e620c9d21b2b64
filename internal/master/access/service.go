// Package access connects users and proxies to running sandboxes: exec, files, port
// forwarding, logs, usage and routes.
package access

import (
	"log/slog"
	"slices"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/lifecycle"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/platform/openapi"
	"github.com/paddock-dev/paddock/internal/roleapi"
)

// Config contains the dependencies and settings of a Service.
type Config struct {
	DB        *masterdb.DB
	Log       *slog.Logger
	Audit     *audit.Log
	Hosts     *hostconn.Pool
	Lifecycle *lifecycle.Service

	GuestsOpen bool
}

// Service serves the calls that reach into sandboxes, and the route lookups of
// proxies.
type Service struct {
	Config
	Reaper *Reaper

	feed *changeFeed
}

// New returns a Service.
func New(c Config) *Service {
	return &Service{
		Config: c,
		Reaper: &Reaper{db: c.DB, hosts: c.Hosts, byKey: map[string][]unattended{}},
		feed:   newFeed(),
	}
}

func (svc *Service) Routes() []httpapi.Route {
	file := []openapi.Param{
		httpapi.Required("sandbox_id"), httpapi.Required("path"), httpapi.Query("user", "the user that reads or writes"), {
			Name: "archive", Description: "true: the path is a directory, transferred as a tar archive", Type: "boolean",
		},
	}
	upload := append(file[:len(file):len(file)], httpapi.Query("mode", "permission bits of a new file in octal, 644 when absent"),
		httpapi.Query("name", "when the path is an existing directory, the name of the file in it"))
	directory := append(file[:3:3], httpapi.Integer("limit", "1 to 1000; the default is 100"), httpapi.NextParam)
	remove := append(file[:3:3], httpapi.Boolean("recursive", "true: also remove a directory that is not empty, with everything in it"))
	return slices.Concat(
		httpapi.Tagged("sandboxes",
			httpapi.Write.Route("POST", roleapi.PathSandboxExec, "Run a command and stream its events, one JSON object per line.",
				httpapi.Handler{
					Serve: httpapi.OrError(svc.serveExec), In: openapi.JSON(client.ExecRequest{}), Out: openapi.Body{
						Value: client.ExecEvent{}, Media: "application/x-ndjson",
					}, Mode: httpapi.FullDuplex,
				}),
			httpapi.Write.Route("GET", roleapi.PathSandboxExec, "Run a command, or reattach to one, over a WebSocket.",
				Socket(svc.serveExecSocket),
				httpapi.Required("sandbox_id"), httpapi.Boolean("reattach", "true: let the command outlive this connection"),
				httpapi.Query("command_id", "the command to reattach to"),
				httpapi.Query("ticket", "from the latest ready message; omit it to take the command over from another client"),
				httpapi.Integer("offset", "how many bytes of output the client has")),
			httpapi.Write.Route("GET", roleapi.PathSandboxCommands,
				"List the running commands, and the detached ones that have ended recently.",
				httpapi.NoBody(svc.serveCommands), httpapi.Required("sandbox_id")),
			httpapi.Write.Route("GET", roleapi.PathSandboxWatch, "Follow any command over a WebSocket, without affecting it.",
				Socket(svc.serveWatch),
				httpapi.Required("sandbox_id"), openapi.Param{Name: "pid", Required: true, Type: "integer"},
				httpapi.Integer("offset", "where to begin, in bytes of standard output and standard error together")),
			httpapi.Write.Route("POST", roleapi.PathSandboxSignal, "Send a signal to a running command.",
				httpapi.JSON(httpapi.Strict, svc.serveSignal)),
			httpapi.Write.Route("POST", roleapi.PathSandboxResize, "Resize a command's terminal.",
				httpapi.JSON(httpapi.Strict, svc.serveResize)),
			httpapi.Write.Route("GET", roleapi.PathSandboxFiles,
				"Download a file. The header X-Paddock-Mode has its permission bits in octal.",
				httpapi.Download("application/octet-stream", svc.serveRead), file...),
			httpapi.Write.Route("PUT", roleapi.PathSandboxFiles, "Upload the request body as a file.",
				httpapi.Upload(svc.serveWrite), upload...),
			httpapi.Write.Route("GET", roleapi.PathSandboxDirectory, "List a directory's entries by name.",
				httpapi.NoBody(svc.serveDirectory),
				directory...),
			httpapi.Write.Route("PUT", roleapi.PathSandboxDirectory, "Create a directory and its parents, unless it exists.",
				httpapi.NoBody(svc.serveMakeDirectory), file[:3]...),
			httpapi.Write.Route("GET", roleapi.PathSandboxFileInfo, "Describe the file or directory that a path leads to.",
				httpapi.NoBody(svc.serveFileInfo), file[:3]...),
			httpapi.Write.Route("DELETE", roleapi.PathSandboxFiles, "Remove a file, a symbolic link or a directory.",
				httpapi.NoBody(svc.serveRemove), remove...),
			httpapi.Write.Route("GET", roleapi.PathSandboxPaths,
				"Get a user's home directory, and where that user's commands and relative paths start.",
				httpapi.NoBody(svc.servePaths), httpapi.Required("sandbox_id"),
				httpapi.Query("user", "NAME, UID or UID:GID; default: the sandbox's user")),
			httpapi.Write.Route("POST", roleapi.PathSandboxForward,
				"Open a TCP connection to a sandbox's port. The request body streams to the port, and the response streams from it.",
				httpapi.Handler{
					Serve: httpapi.OrError(svc.serveForward), In: openapi.Bytes(roleapi.ContentForward),
					Out: openapi.Bytes("application/octet-stream"), Mode: httpapi.FullDuplex,
				},
				httpapi.Required("sandbox_id"), openapi.Param{Name: "port", Required: true, Type: "integer"}),
			httpapi.Write.Route("GET", roleapi.PathSandboxForward, "Open a TCP connection to a sandbox's port over a WebSocket.",
				Socket(svc.serveForward),
				httpapi.Required("sandbox_id"), openapi.Param{Name: "port", Required: true, Type: "integer"}),
		),
		httpapi.Tagged("lifecycle",
			httpapi.Read.Route("GET", roleapi.PathSandboxEgress, "Get the record of a sandbox's outbound traffic.",
				httpapi.NoBody(svc.serveEgress), httpapi.Required("sandbox_id")),
			httpapi.Read.Route("GET", roleapi.PathSandboxLogs, "Get the output of a sandbox's start command, as text or over a WebSocket.",
				httpapi.Download("text/plain", svc.serveSandboxLogs), httpapi.Required("sandbox_id"),
				httpapi.Integer("tail", "start this many lines from the end; 0 or absent returns all retained output"),
				httpapi.Boolean("follow", "true: stream until the sandbox stops")),
			httpapi.Read.Route("GET", roleapi.PathSandboxMetrics,
				"Get the resource usage of sandboxes; without sandbox_id, of all running ones.",
				httpapi.NoBody(svc.serveUsage), httpapi.Query("sandbox_id", "filter by sandbox; may be repeated")),
			httpapi.Operator.Route("PUT", roleapi.PathSandboxPreload,
				"Have a sandbox's host keep a checkpoint with the body unpacked, for similar runs. For controllers.",
				httpapi.Upload(svc.servePreload), httpapi.Required("sandbox_id"),
				httpapi.Boolean("only_if_shared", "true: only if the host has a second sandbox of this kind")),
			httpapi.HostToken.Route("GET", roleapi.PathRoute, "Get a sandbox's route. For proxies.", httpapi.NoBody(svc.serveRoute),
				httpapi.Required("sandbox_id")),
			httpapi.HostToken.Route("POST", roleapi.PathRouteKnown, "Find out which of several sandboxes have a route. For proxies.",
				httpapi.JSON(httpapi.Lenient, svc.serveKnown)),
			httpapi.HostToken.Route("GET", roleapi.PathRouteEvents, "Wait for route changes after a position in the feed. For proxies.",
				httpapi.NoBody(svc.serveRouteEvents), httpapi.Query("feed", "the value of feed from the last response; omit it at first"),
				httpapi.Integer("after", "the value of next from the last response"),
				httpapi.Integer("wait", "seconds to wait for a change, at most 30")),
			httpapi.HostToken.Route("POST", roleapi.PathRouteWake, "Resume a paused sandbox because it received traffic. For proxies.",
				httpapi.JSON(httpapi.Lenient, svc.serveWake)),
		),
	)
}
