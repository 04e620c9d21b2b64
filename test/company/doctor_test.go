package company

import (
	"encoding/json"
	"strings"

	"github.com/paddock-dev/paddock/test/cluster"
)

// doctor needs the model, the credential and the webhook of earlier steps.
func (c company) doctor() {
	run := func(want map[string]string, env ...string) {
		c.t.Helper()
		cmd := c.SlowCommand(c.Dir, "doctor", "--services", "-o", "json")
		cmd.Env = append(append(cmd.Env, "DEBIAN_MIRROR=http://"+site("deb"), "PADDOCK_REGISTRY_MIRRORS=docker.io="+site("registry")), env...)
		r := c.Exec(cmd)
		var findings []struct {
			Check, Detail, Remedy string
			OK                    bool
		}
		c.Check(json.Unmarshal([]byte(r.Stdout), &findings))
		found := map[string]string{}
		for _, f := range findings {
			if found[f.Check] = f.Detail + ": " + f.Remedy; f.OK {
				found[f.Check] = "passed"
			}
		}
		for check, words := range want {
			c.contains(strings.Join(append(env, check), " "), found[check], words)
		}
	}
	all := func(words string) map[string]string {
		return map[string]string{"object store": words, "traces": words, "git " + site("git"): words, "webhooks " + site("hooks"): words, "registry " + site("registry"): words}
	}
	working := all("passed")
	working["starters"], working["sandboxes' proxy"], working["model "+cluster.Model] = "passed", "passed", "passed"
	working["proxy's deny rules"] = "passed"
	working["registry docker.io"], working["sign-on"] = "have the proxy allow this host", "sso.issuer" // the site is no provider
	run(working)
	run(all("password in outbound.proxy"), "PADDOCK_OUTBOUND_PROXY="+strings.Replace(c.Squid.URL, "paddock:", "another:", 1))
	run(all("outbound.ca_file"), "PADDOCK_OUTBOUND_CA_FILE="+c.DataDir+"/secrets/tls/ca.crt")
	run(map[string]string{"sandboxes' proxy": "proxy_resolves_names", "git " + site("git"): "proxy_resolves_names"}, "PADDOCK_OUTBOUND_PROXY_RESOLVES_NAMES=false")
}
