package real_test

import (
	"fmt"
	"net/http/httptest"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/mockmodel"
)

// step is a command, and a pattern that its output must match before the model goes on.
type step struct{ command, output string }

// finished is the model's answer when every step has had its output.
const finished = "Every step went as planned."

var models = map[string]struct{ provider, id string }{
	"claude":   {"anthropic", "claude-opus-5-5"},
	"codex":    {"openai", "gpt-6.2-sol"},
	"gemini":   {"gemini", "gemini-3.8-flash"},
	"opencode": {"openai", "gpt-6.2-sol"},
}

// addModel adds a model that follows steps, and refuses the requests that the agent's provider refuses. Storing
// into the result replaces the steps.
func addModel(t *testing.T, c *cluster.Cluster, agent string, steps ...step) *atomic.Pointer[[]step] {
	t.Helper()
	var script atomic.Pointer[[]step]
	script.Store(&steps)
	model := mockmodel.New(c.ModelKey)
	model.Provider, model.Next = models[agent].provider, func(results []string) string { return next(agent, *script.Load(), results) }
	server := httptest.NewServer(model)
	t.Cleanup(server.Close)
	add := c.Command("model", "add", "m", "--provider", model.Provider, "--url", server.URL, "--model", models[agent].id, "--key-stdin")
	add.Stdin = strings.NewReader(c.ModelKey)
	if r := c.Exec(add); r.Code != 0 {
		t.Fatalf("model add: %s", r.Stderr)
	}
	return &script
}

// Codex returns from a long command before it ends, and the model polls for the rest.
var stillRunning = regexp.MustCompile(`Process running with session ID (\d+)`)

func next(agent string, steps []step, results []string) string {
	var output string
	var session []string
	for _, result := range results {
		output += result
		if session = stillRunning.FindStringSubmatch(result); session != nil {
			continue
		}
		if len(steps) == 0 || !regexp.MustCompile(steps[0].output).MatchString(output) {
			return "@@say I give up, because the last command's output is unexpected.@@"
		}
		steps, output = steps[1:], ""
	}
	switch {
	case session != nil:
		return `@@tool write_stdin {"session_id": ` + session[1] + `, "chars": "", "yield_time_ms": 60000}@@`
	case len(steps) == 0:
		return "@@say " + finished + "@@"
	case agent == "opencode", agent == "claude": // their default timeouts are too short for a busy machine
		tool := map[string]string{"opencode": "bash", "claude": "Bash"}[agent]
		return fmt.Sprintf(`@@tool %s {"command": %q, "description": "step", "timeout": 600000}@@`, tool, steps[0].command)
	}
	return "@@run " + steps[0].command + "@@"
}
