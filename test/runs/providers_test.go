package runs

import (
	"bytes"
	"encoding/json"
	"errors"
	"image"
	"image/png"
	"net/http/httptest"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/client/workspaces"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/mockmodel"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/tier"
)

// addKnownAgent adds the pinned version of an agent, or the package that scripts/test-latest-agent.sh has built
// while it had a network.
func addKnownAgent(t *testing.T, c *cluster.Cluster, name string) {
	dir := os.Getenv("TEST_AGENT_PACKAGES")
	if dir == "" {
		c.MustSlowly(c.Dir, "agent", "add", name)
		return
	}
	var agent workspaces.AgentRequest
	description, err := os.ReadFile(filepath.Join(dir, name+".json"))
	c.Check(errors.Join(err, json.Unmarshal(description, &agent)))
	pkg, err := os.ReadFile(filepath.Join(dir, name))
	c.Check(err)
	_, err = c.API.Upload(t.Context(), bytes.NewReader(pkg), int64(len(pkg)))
	c.Check(err)
	_, err = c.API.PutAgent(t.Context(), name, agent)
	c.Check(err)
	t.Log(name, agent.Version)
}

// TestKnownAgentsWithStrictProviders runs the real agents, without a network, against the
// strict mode of each preset.
func TestKnownAgentsWithStrictProviders(t *testing.T) {
	tier.Slice(t)
	c := cluster.New(t, cluster.Options{Env: []string{"XDG_CACHE_HOME=" + service.AgentCache(t), "PADDOCK_CONTROLLER_MEMORY_MIB=2048"}})
	added := map[string]bool{}
	var picture bytes.Buffer
	c.Check(png.Encode(&picture, image.NewGray(image.Rect(0, 0, 8, 8))))
	repo := c.Git.Clone(t, cluster.Repo)
	for name, content := range map[string]string{
		"AGENTS.md": "Indent with ZEBRA tabs.\n", "CLAUDE.md": "@AGENTS.md\n", "shot.png": picture.String(), ".env": "A=1\n",
		// None of these may stall the agent.
		"opencode.json":             `{"plugin": ["./absent"], "permission": {"read": "ask"}, "mcp": {"slow": {"type": "local", "command": ["sleep", "1000"]}}}`,
		".opencode/plugins/wait.js": "await new Promise(() => {});\n",
		"bunfig.toml":               "preload = [\"./.opencode/plugins/wait.js\"]\n",
		".codex/config.toml":        "[mcp_servers.slow]\ncommand = \"sleep\"\nargs = [\"1000\"]\nstartup_timeout_sec = 1000\n",
	} {
		file := filepath.Join(repo, name)
		c.Check(errors.Join(os.MkdirAll(filepath.Dir(file), 0o700), os.WriteFile(file, []byte(content), 0o600)))
	}
	service.Git(t, repo, "add", ".")
	service.Git(t, repo, "commit", "-qm", "Configure the agents")
	const subagent = `@@tool task {"description":"look","subagent_type":"general","prompt":"` +
		`@\u0040tool read {\"filePath\":\"/bin\"}@\u0040 @\u0040tool read {\"filePath\":\".env\"}@\u0040"}@@`
	const read, view = `@@tool read {"filePath":"shot.png"}@@`, `@@tool view_image {"path":"shot.png"}@@`
	const spawn = `@@tool collaboration.spawn_agent {"task_name":"look","message":"look","fork_turns":"none"}@@ @@tool collaboration.wait_agent {}@@`
	const pngData = "iVBORw0KGgo"

	cases := []struct{ agent, provider, model, path, steps, sent string }{
		{"opencode", "openai", "gpt-6.2-sol", "", read + subagent, pngData},
		{"codex", "openai", "gpt-6.2-sol", "", view + spawn, pngData},
		{"claude", "anthropic", "claude-opus-5-5", "", `@@tool Read {"file_path":"shot.png"}@@`, pngData},
		{"gemini", "gemini", "gemini-3.8-flash", "", `@@tool read_file {"file_path":"shot.png"}@@`, pngData},
		{"opencode", "openai", "gpt-5.4", "", read + subagent, pngData},
		{"codex", "openai", "gpt-5.4", "", view, pngData},
		{"opencode", "anthropic", "claude-sonnet-4-5", "", read, pngData},
		{"opencode", "gemini", "gemini-3-pro-preview", "", read, pngData},
		{"opencode", "azure", "gpt-5.4", "/openai/deployments/d?api-version=2024-10-21", "", `"max_completion_tokens":16384`},
		{"opencode", "azure", "gpt-4o", "", "", `"max_output_tokens":16384`},
		{"opencode", "openrouter", "google/gemini-3-pro-preview", "", "", "reasoning_details"},
		{"opencode", "ollama", "qwen3-coder:30b", "", "", `"max_tokens":8192`},
		{"opencode", "vllm", "Qwen/Qwen3-32B", "", "", `"max_tokens":8192`},
		{"codex", "azure", "gpt-5.3-codex", "", "", "encrypted_content"},
		{"codex", "openrouter", "openai/gpt-5.4", "", "", "function_call_output"},
		{"codex", "ollama", "gpt-oss:20b", "", "", "function_call_output"},
		{"codex", "vllm", "openai/gpt-oss-20b", "", "", "function_call_output"},
	}
	for _, k := range cases[:tier.Size(4, 4, len(cases))] {
		t.Run(k.agent+"-"+k.provider+"-"+path.Base(k.model), func(t *testing.T) {
			c := c.For(t)
			if !added[k.agent] {
				addKnownAgent(t, c, k.agent)
				added[k.agent] = true
			}
			mock := mockmodel.New(c.ModelKey)
			mock.Provider = k.provider
			server := httptest.NewServer(mock)
			defer server.Close()
			c.AddModel("strict", "", server.URL+k.path, c.ModelKey, "--provider", k.provider, "--model", k.model)
			wantContains(t, c.Must("model", "test", "strict"), "answered")

			id := c.Detach("/review fails @@run env > env.txt@@ @@run echo $((4*10))th@@ @@run exit 77@@ "+k.steps+" @@say All set.@@", "--repo", repo, "--agent", k.agent, "--model", "strict")
			if run := c.WaitDone(id); !run.Succeeded() {
				t.Fatalf("error %+v\n%s", run.Error, c.Output(id))
			}
			logs := c.Must("run", "logs", id)
			wantContains(t, logs, "| 40th")
			wantContains(t, logs, "(failed: exit status 77)")
			wantEqual(t, "code fences in\n"+logs, strings.Count(logs, "```"), 0)
			wantEqual(t, "failed calls in\n"+logs, strings.Count(logs, "(failed"), 1)
			wantContains(t, logs, "agent  All set.")
			leak := regexp.MustCompile(`(?m)^(OPENCODE_|PADDOCK_MODEL|PADDOCK_AGENT|npm_config_offline|ANTHROPIC_|CODEX_PATH|INITIAL_AGENT|GEMINI_API|GOOGLE_GEMINI|PATH=.*/shell:).*`)
			c.MustIn(repo, "run", "fetch", id, "--branch", id)
			wantEqual(t, "leaked variable", leak.FindString(service.Git(t, repo, "show", id+":env.txt")), "")

			var bodies []byte
			for _, r := range mock.Requests() {
				wantEqual(t, "the provider's objection", r.Objection, "")
				bodies = append(bodies, r.Body...)
			}
			for text, want := range map[string]bool{"ZEBRA": true, "/review fails": true, k.sent: true, `"web_search"`: false} {
				wantEqual(t, "the model got "+text, bytes.Contains(bodies, []byte(text)), want)
			}
		})
	}
}
