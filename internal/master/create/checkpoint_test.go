package create

import (
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

func TestCheckpointTerms(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		change func(*plan)
		want   string // the late variables
	}{
		"declared":      {func(*plan) {}, "KEY"},
		"no patterns":   {func(p *plan) { delete(p.envs, envCheckpointEnv) }, ""},
		"bad pattern":   {func(p *plan) { p.envs[envCheckpointEnv] = "[" }, ""},
		"other command": {func(p *plan) { p.command = []string{"serve"} }, "no terms"},
		"no probe":      {func(p *plan) { p.probe = nil }, "no terms"},
		"turned off":    {func(p *plan) { p.setRequestEnv(envCheckpoint, "") }, "no terms"},
	} {
		p := &plan{
			command: []string{"serve", "all"}, probe: &sandbox.Probe{},
			envs: map[string]string{envCheckpoint: "serve all", envCheckpointEnv: "LD_* *[^A-Z_]*", "OF_TEMPLATE": "1"},
		}
		for _, name := range []string{"KEY", "KEY", "LD_PRELOAD", "OF_TEMPLATE", "A/B/C"} {
			p.setRequestEnv(name, "2")
		}
		c.change(p)
		got := "no terms"
		if terms := p.checkpointTerms(); terms != nil {
			got = strings.Join(terms.GetLateEnvs(), " ")
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
