package runs

import (
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/egress/rig"
	"github.com/paddock-dev/paddock/test/service"
)

// injectedSecrets returns a scenario whose server answers with the owner of a request's token.
func injectedSecrets(internet *rig.Internet) func(*testing.T, *cluster.Cluster) {
	owners := map[string]string{"Bearer token-of-registry": "registry", "Bearer token-of-api": "api", "Basic ZGV2OnRva2VuLW9mLWFwaQ==": "dev", "": "nobody"}
	internet.Serve(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { fmt.Fprintln(w, owners[r.Header.Get("Authorization")]) }))
	files := internet.Files()
	return func(t *testing.T, c *cluster.Cluster) {
		c.AddTemplate("curl", service.GitImage(t, c.Registry, files...))
		for _, name := range []string{"registry", "api"} {
			_, err := c.Master.SetSecret(t.Context(), client.SecretSetRequest{Name: name, Value: "token-of-" + name, Domains: []string{"a.example.test"}})
			c.Check(err)
		}
		rule := func(secret string) string { return "a.example.test:Authorization=Bearer ${secrets." + secret + "}" }
		for _, bad := range [][3]string{
			{"--inject", rule("unknown"), "secret_not_found"},
			{"--setup-inject", "b" + rule("api"), "secret_bound"},
			{"--inject", "a.example.test:Authorization=Bearer typed-key", "paddock secret set"},
			{"--setup-inject", "typed-key", "invalid_input"},
		} {
			r := c.Try(c.RunArgs("say hello", "--detach", bad[0], bad[1])...)
			if wantContains(t, r.Stderr, bad[2]); r.Code == 0 || r.Stdout != "" || strings.Contains(r.Stderr, "typed-key") {
				t.Errorf("%q: %+v", bad, r)
			}
		}

		// Like Node, this trusts the proxy only through a variable.
		const get = `curl -sS --cacert "$NODE_EXTRA_CA_CERTS" https://a.example.test`
		r := newSetupRepo(t, c, get+" >~/installed")
		flags := func(more ...string) []string {
			return append(more, "--template", "curl", "--allow-out", "a.example.test")
		}
		id := r.want("succeeded", "cat ~/installed; curl -sS https://a.example.test; curl -s https://other.example.test", "registry nobody", flags("--setup-inject", rule("registry"))...)
		wantContains(t, c.Must("run", "wait", id), "pass --allow-out other.example.test\n")
		if log := c.Must("run", "egress", id); !regexp.MustCompile(`a.example.test +443 .*allowed .* registry`).MatchString(log) {
			t.Errorf("the log lacks the use of the secret:\n%s", log)
		}
		const calls = "cat ~/installed; " + get + "; curl -sS https://a.example.test:8443"
		id = r.want("succeeded", calls, "dev dev nobody", flags("--inject", "a.example.test:Authorization=Basic dev:${secrets.api}", "--allow-out", "a.example.test:8443")...)
		r.want("cached", calls, "dev dev nobody", "--template", "curl", "--resume", id)
	}
}
