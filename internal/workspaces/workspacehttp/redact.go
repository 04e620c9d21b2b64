package workspacehttp

import (
	"net/url"
	"strings"

	"github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

// hiddenValue replaces what a read-only key must not see.
const hiddenValue = "[hidden]"

// hideValues removes the values of variables from a run's settings, with all that they may have been expanded into.
func (s *RunSettings) hideValues() {
	if strings.HasPrefix(s.StartOptional, workspace.DevContainerHeading) {
		s.StartOptional = hiddenValue
	}
	if s.Setup != nil && strings.HasPrefix(s.Setup.Command, workspace.DevContainerHeading) {
		s.Setup.Command = hiddenValue
	}
	if s.MCP != nil {
		for i := range s.MCP.Servers {
			hideServerValues(&s.MCP.Servers[i])
		}
	}
}

func hideServerValues(s *workspace.MCPServer) {
	for _, values := range []map[string]string{s.Env, s.Headers} {
		for name := range values {
			values[name] = hiddenValue
		}
	}
	for i := range s.Args {
		s.Args[i] = hiddenValue
	}
	if u, err := url.Parse(s.URL); err != nil {
		s.URL = hiddenValue
	} else if s.URL != "" {
		s.URL = u.Scheme + "://" + u.Host
	}
}
