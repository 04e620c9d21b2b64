package workspaces

// RunMCP lists the Model Context Protocol servers of a run's agent. With Resume, an empty list
// removes those of the earlier run.
type RunMCP struct {
	Servers []MCPServer `json:"servers"`
}

// MCPServer is a program that the agent starts in the sandbox, or a URL that it connects to.
// Its settings are stored with the run and enter the sandbox, so the server rejects values that
// look like credentials. Write "injected" in their place, and add an injection rule to the
// run's network policy.
type MCPServer struct {
	Name string `json:"name"`
	Type string `json:"type,omitempty"` // stdio, http or sse; default: http with a URL, else stdio
	// Command is a program on the agent's PATH, or a path, which may be relative to the checkout.
	Command string            `json:"command,omitempty"`
	Args    []string          `json:"args,omitempty"`
	Env     map[string]string `json:"env,omitempty"`
	URL     string            `json:"url,omitempty"` // the run's network policy must allow its host
	Headers map[string]string `json:"headers,omitempty"`
}
