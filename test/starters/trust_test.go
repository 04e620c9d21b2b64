package starters_test

import (
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/egress/rig"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/tier"
)

func TestProgramsAndContainersTrustTheProxy(t *testing.T) {
	tier.Long(t)
	const api = "api." + rig.Domain
	internet := rig.NewInternet(t)
	internet.Serve(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, r.Header.Get("Greeting")) }))
	c := cluster.Start(t, cluster.Options{Env: append(internet.Env, "DEBIAN_MIRROR="+service.DebianMirror(t), "DEBIAN_SECURITY_MIRROR=none", dockerGrant)})
	shell(t, c, "paddock tpl starter docker")
	script, err := os.ReadFile("trust.sh")
	c.Check(err)
	id := strings.TrimSpace(c.MustSlowly("", "sandbox", "create", "docker", "--timeout", "1h", "--allow-out", api, "--inject", api+":Greeting=hello"))
	c.MustSlowly("", "sandbox", "exec", id, "--user", "user", "--timeout", "20m", "--", "bash", "-c", string(script), "trust.sh", "https://"+api)
	c.Eventually("the log explains the last request", func() bool {
		return strings.Contains(c.Must("sandbox", "egress", id), "the program rejected the proxy's certificate")
	})
	c.Must("sandbox", "delete", id)
}
