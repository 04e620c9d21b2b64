package runs

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/client/workspaces"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/service"
)

// runDevcontainer has the agent run a command in a dev container. It returns the finished run, and
// what `paddock run` and the agent printed.
func runDevcontainer(t *testing.T, c *cluster.Cluster, command string, flags ...string) (run workspaces.Run, stderr, said string) {
	t.Helper()
	r := c.Try(c.RunArgs("run echo said$((1))= $("+command+") =$((2))", append([]string{"--detach", "--template=", "--devcontainer"}, flags...)...)...)
	if r.Code != 0 {
		t.Fatalf("status %d: %s", r.Code, r.Stderr)
	}
	if run = c.WaitDone(strings.TrimSpace(r.Stdout)); run.Status != "completed" {
		t.Fatalf("the run is %s: %+v\n%s", run.Status, run.Error, c.Output(run.ID))
	}
	_, said, _ = strings.Cut(c.Output(run.ID), "said1=")
	said, _, _ = strings.Cut(said, "=2")
	return run, r.Stderr, strings.TrimSpace(said)
}

func devcontainerIsBuiltOnce(t *testing.T, c *cluster.Cluster) {
	r := newSetupRepo(t, c, "exit 9")
	r.commit(".devcontainer/devcontainer.json", `{
	// The last stage and the image's own command would fail.
	"build": {"dockerfile": "Dockerfile", "context": "..", "target": "dev", "args": {"FLAVOR": "${localEnv:FLAVOR:plain}"}},
	"initializeCommand": "exit 1",
	"containerEnv": {"GREETING": "it's $5"},
	"remoteEnv": {"PATH": "${containerWorkspaceFolder}/deps:${containerEnv:PATH}", "KEY": "${localEnv:PADDOCK_API_KEY}"},
	"onCreateCommand": ["mkdir", "deps"],
	"postCreateCommand": {"system": "id -u >/etc/installer", "tool": "sh ${containerWorkspaceFolder}/install.sh",},
}`,
		".devcontainer/Dockerfile", "FROM "+cluster.Template+" AS dev\nARG FLAVOR\nENV FLAVOR=$FLAVOR\nCOPY app.lock /etc/\nHEALTHCHECK CMD exit 1\nCMD [\"missing\"]\nFROM dev\nRUN exit 1\n",
		"install.sh", "echo 'echo first' >deps/tool; chmod +x deps/tool\n")
	c.Check(os.WriteFile(filepath.Join(r.dir, "app.lock"), []byte("uncommitted\n"), 0o644))
	const look = `echo $FLAVOR $GREETING key=$KEY; cat /etc/app.lock /etc/installer /workspaces/*/code.txt; tool; touch deps/mine && echo writable`
	first, stderr, said := runDevcontainer(t, c, look, "--repo", r.dir, "--ref", "HEAD")
	wantEqual(t, "the agent's output", said, "plain it's $5 key= v1 0 first first writable")
	for _, text := range []string{"Building template " + first.Template, "ignored: initializeCommand", "FLAVOR, PADDOCK_API_KEY", "replaces .paddock/setup.sh"} {
		wantContains(t, stderr, text)
	}
	wantContains(t, c.Output(first.ID), `"setup: dev container"`)
	built, err := c.Master.GetTemplate(t.Context(), first.Template)
	c.Check(err)

	r.commit("app.lock", "v1\n", "code.txt", "second\n")
	second, stderr, said := runDevcontainer(t, c, look, "--repo", r.dir)
	wantEqual(t, "the second output", said, "plain it's $5 key= v1 0 second first writable")
	wantEqual(t, "the second setup", second.SetupStatus, "cached")
	wantContains(t, stderr, "Using template "+first.Template)
	again, err := c.Master.GetTemplate(t.Context(), second.Template)
	c.Check(err)
	wantEqual(t, "the template's job", again.JobID, built.JobID)

	r.commit("install.sh", "echo 'echo changed' >deps/tool; chmod +x deps/tool\n")
	_, _, said = runDevcontainer(t, c, "tool", "--repo", r.dir)
	wantEqual(t, "the output after the script changed", said, "changed")
}

