// Package tutorial_test runs the commands of docs/tutorial.md and the programs in examples.
package tutorial_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/tier"
)

const repository = "../.."

func TestTutorialAndExamples(t *testing.T) {
	tier.Slice(t)
	c := cluster.Start(t, cluster.Options{Defaults: true, Env: []string{
		"DEBIAN_MIRROR=" + service.DebianMirror(t), "DEBIAN_SECURITY_MIRROR=none", "XDG_CACHE_HOME=" + service.AgentCache(t),
	}})
	c.Mock.Provider, c.Mock.Next = "openai", func(results []string) string {
		if len(results) == 0 {
			return "@@run sed -i s/-/+/ calc.py && python3 test.py@@"
		}
		return "@@say Fixed.@@"
	}
	home := t.TempDir()
	c.Check(os.WriteFile(filepath.Join(home, "key.txt"), []byte(c.ModelKey+"\n"), 0o600))
	shell := func(script string, want ...string) {
		t.Helper()
		paddock := c.Command()
		cmd := exec.CommandContext(t.Context(), "bash", "-e", "-o", "pipefail", "-c", script)
		cmd.Dir, cmd.Env = repository, append(paddock.Env, "HOME="+home, "PYTHONPATH="+service.Tool("e2b-python"),
			"PATH="+filepath.Dir(paddock.Path)+":"+service.Tool("node22", "bin")+":/usr/bin:/bin", "SDK="+service.Tool("e2b", "node_modules", "e2b-next"))
		got := c.Exec(cmd)
		for _, line := range want {
			if got.Code != 0 || !strings.Contains("\n"+got.Stdout, "\n"+line+"\n") {
				t.Fatalf("%s\nwant status 0 and the line %q, got status %d:\n%s%s", script, line, got.Code, got.Stdout, got.Stderr)
			}
		}
	}

	var script strings.Builder
	for _, block := range blocks(t, "sh") {
		if block != "make up\n" && !strings.Contains(block, "pip install") { // these need the network
			script.WriteString(strings.Replace(block, "--provider openai", "--provider openai --url "+c.ModelURL, 1))
		}
	}
	const answer = "The answer is 42"
	shell(script.String(), "hello", answer, "+def add(a, b): return a + b", "passed")

	shell(`eval "$(paddock env)"; cp -r examples/javascript ~; cd ~/javascript
		[ "$(jq .dependencies.e2b package.json)" = "$(jq .version "$SDK/package.json")" ]
		mkdir node_modules; ln -s "$SDK" node_modules/e2b; node main.js`, answer)

	if out, err := exec.CommandContext(t.Context(), "go", "build", "-trimpath", "-o", home+"/example", repository+"/examples/go").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	shell(`eval "$(paddock env)"; PADDOCK_ADDRESS=http://$PADDOCK_MASTER_LISTEN ~/example`, answer)
}

func TestTutorialQuotesTheExample(t *testing.T) {
	words := func(s string) string { return strings.Join(strings.Fields(s), " ") }
	if quoted := blocks(t, "python"); len(quoted) != 1 || !strings.Contains(words(read(t, "examples/python/main.py")), words(quoted[0])) {
		t.Errorf("the tutorial's program is not the example: %q", quoted)
	}
}

// blocks returns the tutorial's code blocks in a language.
func blocks(t *testing.T, language string) (all []string) {
	for _, m := range regexp.MustCompile("(?s)```"+language+"\n(.*?)```").FindAllStringSubmatch(read(t, "docs/tutorial.md"), -1) {
		all = append(all, m[1])
	}
	return all
}

func read(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(repository, name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
