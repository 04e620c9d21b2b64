package mcpconfig

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
)

func TestParse(t *testing.T) {
	t.Setenv("GITHUB_TOKEN", "hunter2")
	const remote = `{"servers": {"s": {"type": "streamable-http", "url": "https://mcp.example.test/", "headers": {"Authorization": "Bearer ${input:key}"}}}, "inputs": []}`
	for name, c := range map[string]struct {
		text, servers, warning string
		inject                 []client.InjectRule
	}{
		"stdio": {
			text:    "\ufeff{\"mcpServers\": {\"s\": {\"command\": \"npx\", \"args\": [\"-y\", 8, \"${workspaceFolder}/a\", \"${PORT:-80}\",], \"env\": {\"MAX_TOKENS\": 5}}}}\r\n// end",
			servers: `[{"name":"s","type":"stdio","command":"npx","args":["-y","8","/workspace/repo/a","80"],"env":{"MAX_TOKENS":"5"}}]`,
		},
		"secret variables": {
			text:    `{"mcpServers": {"s": {"command": "x", "env": {"GITHUB_TOKEN": "${GITHUB_TOKEN}", "apiKey": "hunter2", "A": "${env:GITHUB_TOKEN}", "DB": "postgres://u:hunter2@db.example.test"}}}}`,
			servers: `[{"name":"s","type":"stdio","command":"x","env":{"GITHUB_TOKEN":"injected","apiKey":"injected"}}]`, warning: "A is left out, because ${env:GITHUB_TOKEN}",
		},
		"settings that are named like secrets": {
			text: `{"mcpServers": {"s": {"type": "local", "command": "x", "args": ["--project-key", "my-organization_shop", "${TEAM_KEY}"],
				"env": {"JIRA_PROJECT_KEY": "SHOP", "TEAM_KEY": "web", "WIKI_KEY": "DOCS", "SSH_KEY": "~/.ssh/id_ed25519", "USE_TOKEN": "0"}}}}`,
			servers: `[{"name":"s","type":"stdio","command":"x","args":["--project-key","my-organization_shop","web"],` +
				`"env":{"JIRA_PROJECT_KEY":"SHOP","SSH_KEY":"~/.ssh/id_ed25519","TEAM_KEY":"web","USE_TOKEN":"0","WIKI_KEY":"DOCS"}}]`,
		},
		"a replacement is reported despite a rule": {
			text:    `{"mcpServers": {"s": {"command": "x", "args": ["Authorization:${AUTH}"], "env": {"API_KEY": "hunter2", "AUTH": "Bearer hunter2"}}}}`,
			servers: `[{"name":"s","type":"stdio","command":"x","args":["Authorization:injected"],"env":{"API_KEY":"injected","AUTH":"injected"}}]`, warning: "API_KEY is set to",
			inject: []client.InjectRule{{Domain: "a.example.test", Header: "authorization"}},
		},
		"variables of a remote server": {
			text:    `{"mcpServers": {"s": {"url": "https://mcp.example.test/", "env": {"A": "b"}}}}`,
			servers: `[{"name":"s","type":"http","url":"https://mcp.example.test/"}]`, warning: "ignored: s.env",
		},
		"secret header": {
			text: remote, servers: `[{"name":"s","type":"http","url":"https://mcp.example.test/"}]`,
			warning: "--inject 'mcp.example.test:Authorization=Bearer ${secrets.NAME}'",
		},
		"injected header": {
			text: remote, servers: `[{"name":"s","type":"http","url":"https://mcp.example.test/"}]`,
			inject: []client.InjectRule{{Domain: "*.example.test", Header: "authorization"}},
		},
		"no secrets": {
			text:    `{"mcpServers": {"s": {"command": "x", "args": ["--no-auth", "a", "--api-key", "injected", "--auth", "oauth", "postgres://u:p@localhost/db"]}}}`,
			servers: `[{"name":"s","type":"stdio","command":"x","args":["--no-auth","a","--api-key","injected","--auth","oauth","postgres://u:p@localhost/db"]}]`,
		},
		"disabled and ignored": {
			text:    `{"servers": {"off": {"disabled": true}, "s": {"command": "x", "envFile": ".env", "autoApprove": []}}}`,
			servers: `[{"name":"s","type":"stdio","command":"x"}]`, warning: "ignored: s.envFile",
		},
	} {
		t.Run(name, func(t *testing.T) {
			config, err := Parse("mcp.json", strings.NewReader(c.text), c.inject)
			if err != nil {
				t.Fatal(err)
			}
			servers, _ := json.Marshal(config.Servers)
			warnings := strings.Join(config.Warnings, "\n")
			if string(servers) != c.servers || !strings.Contains(warnings, c.warning) || c.warning == "" && warnings != "" || strings.Contains(warnings, "hunter2") {
				t.Errorf("got %s with the warnings %q", servers, warnings)
			}
		})
	}
}

func TestParseErrors(t *testing.T) {
	for _, c := range []struct {
		server, want string
		code         *fault.Code
	}{
		{`{"command": "x", "env": {"KEY": hunter2}}`, "line 2, column 38: not a JSON value", fault.MCPConfigInvalid},
		{`{"command": ["x"]}`, "line 2, column 18: mcpServers.s.command: must be a string", fault.MCPConfigInvalid},
		{`"x"`, "must be an object", fault.MCPConfigInvalid},
		{`{}`, "needs a command or a url", fault.MCPConfigInvalid},
		{`{"type": "ws", "url": "wss://example.test"}`, "stdio, http or sse", fault.MCPConfigInvalid},
		{`{"url": "https://u:hunter2@example.test"}`, "without a user name", fault.MCPConfigInvalid},
		{`{"url": "https://example.test", "headers": {"A": "b\r\nC: d"}}`, "control character", fault.MCPConfigInvalid},
		{`{"command": "x", "args": ["${input:dir}"]}`, "args[0]: ${input:dir} is not taken from this machine", fault.MCPConfigInvalid},
		{`{"url": "https://example.test/?apiKey=hunter2"}`, "url seems to contain a credential", fault.MCPSecret},
		{`{"command": "x", "args": ["--api-key", "hunter2"]}`, "argument 2", fault.MCPSecret},
		{`{"command": "x", "args": ["--key", "hunter2hunter2"]}`, "argument 2", fault.MCPSecret},
		{`{"command": "x", "args": ["--token=hunter2"]}`, "argument 1", fault.MCPSecret},
		{`{"command": "x", "args": ["--header", "Authorization: Bearer hunter2"]}`, "argument 2", fault.MCPSecret},
	} {
		_, err := Parse("mcp.json", strings.NewReader("{\"mcpServers\": {\n\"s\": "+c.server+"}}"), nil)
		if !errors.Is(err, c.code) || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: got %v, want %s with %q", c.server, err, c.code.Name, c.want)
		}
	}
}
