package node

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"

	"github.com/paddock-dev/paddock/internal/workspaces/nodelink"
)

// withoutMCPSettings returns an input as the journal has it. The settings of MCP servers may be
// private, and a session is never started from the journal.
func withoutMCPSettings(in nodelink.Input) nodelink.Input {
	if in.Session != nil {
		session := *in.Session
		session.MCPServers, in.Session = nil, &session
	}
	return in
}

// prepareMCP gives the session its MCP servers. It runs after setup, which may install their programs.
func (a *agentSession) prepareMCP() error {
	var servers []nodelink.MCPServer
	for _, s := range a.input.MCPServers {
		warning := ""
		if s.BlockedHost != "" {
			warning = fmt.Sprintf("The network policy does not allow the host of the MCP server %q. To allow it, pass --allow-out %s", s.Name, s.BlockedHost)
		}
		if s.Command == "" || a.resolveMCP(&s) {
			servers = append(servers, s)
		} else {
			warning = fmt.Sprintf("The agent starts without the MCP server %q, because the sandbox has no program %q. Install it in the template or with --setup.", s.Name, s.Command)
		}
		if warning != "" {
			if err := a.session.Note(warning); err != nil {
				return err
			}
		}
	}
	a.session.UseMCP(servers)
	return nil
}

// resolveMCP makes a server's command absolute, as ACP requires, and reports whether it exists.
func (a *agentSession) resolveMCP(s *nodelink.MCPServer) bool {
	path, err := lookPath(s.Command, []string{"PATH=" + cmp.Or(s.Env["PATH"], getenv(a.environment(), "PATH"))})
	if !filepath.IsAbs(path) {
		path = filepath.Join(a.node.dirs.checkout(), path)
	}
	if info, statErr := os.Stat(path); err != nil || statErr != nil || !info.Mode().IsRegular() || info.Mode()&0o111 == 0 {
		return false
	}
	// Some agents pass few of their variables on, and injection rules work only with these.
	env := map[string]string{}
	for _, pair := range a.node.trustVariables() {
		name, value, _ := strings.Cut(pair, "=")
		env[name] = value
	}
	maps.Copy(env, s.Env)
	s.Command, s.Env = path, env
	return true
}
