package runs

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/test/cluster"
)

func resumeRecallsConversation(t *testing.T, c *cluster.Cluster) {
	resume := func(id, script string, flags ...string) string {
		next := strings.TrimSpace(c.Must(append([]string{"run", "--detach", "--resume", id, script}, flags...)...))
		c.Must("run", "delete", id) // before the new run can have read its history
		c.Must("run", "wait", next)
		return next
	}
	prompt := func(id string) (text string) {
		c.Check(json.Unmarshal([]byte(c.Delivered(id, cluster.Repo, "prompt.json")), &text))
		return text
	}
	first := c.Detach("run echo answer-$((6*7))")
	c.Must("run", "wait", first)
	third := resume(resume(first, "say second"), "log prompt.json")
	got := prompt(third)
	wantContains(t, got, "User:\n> run echo answer-$((6*7))\nTool call:\n> execute: echo", "Agent:\n> answer-42\nUser:\n> say second\nAgent:\n> second\n")
	wantEqual(t, "the start of the prompt", strings.HasPrefix(got, "log prompt.json\n"), true)
	wantEqual(t, "copies of the first answer", strings.Count(got, "answer-42"), 1)
	wantEqual(t, "the thread shows the conversation", strings.Contains(c.Must("run", "logs", third, "-o", "json"), "answer-"), false)

	const alone = "run rm prompt.json\nlog prompt.json"
	wantEqual(t, "the prompt without the conversation", prompt(resume(third, alone, "--no-conversation")), alone)
}

// modelGetsConversation resumes a run of TestKnownAgents.
func modelGetsConversation(t *testing.T, c *cluster.Cluster, id string) {
	c.Must("run", "--resume", id, "@@say Resumed.@@")
	var request string
	for _, r := range c.Mock.Requests() {
		if body := string(r.Body); strings.Contains(body, "@@say Resumed.@@") && strings.Contains(body, `"tools"`) {
			request = body
		}
	}
	wantContains(t, request, `User:\n> @@write new.txt@@`, `Tool call:\n> $ git add new.txt`, `Agent:\n> All set.`)
}
