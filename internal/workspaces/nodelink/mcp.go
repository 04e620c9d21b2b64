package nodelink

// RevisionMCP is the first [Revision] whose sessions have MCP servers.
const RevisionMCP = 3

// MCPServer is a Model Context Protocol server for the agent of a session.
type MCPServer struct {
	Name    string            `json:"name"`
	Type    string            `json:"type"` // stdio, http or sse
	Command string            `json:"command,omitempty"`
	Args    []string          `json:"args,omitempty"`
	Env     map[string]string `json:"env,omitempty"`
	URL     string            `json:"url,omitempty"`
	Headers map[string]string `json:"headers,omitempty"`
	// BlockedHost is the host of URL, if the agent's network policy does not allow it.
	BlockedHost string `json:"blockedHost,omitempty"`
}
