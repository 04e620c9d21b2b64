// Package tutorial_test runs the programs in examples. The tutorial itself runs in test/manual.
package tutorial_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/tier"
)

const repository = "../.."

func TestExamples(t *testing.T) {
	tier.Slice(t)
	c := cluster.Start(t, cluster.Options{Defaults: true, Env: []string{
		"DEBIAN_MIRROR=" + service.DebianMirror(t), "DEBIAN_SECURITY_MIRROR=none",
	}})
	home := t.TempDir()
	shell := func(script string, want ...string) {
		t.Helper()
		paddock := c.Command()
		cmd := exec.CommandContext(t.Context(), "bash", "-e", "-o", "pipefail", "-c", script)
		cmd.Dir, cmd.Env = repository, append(paddock.Env, "HOME="+home, "PYTHONPATH="+service.Tool("e2b-python"),
			"PATH="+filepath.Dir(paddock.Path)+":"+service.Tool("node", "bin")+":"+filepath.Dir(service.Python(t))+":/usr/bin:/bin",
			"SDK="+service.Tool("e2b", "node_modules", "e2b-next"))
		got := c.Exec(cmd)
		for _, line := range want {
			if got.Code != 0 || !strings.Contains("\n"+got.Stdout, "\n"+line+"\n") {
				t.Fatalf("%s\nwant status 0 and the line %q, got status %d:\n%s%s", script, line, got.Code, got.Stdout, got.Stderr)
			}
		}
	}

	const answer = "The answer is 42"
	shell(`paddock tpl starter base; eval "$(paddock env)"; python3 examples/python/main.py`, answer)

	shell(`eval "$(paddock env)"; cp -r examples/javascript ~; cd ~/javascript
		[ "$(jq .dependencies.e2b package.json)" = "$(jq .version "$SDK/package.json")" ]
		mkdir node_modules; ln -s "$SDK" node_modules/e2b; node main.js`, answer)

	if out, err := exec.CommandContext(t.Context(), "go", "build", "-trimpath", "-o", home+"/example", repository+"/examples/go").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	shell(`eval "$(paddock env)"; PADDOCK_ADDRESS=http://$PADDOCK_MASTER_LISTEN ~/example`, answer)
}

func read(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(repository, name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