func devcontainerFromURL(t *testing.T, c *cluster.Cluster) {
	const name = "devcontainer.git"
	c.Git.Create(t, name, map[string]string{".devcontainer.json": fmt.Sprintf(`{
	"image": %q, "remoteUser": "vscode", "workspaceFolder": "/workspaces/site", "remoteEnv": {"ZONE": "${localEnv:ZONE}"},
	"postCreateCommand": "cd /workspaces/site && echo $(id -u) $(pwd -P) >~/installer"
}`, service.GitImage(t, c.Registry))})
	_, _, said := runDevcontainer(t, c, "echo $ZONE; cat ~/installer", "--repo", c.Git.URL(name), "--devcontainer-env", "ZONE=north")
	wantEqual(t, "the agent's output", said, "north 1000 /workspace/repo")

	for want, flags := range map[string][]string{
		"devcontainer_not_found": {"--devcontainer"},
		"your own git":           {"--devcontainer", "--repo", c.Git.URL(name), "--ref", "missing"},
		"equals sign":            {"--devcontainer", ".devcontainer/devcontainer.json"},
		"require --devcontainer": {"--devcontainer-rebuild"},
	} {
		r := c.Try(c.RunArgs("say hello", append(flags, "--detach")...)...)
		if wantContains(t, r.Stderr, want); r.Code == 0 || r.Stdout != "" {
			t.Errorf("%q: %+v", flags, r)
		}
	}
}

func agentGetsMCPServers(t *testing.T, c *cluster.Cluster) {
	write := func(text string) string {
		name := filepath.Join(t.TempDir(), "mcp.json")
		c.Check(os.WriteFile(name, []byte(text), 0o600))
		return name
	}
	config := write(`{"mcpServers": {
	"local": {"command": "sh", "args": ["-c", "echo $(id -u) $MODE $API_TOKEN $0", "${workspaceFolder}"], "env": {"MODE": "fast", "API_TOKEN": "${PADDOCK_API_KEY}"}},
	"bare": {"command": "uname"},
	"absent": {"command": "./bin/absent"},
	"allowed": {"type": "http", "url": "https://a.example.test/mcp", "headers": {"X-Team": "web", "Authorization": "Bearer typed-key"}},
	"blocked": {"url": "https://b.example.test/mcp"},
	"events": {"type": "sse", "url": "https://a.example.test/sse"}
}}`)
	first := c.Detach("mcp", "--mcp-config", config, "--allow-out", "a.example.test")
	c.WaitDone(first)
	resumed := c.Detach("mcp", "--resume", first)
	c.WaitDone(resumed)
	for _, id := range []string{first, resumed} {
		logs := c.Must("run", "logs", id)
		for _, text := range []string{
			"mcp local: 1000 fast injected /workspace/repo", "mcp bare: Linux", "mcp allowed: https://a.example.test/mcp X-Team=web\n",
			`no program "./bin/absent"`, "--allow-out b.example.test", `"events", because it does not support the transport sse`,
		} {
			wantContains(t, logs, text)
		}
		stored := c.Must("run", "info", id, "-o", "json")
		if strings.Contains(logs, "--allow-out a.") || strings.Contains(stored, "typed-key") || strings.Contains(stored, c.APIKey) {
			t.Errorf("a needless warning or a secret:\n%s\n%s", logs, stored)
		}
	}
	cleared := c.WaitDone(c.Detach("mcp", "--resume", first, "--mcp-config", write(`{"servers": {}}`)))
	if said := c.Output(cleared.ID); cleared.Status != "completed" || cleared.MCP != nil || strings.Contains(said, "mcp local") {
		t.Errorf("an empty list did not remove the servers: %+v\n%s", cleared, said)
	}

	for code, server := range map[*fault.Code]workspaces.MCPServer{
		fault.MCPSecret:        {Name: "s", URL: "https://a.example.test", Headers: map[string]string{"Authorization": "typed-key"}},
		fault.MCPConfigInvalid: {Name: "s", Command: strings.Repeat("x", 40<<10)},
	} {
		_, err := c.API.CreateRun(t.Context(), workspaces.RunRequest{Prompt: "mcp", Resume: first, MCP: &workspaces.RunMCP{Servers: []workspaces.MCPServer{server}}})
		if !errors.Is(err, code) || strings.Contains(err.Error(), "typed-key") {
			t.Errorf("got %v, want %s", err, code.Name)
		}
	}
}
