package spec

import (
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

func TestCheckpointTerms(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		change func(*Resolved)
		want   string // the late variables
	}{
		"declared":      {func(*Resolved) {}, "KEY"},
		"no patterns":   {func(r *Resolved) { delete(r.Envs, envCheckpointEnv) }, ""},
		"bad pattern":   {func(r *Resolved) { r.Envs[envCheckpointEnv] = "[" }, ""},
		"other command": {func(r *Resolved) { r.Command = []string{"serve"} }, "no terms"},
		"no probe":      {func(r *Resolved) { r.Probe = nil }, "no terms"},
		"turned off":    {func(r *Resolved) { r.Envs[envCheckpoint] = "" }, "no terms"},
	} {
		r := &Resolved{Command: []string{"serve", "all"}, Probe: &sandbox.Probe{}}
		image := template.ImageConfig{Env: []string{envCheckpoint + "=serve all", envCheckpointEnv + "=LD_* *[^A-Z_]*", "OF_TEMPLATE=1"}}
		added := r.setEnvs(image, nil, client.SandboxCreateRequest{
			Containers: []client.Container{{Envs: []client.KeyValue{{Key: "KEY", Value: "1"}}}},
			Envs:       map[string]string{"KEY": "2", "LD_PRELOAD": "2", "OF_TEMPLATE": "2", "A/B/C": "2"},
		})
		c.change(r)
		got := "no terms"
		if terms := r.checkpointTerms(added); terms != nil {
			got = strings.Join(terms.GetLateEnvs(), " ")
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
