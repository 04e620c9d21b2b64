// Package mcpconfig reads the files in which editors and agents list MCP servers. It never reads
// the local environment, and removes the credentials that it recognizes.
package mcpconfig

import (
	"cmp"
	"fmt"
	"io"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/client/workspaces"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/jsonc"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
	"github.com/paddock-dev/paddock/internal/workspaces/nodelink"
	"github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

// Config is the content of a file.
type Config struct {
	Servers  []workspaces.MCPServer
	Warnings []string

	inject   []client.InjectRule
	ignored  []string
	own      map[string]string // the variables of the server that is being read
	expanded int               // bytes that references to those have added
}

// Parse reads a file with "mcpServers", or with VS Code's "servers". inject has the run's injection
// rules; a credential that one of them replaces needs no warning.
func Parse(name string, r io.Reader, inject []client.InjectRule) (*Config, error) {
	f, err := jsonc.Parse(name, r, fault.MCPConfigInvalid)
	if err != nil {
		return nil, err
	}
	common, vscode := f.Root.Get("mcpServers"), f.Root.Get("servers")
	if !common.IsSet() && !vscode.IsSet() {
		return nil, f.Root.Errorf(`the file has neither "mcpServers" nor "servers"`)
	}
	c := &Config{inject: inject}
	for _, v := range slices.Concat(common.Members(), vscode.Members()) {
		if v.Get("disabled").Scalar() == "true" || v.Get("enabled").Scalar() == "false" {
			continue
		}
		s := c.server(v)
		if err := f.Err(); err != nil {
			return nil, err
		}
		if problem := s.Check(); problem != nil {
			err := v.Errorf("%s", problem.Message)
			err.Code = problem.Code
			return nil, err
		}
		c.Servers = append(c.Servers, workspaces.MCPServer(s))
	}
	if len(c.ignored) > 0 {
		c.Warnings = append(c.Warnings, fmt.Sprintf("%s: ignored: %s", name, strings.Join(c.ignored, ", ")))
	}
	return c, f.Err()
}

func (c *Config) server(v jsonc.Value) workspace.MCPServer {
	s := workspace.MCPServer{Name: v.Key}
	remote := slices.ContainsFunc([]string{"url", "httpUrl", "serverUrl"}, func(key string) bool { return v.Get(key).IsSet() })
	if s.Env = c.variables(v); remote && len(s.Env) > 0 { // they serve only references
		c.ignored = append(c.ignored, v.Key+".env")
	}
	c.own = s.Env
	for _, m := range v.Members() {
		switch m.Key {
		case "type", "transport":
			if s.Type = m.Text(); slices.Contains([]string{"streamable-http", "streamableHttp", "streamable_http"}, s.Type) {
				s.Type = workspace.MCPHTTP
			} else if s.Type == "local" {
				s.Type = workspace.MCPStdio
			}
		case "command":
			s.Command = c.required(m, m.Text())
		case "args":
			for _, arg := range m.Elements() {
				s.Args = append(s.Args, c.required(arg, arg.Scalar()))
			}
		case "url", "httpUrl", "serverUrl":
			s.URL = c.required(m, m.Text())
		case "env", "headers", "disabled", "enabled", "description":
		default:
			if !m.IsEmpty() {
				c.ignored = append(c.ignored, fault.Clip(v.Key, 128)+"."+m.Key)
			}
		}
	}
	if s.Type == "" {
		if s.Type = workspace.MCPStdio; s.URL != "" {
			s.Type = workspace.MCPHTTP
		}
	}
	if s.Headers = c.headers(v, s.URL); remote {
		s.Env = nil
	}
	return s
}

// variables returns a server's variables. A credential becomes a placeholder, because a server may
// refuse to start without one.
func (c *Config) variables(server jsonc.Value) map[string]string {
	env := map[string]string{}
	c.own = nil
	for _, v := range server.Get("env").Members() {
		value, local := c.expand(v.Scalar())
		switch {
		case !v.IsSet():
		case local == "" && !workspace.IsCredential(v.Key, value):
			env[v.Key] = value
		case workspace.IsCredentialName(v.Key):
			env[v.Key] = workspace.MCPPlaceholder
			c.warn(server, "%s is set to %q, because it seems to be a secret, and secrets do not enter a sandbox; "+
				"an --inject rule must add the real one to its requests (docs/guides/secrets.md)", v.Key, workspace.MCPPlaceholder)
		case local != "":
			c.warn(server, "%s is left out, because %s is not taken from this machine; write the value in the file", v.Key, local)
		default:
			c.warn(server, "%s is left out, because it seems to contain a credential; see --inject in docs/guides/secrets.md", v.Key)
		}
	}
	return env
}

// headers returns a server's headers, without credentials.
func (c *Config) headers(server jsonc.Value, address string) map[string]string {
	headers, host := map[string]string{}, "HOST"
	if u, err := url.Parse(address); err == nil {
		host = cmp.Or(fault.Clip(u.Hostname(), 255), host)
	}
	for _, v := range server.Get("headers").Members() {
		value, local := c.expand(v.Scalar())
		switch {
		case !v.IsSet():
		case local == "" && !workspace.IsCredential(v.Key, value) && (value == v.Scalar() || !strings.Contains(value, workspace.MCPPlaceholder)):
			headers[v.Key] = value
		case !c.injects(host, v.Key):
			scheme := ""
			if strings.HasPrefix(value, "Bearer ") {
				scheme = "Bearer "
			}
			c.warn(server, "the header %s is left out, because secrets and local variables do not enter a sandbox; "+
				"store the value with `paddock secret set NAME --value-stdin`, and pass --inject '%s:%s=%s${secrets.NAME}'", v.Key, host, v.Key, scheme)
		}
	}
	return headers
}

func (c *Config) injects(host, header string) bool {
	name, _ := netpolicy.ParseDomain(host) // no rule covers an invalid name
	return slices.ContainsFunc(c.inject, func(r client.InjectRule) bool {
		return strings.EqualFold(r.Header, header) && name.In([]netpolicy.Domain{netpolicy.Domain(strings.ToLower(r.Domain))})
	})
}

func (c *Config) warn(server jsonc.Value, format string, args ...any) {
	c.Warnings = append(c.Warnings, fmt.Sprintf("MCP server %.128q: ", server.Key)+fmt.Sprintf(format, args...))
}

// required expands a value that cannot be left out.
func (c *Config) required(v jsonc.Value, text string) string {
	text, local := c.expand(text)
	if local != "" {
		v.Failf("%s is not taken from this machine: write the value, or %q for a secret that --inject supplies", local, workspace.MCPPlaceholder)
	}
	return text
}

const home = nodelink.WorkspaceDir + "/home"

var (
	reference = regexp.MustCompile(`\$\{([\w.:/-]+?)(:-[^}]*)?\}`)
	// sandboxValues are the variables that have a meaning in a sandbox.
	sandboxValues = map[string]string{
		"workspaceFolder": nodelink.CheckoutDir, "workspaceRoot": nodelink.CheckoutDir, "PWD": nodelink.CheckoutDir, "CLAUDE_PROJECT_DIR": nodelink.CheckoutDir,
		"workspaceFolderBasename": path.Base(nodelink.CheckoutDir), "userHome": home, "HOME": home, "pathSeparator": "/", "/": "/",
	}
)

// expand replaces the references that have a value in the sandbox or in the server's own variables, or a
// default. local is the first other one.
func (c *Config) expand(text string) (expanded, local string) {
	expanded = reference.ReplaceAllStringFunc(text, func(match string) string {
		parts := reference.FindStringSubmatch(match)
		if value, ok := sandboxValues[strings.TrimPrefix(parts[1], "env:")]; ok {
			return value
		}
		if value, ok := c.own[strings.TrimPrefix(parts[1], "env:")]; ok && c.expanded < jsonc.MaxSize { // the server takes far less
			c.expanded += len(value)
			return value
		}
		if fallback, ok := strings.CutPrefix(parts[2], ":-"); ok {
			return fallback
		}
		local = cmp.Or(local, match)
		return match
	})
	return expanded, local
}
