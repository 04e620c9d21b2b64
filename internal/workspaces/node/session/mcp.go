package session

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/paddock-dev/paddock/internal/workspaces/nodelink"
)

// UseMCP sets the agent's MCP servers, whose commands must be absolute. It must not be called once Run has been.
func (s *Session) UseMCP(servers []nodelink.MCPServer) { s.mcp = servers }

// mcpServers returns the servers in the format of ACP, given the agent's response to initialize.
// Every agent supports stdio; a server with a transport that it has not announced becomes a warning.
func (c *conversation) mcpServers(initialized json.RawMessage) []object {
	var agent struct {
		AgentCapabilities struct{ MCPCapabilities struct{ HTTP, SSE bool } }
	}
	_ = json.Unmarshal(initialized, &agent) // a field of the wrong type counts as missing
	supports, servers := agent.AgentCapabilities.MCPCapabilities, []object{}
	for _, s := range c.mcp {
		switch {
		case s.Type == "stdio":
			servers = append(servers, object{"name": s.Name, "command": s.Command, "args": append([]string{}, s.Args...), "env": namedValues(s.Env)})
		case s.Type == "http" && supports.HTTP, s.Type == "sse" && supports.SSE:
			servers = append(servers, object{"type": s.Type, "name": s.Name, "url": s.URL, "headers": namedValues(s.Headers)})
		default:
			text := fmt.Sprintf("The agent starts without the MCP server %q, because it does not support the transport %s.", s.Name, s.Type)
			c.history.writeUpdate(c.history.position(), object{"sessionUpdate": updateNote, "content": textBlock(text)})
		}
	}
	return servers
}

func namedValues(values map[string]string) []object {
	list := []object{}
	for _, name := range slices.Sorted(maps.Keys(values)) {
		list = append(list, object{"name": name, "value": values[name]})
	}
	return list
}
