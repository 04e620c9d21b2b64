package e2b

import (
	"path/filepath"
	"testing"

	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/e2b/rig"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/tier"
)

func TestSDKOnMicroVM(t *testing.T) {
	tier.Long(t)
	cert, key := certificate(t)
	c := cluster.Start(t, cluster.Options{Env: service.DriverEnv("microvm", "PADDOCK_E2B_VOLUME_SIZE_MIB=16",
		"PADDOCK_PROXY_LISTEN=127.0.0.1:443", "PADDOCK_PROXY_DOMAIN="+domain, "PADDOCK_PROXY_TLS_CERT="+cert, "PADDOCK_PROXY_TLS_KEY="+key)})
	rig.AddBase(t, c, "--memory", "128Mi", "--writable-layer-size", "32Mi")
	resolver, err := filepath.Abs("clients/resolve.mjs")
	check(t, err)
	vars := rig.Env(t, c)
	vars["E2B_SDK"], vars["NODE_EXTRA_CA_CERTS"], vars["NODE_OPTIONS"] = "e2b-next", cert, "--import="+resolver
	t.Run("commands", func(t *testing.T) {
		commands(t, c.For(t), map[string]string{"E2B_API_KEY": vars["E2B_API_KEY"], "E2B_DOMAIN": domain, "SSL_CERT_FILE": cert, "HTTPS_PROXY": tunnel(t)})
	})
	for _, name := range []string{"sdk", "volumes"} {
		t.Run(name, func(t *testing.T) {
			out, err := rig.Node(t, vars, "--test-reporter=spec", filepath.Join("clients", name+".mjs")).CombinedOutput()
			t.Logf("%s", out)
			check(t, err)
		})
	}
}
