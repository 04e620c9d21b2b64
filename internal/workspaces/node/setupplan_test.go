package node

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/workspaces/nodelink"
)

func TestSetupInputs(t *testing.T) {
	counted := strings.Fields(`package-lock.json web/pnpm-lock.yaml yarn.lock bun.lockb a/b/package.json uv.lock pyproject.toml requirements/dev.txt
		dev-requirements.txt go.sum Cargo.lock Gemfile.lock gradle.lockfile packages.lock.json .python-version .paddock/helper.py
		scripts/boot.sh scripts/lib.sh deps.list Makefile scripts/Makefile backend/install steps/1.sh a.cfg b.cfg`)
	others := strings.Fields("README.md src/lock.go src/file-lock.js src/block.json scripts/other.sh docs/requirements.md")
	tree := map[string]string{"vendor/lib": "160000 commit 1", "scripts": "040000 tree 1", "backend": "040000 tree 1"}
	for _, name := range append(others, counted...) {
		tree[name] = "100644 blob 1"
	}
	inputs := func(repository string, tree map[string]string) string {
		return setupInputs(repository, "./scripts/boot.sh && make -C scripts; cd backend && ./install; cat steps/*.sh # needs a.cfg, b.cfg.", tree, func(name string) string {
			return map[string]string{"scripts/boot.sh": `. "$(dirname "$0")/lib.sh"`, "scripts/lib.sh": "xargs pip install <$ROOT/deps.list # boot.sh"}[name]
		})
	}
	for want, names := range map[bool][]string{true: append(counted, "vendor/lib"), false: append(others, "scripts")} {
		for _, name := range names {
			changed := maps.Clone(tree)
			changed[name] += "2"
			if got := inputs("a", changed) != inputs("a", tree); got != want {
				t.Errorf("%s changes the key: %v, want %v", name, got, want)
			}
		}
	}
	if inputs("a", tree) == inputs("b", tree) {
		t.Error("two repositories share a key")
	}
}

func TestSetupFailureNamesTheNetwork(t *testing.T) {
	for output, network := range map[string]bool{
		"npm ERR! code EAI_AGAIN":                             true,
		"curl: (6) Could not resolve host: example.com":       true,
		"Temporary failure resolving 'mirror.example'":        true,
		"Failed to establish a new connection: [Errno 111]":   true,
		"npm ERR! ERESOLVE could not resolve dependency tree": false,
		"FileNotFoundError: requirements.txt":                 false,
	} {
		for _, internet := range []bool{false, true} {
			e := scriptFailure(setupPlan{}, "failed", 1, output, nodelink.SetupAccess{Internet: internet})
			if (e.Code == "setup_needs_network") != (network && !internet) {
				t.Errorf("%q with internet %v: %s", output, internet, e.Code)
			}
		}
	}
}

func TestCachedSetupDependsOnWhatItRead(t *testing.T) {
	const file, dir = "100644 blob 1", "040000 tree 1"
	tree := map[string]string{
		"README.md": file, "gen": dir, "gen/run.py": file, "gen/other.py": file, "schema": dir, "schema/a.sql": file,
		"schema/empty.sql": "100644 blob " + emptyBlobs["sha1"],

		"src": dir, "src/app.js": file, "src/link": "120000 blob 1", "src/extra.cfg": file, "odd\xff": file,
	}
	recorded := newSources(t.TempDir(), tree, func(name string) bool { return slices.Contains([]string{"gen/run.py", "schema", "odd\xff"}, name) })
	var s sources
	if text, err := json.Marshal(recorded); err != nil || json.Unmarshal(text, &s) != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name, entry string
		fits        bool
	}{
		{"README.md", file + "2", true},
		{"src/app.js", file + "2", true},
		{"gen/other.py", file + "2", true},
		{"schema/a.sql", file + "2", true},
		{"schema", dir + "2", true},
		{"src/new.js", file, true},
		{"src/app.js", "", true},
		{"NOTES.md", file, true},

		{"gen/run.py", file + "2", false},
		{"gen/run.py", "", false},
		{"gen/run.py", "100755 blob 1", false},
		{"odd\xff", file + "2", false},
		{"schema/b.md", file, false},
		{"schema/empty.sql", file, false},
		{"schema/a.sql", "", false},
		{"src/link", "120000 blob 2", false},
		{".babelrc", file, false},
		{"gen/plugin.py", file, false},
		{"src/extra.cfg", "", false},
		{"src/local.txt", file, false},
	} {
		changed := maps.Clone(tree)
		if changed[c.name] = c.entry; c.entry == "" {
			delete(changed, c.name)
		}
		read := func(name string) (string, error) {
			return map[string]string{"gen/run.py": `exists("src/extra.cfg")`}[name], nil
		}
		if got := s.fit(setupPlan{script: script{text: "test -e $d/local.txt"}, tree: changed}, read); got != c.fits {
			t.Errorf("%q as %q fits: %v, want %v", c.name, c.entry, got, c.fits)
		}
	}
}

func TestADevContainerHidesNoChangeOfTheScript(t *testing.T) {
	plan := func(blob string) setupPlan {
		return setupPlan{script: script{text: "export A=1\nbash -e " + setupScript}, tree: map[string]string{setupScript: blob}}
	}
	if plan("1").otherScript(plan("1")) || !plan("2").otherScript(plan("1")) {
		t.Error("only another blob makes another script")
	}
}

func TestLostExports(t *testing.T) {
	const sourced = "those from source or eval"
	for script, want := range map[string]string{
		"export A=1 B=\"x y\"; make":                           "A, B",
		"A=1\nif true; then export A; fi":                      "A",
		"PATH=$HOME/go/bin:$PATH\ngo version":                  "PATH",
		"python3 -m venv v && . v/bin/activate":                sourced,
		`eval "$(fnm env)"`:                                    sourced,
		"A=1 B=2\nexport A B # for make":                       "A, B",
		`export "A=x y" 'B=2' C=$(go env GOPATH)`:              "A, B, C",
		"export $(grep -v '^#' .env | xargs)":                  sourced,
		"export -f helper":                                     "",
		"PATH=/opt/bin:$PATH make":                             "",
		"# export A=1\ndocker export box; pip install -e . -q": "",
		"export DEBIAN_FRONTEND=noninteractive":                "",
		". /etc/os-release; . ~/.cargo/env":                    "",
	} {
		if got := strings.Join(lostExports(script, nil, nil, nil), "; "); got != want {
			t.Errorf("%q loses %q, want %q", script, got, want)
		}
	}
	for script, passed := range map[string][2]string{". .venv/bin/activate": {"PATH=/x", "CI=1"}, "set -a; . ./.env": {"A=1", "PATH=/x"}} {
		if lostExports(script, nil, nil, passed[:1]) != nil || lostExports(script, nil, nil, passed[1:]) == nil {
			t.Errorf("%q must warn with %s, and not with %s", script, passed[1], passed[0])
		}
	}
	before := map[string]string{"/h/.bashrc": "export OLD=1\n"}
	after := map[string]string{"/h/.bashrc": "export OLD=1\nexport NEW=1 PATH=/x\n", "/etc/environment": "JAVA_HOME=/j\n"}
	if got := strings.Join(lostExports("export PATH=/x", before, after, []string{"PATH=/x"}), "; "); got != "JAVA_HOME in /etc/environment; NEW in /h/.bashrc" {
		t.Errorf("the startup files lose %q", got)
	}
}
