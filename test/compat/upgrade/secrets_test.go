package upgrade

import (
	"crypto/rand"
	"fmt"
	"net/http"
	"testing"

	"github.com/paddock-dev/paddock/test/egress/rig"
)

// newInternet serves the injected headers back. Its path /changing has a new body each time.
func newInternet(t *testing.T) *rig.Internet {
	internet := rig.NewInternet(t)
	internet.Serve(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/changing" {
			fmt.Fprint(w, rand.Text())
			return
		}
		fmt.Fprint(w, r.Header.Get("Authorization"), ", ", r.Header.Get("X-Api-Key"))
	}))
	return internet
}

// addSecrets adds a bound secret, and sandboxes that trust their tenant's authority and have a sealed literal.
func addSecrets(in *installation) func() {
	const api = "api." + rig.Domain
	set := func(value string) {
		in.runWith(process{stdin: value}, "secret", "set", "token", "--value-stdin", "--domain", api)
	}
	create := func() string {
		return in.run("sandbox", "create", "base", "--memory", "128Mi", "--timeout", "1h", "--allow-out", api,
			"--inject", api+":Authorization=${secrets.token}", "--inject", api+":X-Api-Key=literal-0123456789")
	}
	sends := func(id, value string) {
		in.t.Helper()
		// A restarted host gets the values with its first heartbeats.
		in.want("the request", in.shell(id, "curl -fsS --retry 5 --retry-all-errors https://"+api), value+", literal-0123456789")
	}
	set("old")
	running, paused := create(), create()
	in.run("sandbox", "pause", paused)

	return func() {
		in.run("sandbox", "resume", paused)
		ids := []string{running, paused, create()}
		for _, id := range ids {
			sends(id, "old")
		}
		in.want("the binding", in.run("secret", "list"), api)
		set("new")
		sends(running, "new")
		in.run(append([]string{"sandbox", "delete"}, ids...)...)
	}
}
