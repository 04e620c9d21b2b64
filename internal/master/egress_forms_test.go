package master_test

import (
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
)

func TestEachFormOfARuleReachesTheHost(t *testing.T) {
	t.Parallel()
	onBoth(t, func(t *testing.T, dsn string) {
		_, h, u := secretsRig(t, dsn)
		must(t, u.setSecret("key", "pass", "a.example"))
		id, query := u.sandbox(injecting("a.example")), injecting("a.example", "${secrets.key}")
		query.Network.Inject[0].Header = "?Key"
		refused(t, errOf(u.CreateSandbox(t.Context(), query)), fault.SecretBound)
		must(t, errOf(u.SetSecret(t.Context(), client.SecretSetRequest{Name: "key", Value: "pass", Domains: []string{"a.example"}, Headers: []string{"?Key", "Authorization"}})))
		requests := map[string]client.SandboxCreateRequest{
			"": injecting("a.example:22"), "pass": query,
			"Basic ZGV2OnBhc3M=": injecting("a.example", "Basic dev:${secrets.key}"), "Basic bWU6KX0=": injecting("a.example", "Basic me:)}"),
		}
		update := func(policy *client.NetworkConfig) (*client.Sandbox, error) {
			return u.UpdateSandbox(t.Context(), client.SandboxUpdateRequest{SandboxID: id, Network: policy})
		}
		for want, q := range requests {
			shown, err := update(q.Network)
			must(t, err)
			must(t, errOf(update(shown.Network))) // as the console does
			if want != "" {
				h.expectValues(id, want)
			}
		}
	})
}
