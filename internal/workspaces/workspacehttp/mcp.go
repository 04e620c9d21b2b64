package workspacehttp

import "github.com/paddock-dev/paddock/internal/workspaces/workspace"

// RunMCP lists the Model Context Protocol servers of a run's agent.
type RunMCP struct {
	Servers []workspace.MCPServer `json:"servers" max:"32"` // an empty list removes those of a resumed run
}

func showMCP(stored string) *RunMCP {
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
