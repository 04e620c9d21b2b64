package runs

import (
	"testing"

	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/tier"
)

// Real agents retry a failing model, each in its own way. Their runs must still end with the model's error.
func TestKnownAgentsWithFailingModel(t *testing.T) {
	tier.Long(t)
	c := cluster.New(t, cluster.Options{Env: []string{
		"XDG_CACHE_HOME=" + service.AgentCache(t), "PADDOCK_CONTROLLER_MEMORY_MIB=2048", "PADDOCK_CONTROLLER_MODEL_TIMEOUT=10s",
		"PADDOCK_CONTROLLER_MODEL_RETRY_TIME=2s",
	}})
	all := scenarios{}
	c.AddModel("claude", "anthropic", c.ModelURL, c.ModelKey)
	c.AddModel("gemini", "gemini", c.ModelURL, c.ModelKey)
	for agent, model := range map[string]string{"opencode": cluster.Model, "codex": cluster.Model, "claude": "claude", "gemini": "gemini"} {
		c.MustSlowly(c.Dir, "agent", "add", agent)
		for _, bad := range []badRun{
			{"401", "model_auth_failed", "@@fail 401@@", nil},
			{"429", "model_rate_limited", "@@fail 429@@", nil},
			{"cut", "model_answer_cut", "@@cut First I will@@", nil},
			{"refusal", "model_refused", "@@refuse No.@@", nil},
			{"hang", "model_timeout", "@@hang@@", nil},
			{"budget", "model_budget_exceeded", "@@run true@@ @@run true@@ @@run true@@", []string{"--token-budget", "40"}},
		} {
			all[agent+" "+bad.name] = func(t *testing.T, c *cluster.Cluster) {
				id := c.Detach("@@write work.txt@@ "+bad.script, append(bad.flags, "--agent", agent, "--model", model)...)
				wantFailure(t, c, id, bad.code)
				wantContains(t, c.Delivered(id, cluster.Repo, "work.txt"), "hello from the mock")
			}
		}
	}
	all.runOn(t, c)
}
