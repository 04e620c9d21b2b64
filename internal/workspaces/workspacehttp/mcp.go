package workspacehttp

import "github.com/paddock-dev/paddock/internal/workspaces/workspace"

// RunMCP lists the Model Context Protocol servers of a run's agent.
type RunMCP struct {
	Servers []workspace.MCPServer `json:"servers" max:"32"` // an empty list removes those of a resumed run
}

func showMCP(r *request, run *workspace.Run) *RunMCP {
	if run.Options.MCP == "" {
		return nil
	}
	stored, _ := r.store.OpenMCP(r.Context(), run) // a lost key must not hide the run; its session and --resume report it
	if servers := workspace.DecodeMCP(stored); len(servers) > 0 {
		return &RunMCP{Servers: servers}
	}
	return nil
}

func readMCP(r *request, in *RunMCP) string {
	if in == nil {
		return ""
	}
	stored, err := workspace.EncodeMCP(in.Servers)
	if err != nil {
		r.reject(fieldError{err, "mcp.servers"})
	}
	return stored
}
