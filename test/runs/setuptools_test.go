package runs

import (
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/client/workspaces"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/scriptagent"
	"github.com/paddock-dev/paddock/test/service"
)

const toolMirror = "http://" + service.OutsideAddress

// toolsProject uses pnpm, Husky, a parser generator and uv. Its setup script names none of its sources.
var toolsProject = []string{
	".paddock/setup.sh", `npm install --global --no-audit --no-update-notifier ` + toolMirror + `/pnpm.tgz
pip install --no-index --find-links ` + toolMirror + `/wheels/ --trusted-host ` + service.OutsideAddress + ` uv
pnpm install
uv sync
echo "NODE_ENV=test" >>"$PADDOCK_ENV"
`,
	".gitignore", "node_modules\n.venv\n__pycache__\nparser.js\n",
	".npmrc", "update-notifier=false\n",
	"package.json", `{"name": "app", "scripts": {"prepare": "husky && make"},
		"devDependencies": {"husky": "` + toolMirror + `/husky.tgz", "pegjs": "` + toolMirror + `/pegjs.tgz"}}`,
	"Makefile", "parser.js: grammar/sum.pegjs\n\tpegjs -o $@ $<\n",
	"grammar/sum.pegjs", `sum = a:[0-9] "+" b:[0-9] { return +a + +b }`,
	".husky/pre-commit", "echo the hook refuses; exit 1\n",
	"pyproject.toml", `[project]
name = "app"
version = "1"
description = "App"
[build-system]
requires = ["flit_core"]
build-backend = "flit_core.buildapi"
[tool.uv]
no-index = true
find-links = ["` + toolMirror + `/wheels/"]
`,
	"src/app/__init__.py", "",
	"src/app/words.py", `WORD = "first"`,

	// What the tools do.
	"behavior.sh", `exec 2>&1
echo "sum $(node -p 'require("./parser").parse("1+2")')"
make -q && echo "the parser is up to date"
git commit --allow-empty -m Test
uv run python -c 'import app.words; print("word", app.words.WORD)'
pnpm exec pegjs --version
git status --short; git diff-files; git config --local --list | sort
env | grep -v '^PADDOCK_MODEL\|^PADDOCK_AGENT\|^HOSTNAME\|_ID=' | sort
`,
	// Every file that is not the image's or the run's own, and the times of those that are not committed.
	"files.sh", `list() {
	find /etc /home /opt /root /tmp /usr/local /var /workspace/home /workspace/repo \( -name .git -o -path /etc/hosts -o -path /etc/hostname \) -prune -o "$@"
	find .git/hooks .git/info "$@"
}
list -printf '%p %y %m %U:%G %l\n'
list -type f ! -name uv_cache.json -readable -exec sha256sum {} +
find ~ node_modules .venv .husky/_ parser.js -type f ! -path ~/.profile ! -path ~/.npmrc -printf '%p %n %T@\n'
`,
}

// observation is what the agent and the check of one run saw.
type observation struct {
	files, agent []string
	check        *workspaces.CheckResult
}

func TestCachedSetupEqualsCold(t *testing.T) {
	if os.Getenv("TEST_REAL") == "" {
		t.Skip("needs the published tools: run make test-real")
	}
	service.ServeOutside(t, http.FileServer(http.Dir(service.Downloaded(t, "setup-tools.sh"))))
	c := cluster.Start(t, cluster.Options{Defaults: true, Env: []string{"DEBIAN_MIRROR=" + service.DebianMirror(t), "DEBIAN_SECURITY_MIRROR=none"}})
	c.MustSlowly(c.Dir, "tpl", "starter", "base")
	c.Must("agent", "add", cluster.Agent, "--dir", scriptagent.Build(t), "--", scriptagent.Command)
	c.AddModel(cluster.Model, "openai", c.ModelURL, c.ModelKey)
	r := newSetupRepo(t, c, "")
	r.commit(toolsProject...)

	observe := func(status string, flags ...string) (o observation) {
		t.Helper()
		id := c.Detach(`run f=$(bash files.sh 2>/dev/null | sort); b=$(bash behavior.sh); echo "$f" >files.txt; echo "$b" >agent.txt`, append([]string{
			"--repo", r.dir, "--template", "base", "--setup-allow-out", service.OutsideAddress, "--check", `rm files.txt agent.txt; bash behavior.sh >/tmp/seen; cat /tmp/seen; grep -qx "sum 3" /tmp/seen`,
		}, flags...)...)
		c.Exec(c.SlowCommand(r.dir, "run", "wait", id))
		run := c.WaitDone(id)
		if run.Status != "completed" || run.SetupStatus != status || run.CheckResult == nil {
			t.Fatalf("the run is %s and its setup %q, want %q: %+v\n%s", run.Status, run.SetupStatus, status, run.Error, c.Output(id))
		}
		c.MustIn(r.dir, "run", "fetch", id, "--branch", id)
		lines := func(file string) []string { return strings.Split(service.Git(t, r.dir, "show", id+":"+file), "\n") }
		return observation{lines("files.txt"), lines("agent.txt"), run.CheckResult}
	}
	same := func(what string, cold, cached []string) {
		t.Helper()
		only := func(these, others []string) string {
			these = slices.DeleteFunc(slices.Clone(these), func(line string) bool { return slices.Contains(others, line) })
			return strings.Join(these[:min(len(these), 20)], "\n")
		}
		if !slices.Equal(cold, cached) {
			t.Errorf("%s differs. Only when cold:\n%s\nOnly when cached:\n%s", what, only(cold, cached), only(cached, cold))
		}
	}
	compare := func(cold, cached observation, word string) {
		t.Helper()
		same("what the agent saw", cold.agent, cached.agent)
		same("what the check saw", strings.Split(cold.check.Output, "\n"), strings.Split(cached.check.Output, "\n"))
		wantEqual(t, "the checks", cold.check.State+" "+cached.check.State, "passed passed")
		wantContains(t, strings.Join(cached.agent, "\n"), "sum 3", "the parser is up to date", "the hook refuses", "word "+word, "NODE_ENV=test")
	}

	cold, cached := observe("succeeded"), observe("cached")
	compare(cold, cached, "first")
	same("the list of files", cold.files, cached.files)
	wantContains(t, strings.Join(cached.files, "\n"), ".husky/_/pre-commit", "uv_cache.json", "pnpm/store")

	r.commit("src/app/words.py", `WORD = "second"`)
	cached = observe("cached")
	compare(observe("succeeded", "--no-setup-cache"), cached, "second")

	r.commit("grammar/sum.pegjs", `sum = a:[0-9] "+" b:[0-9] { return a + b }`)
	broken := observe("succeeded")
	wantEqual(t, "the check of the broken commit", broken.check.State, "failed")
	wantContains(t, broken.check.Output, "sum 12")
	c.CheckReleased()
}
