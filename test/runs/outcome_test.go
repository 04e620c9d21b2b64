package runs

import (
	"testing"

	"github.com/paddock-dev/paddock/test/cluster"
)

// unfinishedTurns checks turns that the agent ends without an error, and without finishing.
func unfinishedTurns(t *testing.T, c *cluster.Cluster) {
	// A known agent is told by its name and version.
	agents, err := c.API.ListAgents(t.Context())
	c.Check(err)
	for _, agent := range agents {
		if agent.Version = "1.0.0"; agent.Name == cluster.Agent {
			_, err = c.API.PutAgent(t.Context(), "codex", agent.AgentRequest)
			c.Check(err)
		}
	}
	failAndDeliver(t, c,
		badRun{"refusal", "agent_refused", "stop refusal", nil},
		badRun{"limit", "agent_stopped_early", "stop max_turn_requests", nil},
		badRun{"no model request", "agent_ignored_prompt", "say done", []string{"--agent", "codex"}},
	)

	id := c.Detach("stop max_tokens", "--keep-open", "--agent", "codex")
	c.Must("run", "send", "-f", id, "model continue")
	c.Must("run", "end", id)
	wantEqual(t, "status after a follow-up", c.WaitDone(id).Status, "completed")
}
