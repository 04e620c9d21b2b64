package runs

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/mockmodel"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/tier"
)

// notesServer is an MCP server with the tool "save", which writes a file in its working directory.
const notesServer = `while read -r line; do
	case $line in
	*'"initialize"'*) result='{"protocolVersion": "2025-03-26", "capabilities": {"tools": {}}, "serverInfo": {"name": "notes", "version": "1"}}' ;;
	*'"tools/list"'*) result='{"tools": [{"name": "save", "description": "Save a note", "inputSchema": {"type": "object", "properties": {}}}]}' ;;
	*'"tools/call"'*) echo "$NOTE $(id -u)" >note.txt; result='{"content": [{"type": "text", "text": "saved"}]}' ;;
	*) result='{}' ;;
	esac
	id=$(echo "$line" | sed -n 's/.*"id":\([0-9]*\).*/\1/p')
	[ -z "$id" ] || echo "{\"jsonrpc\": \"2.0\", \"id\": $id, \"result\": $result}"
done`

// TestKnownAgents runs the real OpenCode and Codex in gVisor, against the scripted model.
func TestKnownAgents(t *testing.T) {
	tier.Slice(t)
	c := cluster.New(t, cluster.Options{Env: []string{"XDG_CACHE_HOME=" + service.AgentCache(t), "PADDOCK_CONTROLLER_MEMORY_MIB=2048"}})
	c.AddModel("messages", "anthropic", c.ModelURL, c.ModelKey)
	c.Must("agent", "add", "opencode")
	c.Must("agent", "add", "codex")

	const script = "@@write new.txt@@ @@run git add new.txt && git commit -qm Add && rg -c mock new.txt > uncommitted.txt@@ @@say All set.@@"
	for _, run := range []struct{ agent, model, path string }{
		{"opencode", cluster.Model, "/v1/chat/completions"},
		{"opencode", "messages", "/v1/messages"},
		{"codex", cluster.Model, "/v1/responses"},
	} {
		t.Run(run.agent+run.path, func(t *testing.T) {
			c := c.For(t)
			id := c.Detach(script, "--agent", run.agent, "--model", run.model)
			result := c.WaitDone(id)
			if !result.Succeeded() {
				t.Fatalf("run %+v, error %+v\n%s", result, result.Error, c.Output(id))
			}
			logs := c.Must("run", "logs", id)
			for _, want := range []string{"new.txt", "git commit", "All set."} {
				if !strings.Contains(logs, want) {
					t.Errorf("the thread lacks %q:\n%s", want, logs)
				}
			}
			for path, want := range map[string]string{"new.txt": mockmodel.Written, "uncommitted.txt": "1"} {
				if got := c.Delivered(id, cluster.Repo, path); strings.TrimSpace(got) != strings.TrimSpace(want) {
					t.Errorf("%s contains %q, want %q", path, got, want)
				}
			}
			if result.Usage.InputTokens < 3*mockmodel.InputTokens || result.Usage.OutputTokens < 3*mockmodel.OutputTokens {
				t.Errorf("usage %+v is less than that of three requests", result.Usage)
			}
			if !slices.ContainsFunc(c.Mock.Requests(), func(r mockmodel.Request) bool { return r.Path == run.path && r.Key == c.ModelKey }) {
				t.Errorf("the model got no request to %s with its key", run.path)
			}
			if run.path == "/v1/chat/completions" {
				modelGetsConversation(t, c, id)
			}
		})
	}
	for _, agent := range []string{"codex", "opencode"}[:tier.Size(1, 1, 2)] {
		t.Run(agent+"/cancel", func(t *testing.T) {
			c := c.For(t)
			id := c.Detach("@@run echo kept > partial.txt@@ @@run sleep 1000@@ @@hang@@", "--agent", agent)
			c.WaitOutput(id, "sleep 1000")
			c.Must("run", "cancel", id)
			if result := c.WaitDone(id); result.Status != "cancelled" {
				t.Errorf("run %+v, error %+v", result, result.Error)
			}
			if got := c.Delivered(id, cluster.Repo, "partial.txt"); strings.TrimSpace(got) != "kept" {
				t.Errorf("partial.txt contains %q", got)
			}
		})
	}
	t.Run("opencode/mcp", func(t *testing.T) {
		c := c.For(t)
		config := filepath.Join(t.TempDir(), "mcp.json")
		c.Check(os.WriteFile(config, fmt.Appendf(nil, `{"servers": {"notes": {"command": "sh", "args": ["-c", %q], "env": {"NOTE": "saved by"}}}}`, notesServer), 0o600))
		id := c.Detach("@@tool notes_save {}@@ @@say All set.@@", "--agent", "opencode", "--mcp-config", config)
		if result := c.WaitDone(id); !result.Succeeded() {
			t.Fatalf("run %+v, error %+v\n%s", result, result.Error, c.Output(id))
		}
		wantEqual(t, "the server's file", strings.TrimSpace(c.Delivered(id, cluster.Repo, "note.txt")), "saved by 1000")
	})
	// OpenCode would retry a refused connection for minutes.
	t.Run("opencode/unreachable", func(t *testing.T) {
		c := c.For(t)
		c.AddModel("down", "openai", "http://"+service.FreeAddr(t), c.ModelKey)
		id := c.Detach("@@say hello@@", "--agent", "opencode", "--model", "down")
		wantFailure(t, c, id, "model_unavailable")
	})
	c.CheckReleased()
}
