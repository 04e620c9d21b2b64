// Package desktop_test builds the desktop starter, and uses it through E2B's desktop SDKs, the console
// and Playwright. The screenshots are in web/.tmp/screenshots.
package desktop_test

import (
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/e2b/rig"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/tier"
)

func TestDesktop(t *testing.T) {
	tier.Long(t)
	internet := greetingServer(t)
	c := cluster.Start(t, cluster.Options{Env: append(internet, "PADDOCK_MEM_OVERCOMMIT=3", "PADDOCK_HOST_TOKEN="+strings.Repeat("h", 32))})
	rig.AddDesktop(t, c, os.Getenv("TEST_DESKTOP_IMAGE"))
	vars := rig.Env(t, c)
	vars["PATH"] = service.Tool("node", "bin") + ":" + os.Getenv("PATH")
	vars["CHROMIUM"] = cmp.Or(os.Getenv("CHROMIUM"), "chromium")
	vars["E2B_MODULES"] = service.Tool("desktop", "node_modules")
	vars["MASTER_URL"] = "http://" + c.Getenv("PADDOCK_MASTER_LISTEN")
	c.Check(os.MkdirAll("../../web/.tmp/screenshots", 0o755))

	// The URL of a stream always begins with https.
	vars["TLS_PROXY"] = service.FreeAddr(t)
	certificate := service.NewCertificate(t)
	c.WaitStarted(c.Spawn("proxy", "proxy", "PADDOCK_DATA_DIR="+t.TempDir(), "PADDOCK_PROXY_LISTEN="+vars["TLS_PROXY"],
		"PADDOCK_PROXY_TLS_CERT="+certificate.File, "PADDOCK_PROXY_TLS_KEY="+certificate.KeyFile))

	run := func(t *testing.T, cmd *exec.Cmd) {
		t.Helper()
		cmd.Stdout, cmd.Stderr = t.Output(), t.Output()
		if err := cmd.Run(); err != nil {
			t.Error(err)
		}
	}
	t.Run("trust", func(t *testing.T) { chromiumTrustsTheProxy(t, c.For(t)) })
	t.Run("python", func(t *testing.T) { run(t, rig.DesktopPython(t, vars, "sdk_test.py", "--verbose")) })
	t.Run("javascript", func(t *testing.T) { run(t, rig.Node(t, vars, "--test-reporter=spec", "sdk.mjs")) })
	t.Run("playwright", func(t *testing.T) {
		c, cmd := c.For(t), rig.Node(t, vars, "main.js")
		cmd.Dir, cmd.Stderr = t.TempDir(), t.Output()
		for _, name := range []string{"main.js", "package.json"} {
			text, err := os.ReadFile("../../examples/playwright/" + name)
			c.Check(err)
			c.Check(os.WriteFile(filepath.Join(cmd.Dir, name), text, 0o600))
		}
		c.Check(os.Symlink(vars["E2B_MODULES"], filepath.Join(cmd.Dir, "node_modules")))
		if out, err := cmd.Output(); err != nil || string(out) != "The answer is 42\n" {
			t.Errorf("%v: %s", err, out)
		}
	})
}
