package setup

import (
	"os"
	"regexp"
	"runtime"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/test/tier"
)

// checkout is a Git repository with the real scripts, and a table and a Makefile of its own.
type checkout struct{ *system }

func newCheckout(t *testing.T, table string) checkout {
	t.Helper()
	tier.Integration(t)
	t.Parallel()
	c := checkout{&system{t, t.TempDir()}}
	must(t, os.CopyFS(c.path("scripts"), os.DirFS("../../scripts")))
	write(t, c.path("go.mod"), "module github.com/paddock-dev/paddock\n\ngo 1.27.2\n\ntoolchain "+runtime.Version()+"\n")
	write(t, c.path("test/shards.txt"), table+"\nrace 9 all race test .\n")
	write(t, c.path("p/p_test.go"), "package p\n")
	write(t, c.path(".gitignore"), "/.*\n")
	write(t, c.path("Makefile"), `build:
a b c:
	@echo "ran $@$(PKG) with $$TEST_SEED"
	@test ! -e .interrupt-$@ || kill -INT 0
	@test ! -e .fail-$@
`)
	c.expect(true, "git init -q && git add . && git -c user.name=t -c user.email=t@example.invalid commit -qm first")
	return c
}

// expect runs a script in the checkout, and checks whether it succeeds and what it prints.
func (c checkout) expect(success bool, script string, patterns ...string) string {
	c.t.Helper()
	out, err := c.run("unset TEST_SEED TEST_FULL; export GIT_CONFIG_GLOBAL=/dev/null; cd " + c.root + "; " + script)
	if (err == nil) != success {
		c.t.Fatalf("%s: error %v, want success %v\n%s", script, err, success, out)
	}
	for _, pattern := range patterns {
		if !regexp.MustCompile("(?m)" + pattern).MatchString(out) {
			c.t.Errorf("%s: no match for %q in\n%s", script, pattern, out)
		}
	}
	return out
}

// runs is expect for the make targets that a script reaches.
func (c checkout) runs(targets string, success bool, script string, patterns ...string) {
	c.t.Helper()
	out, got := c.expect(success, script, patterns...), ""
	for _, match := range regexp.MustCompile(`(?m)^ran (\S+)`).FindAllStringSubmatch(out, -1) {
		got += match[1]
	}
	if got != targets {
		c.t.Errorf("%s ran %q, want %q\n%s", script, got, targets, out)
	}
}

// withoutSetup keeps the shards from installing anything, and gives them a go that prints its arguments.
func (c checkout) withoutSetup() checkout {
	write(c.t, c.path("scripts/setup.sh"), "#!/bin/sh\necho setup $1\ntest ! -e .fail-setup\n")
	write(c.t, c.path(".tools/bin/go"), "#!/bin/sh\necho \"go tier=$TEST_TIER seed=$TEST_SEED $*\"\ncase \"$*\" in *Broken*) exit 1; esac\n")
	return c
}

// addTests writes a test file. The source has # for each dot, so that this file is in no such suite.
func (c checkout) addTests(dir string, functions ...string) {
	write(c.t, c.path(dir+"/added_test.go"), strings.ReplaceAll(strings.Join(functions, "\n"), "#", ".")+"\n")
}

const (
	runShards   = "scripts/shards.sh run"
	threeShards = "a 3 all make - a\nb 1 all make - b\nc 2 all make - c"
)

func TestShardsContinueAfterAFailure(t *testing.T) {
	c := newCheckout(t, threeShards).withoutSetup()
	c.runs("abc", false, "touch .fail-b; PKG=./narrow TEST_SEED=7 "+runShards, `shard a \(1 of 4, about 3 min\)`, "ran a with 7", "SHARD='b' TEST_SEED=7")
	c.expect(true, "scripts/shards.sh status", `^a +passed +[0-9a-f]{8}\+\w+ +7 `, `^b +failed +- `)
	c.runs("b", true, "rm .fail-b; "+runShards)
	c.runs("", true, runShards, "every shard has passed")

	c.runs("a", false, "touch .fail-a; "+runShards+" a")
	c.expect(true, "scripts/shards.sh status", `^a +failed +\S+ +7 `)
	c.runs("a", true, "rm .fail-a; "+runShards)
}

func TestOnlyAReleaseNeedsAllShardsOnOneCommit(t *testing.T) {
	const release = "scripts/shards.sh release"
	c := newCheckout(t, threeShards).withoutSetup()
	commit := func() string {
		return strings.TrimSpace(c.expect(true, "git add . && git -c user.name=t -c user.email=t@example.invalid commit -qm next && git rev-parse --short=8 HEAD"))
	}
	first := commit()
	c.runs("abc", true, runShards)
	c.runs("", true, "echo new >file; "+runShards, "every shard has passed")
	c.runs("", false, release, "commit or remove your changes")

	second := commit()
	c.runs("b", true, runShards+" b")
	c.expect(true, "scripts/shards.sh status", `^a +passed +`+first+` `, `^b +passed +`+second+` `)
	c.runs("abc", false, "touch .fail-c; "+release) // b has passed only a sample
	c.runs("c", true, "rm .fail-c; "+release, "every shard has passed on "+second)
	c.runs("", true, release, "every shard has passed on "+second)
}

func TestShardsContinueAfterAnInterrupt(t *testing.T) {
	c := newCheckout(t, threeShards).withoutSetup()
	c.runs("ab", false, "touch .interrupt-b; setsid --wait env --default-signal=INT "+runShards)
	c.expect(true, "scripts/shards.sh status", `^b +never `)
	c.runs("bc", true, "rm .interrupt-b; "+runShards)
}

func TestShardSelectionAndSeeds(t *testing.T) {
	c := newCheckout(t, threeShards)
	c.runs("ac", true, runShards+" '[ac]'", `TEST_SEED=\d+`)
	c.runs("", false, runShards+" a typo", "no shard matches 'typo'")
	c.runs("", false, "TEST_SEED=x "+runShards+" a", "use a number")
	const seed = runShards + " a | grep ^ran"
	if first, second := c.expect(true, seed), c.expect(true, seed); first == second {
		t.Errorf("two runs had the same seed: %s", first)
	}
}

func TestShardsWarnOfAFullDisk(t *testing.T) {
	c := newCheckout(t, threeShards).withoutSetup()
	write(t, c.path(".tools/bin/df"), "#!/bin/sh\necho Avail\necho \"  $FREE\"\n")
	c.runs("a", true, "FREE=29 "+runShards+" a", "has only 29 GiB free")
	if out := c.expect(true, "FREE=30 "+runShards+" a"); strings.Contains(out, "warning") {
		t.Errorf("a disk with enough space caused a warning:\n%s", out)
	}
}

func TestShardsRunTheirOwnTests(t *testing.T) {
	c := newCheckout(t, "one 1 all long test,builds p:\nrest 1 all long test .\nfuzz 1 all fuzz test .").withoutSetup()
	c.addTests("p", "func TestLong(t *testing#T) { tier#Long(t) }", "func TestQuick(t *testing#T) {}")
	c.addTests("q", "func TestA(t *testing#T) {}", "func TestB(t *testing#T) {}", "func helper(t *testing#T) { tier#Long(t) }",
		"func FuzzBroken(f *testing#F) {}", "func FuzzGood(f *testing#F) {}")
	c.expect(true, "TEST_SEED=5 "+runShards+" one", "setup test\nsetup builds", `tier=long seed=5 .* -run \^\(TestLong\)\$ ./p$`)
	c.expect(true, runShards+" rest", `-run \^\(TestA\|TestB\)\$ ./q$`)
	c.expect(true, runShards+" race", ` -race .* ./p ./q$`)
	c.expect(false, runShards+" fuzz", `-fuzz \^FuzzBroken`, `-fuzz \^FuzzGood`)
	c.expect(false, "touch .fail-setup; "+runShards+" one", "setup test\n==> shard one failed")
}

func TestAShardRunsASampleOfEachRow(t *testing.T) {
	c := newCheckout(t, "s 1 all make - a\ns 0 release make - b\ns 2 1/2 long builds p:\ns 1 all make - c").withoutSetup()
	c.addTests("p", "func TestA(t *testing#T) {}", "func TestB(t *testing#T) {}", "func TestC(t *testing#T) {}", "func helper(t *testing#T) { tier#Long(t) }")
	c.runs("ac", true, "TEST_SEED=1 "+runShards+" s", "about 4 min", `-run \^\(TestA\|TestC\)\$`)
	c.runs("ac", false, "touch .fail-a; TEST_SEED=2 "+runShards+" s", `-run \^\(TestB\)\$`)
	c.runs("abc", true, "rm .fail-a; TEST_FULL=1 "+runShards+" s", `-run \^\(TestA\|TestB\|TestC\)\$`)
	c.expect(true, "scripts/shards.sh status", `^s +passed-whole `)

	c.runs("", true, "scripts/shards.sh only 'p:Test[AB]'", "setup builds", `-run \^\(TestA\|TestB\)\$`)
	c.runs("", false, "scripts/shards.sh only typo", "no test of a shard begins with 'typo'")
}

func TestTheSliceNeedsNoShard(t *testing.T) {
	c := newCheckout(t, "long 1 all long test .").withoutSetup()
	c.addTests("p", "func TestSized(t *testing#T) { tier#Size(1, 2, 3) }", "func TestLong(t *testing#T) { tier#Long(t) }")
	c.expect(true, "scripts/shards.sh check")
	c.expect(true, runShards+" long", `tier=long .* -run \^\(TestLong\|TestSized\)\$ ./p$`)
	c.expect(true, "TEST_SEED=5 scripts/shards.sh slice", `tier=slice seed=5 .* -run \^\(TestSized\)\$ ./p$`)
	c.addTests("q", "func TestBroken(t *testing#T) { tier#Slice(t) }")
	c.expect(false, "TEST_SEED=5 scripts/shards.sh slice", "make test-slice TEST_SEED=5")
}

func TestOnlyDatabaseTestsRunOnMySQL(t *testing.T) {
	c := newCheckout(t, "mysql 1 all mysql test .").withoutSetup()
	c.addTests("p", "func TestServer(t *testing#T) { service#MariaDB(t) }", "func TestFile(t *testing#T) {}")
	c.addTests("q", "func TestThroughHelper(t *testing#T) {}", "func helper(t *testing#T) { service#OwnMariaDB(t) }")
	c.expect(true, runShards+" mysql", ` ./p ./q -run \^\(TestServer\|TestThroughHelper\)\$$`)
}

func TestShardCheckNamesEachProblem(t *testing.T) {
	c := newCheckout(t, threeShards)
	c.runs("", true, "scripts/shards.sh check")
	c.addTests("p", "func TestLong(t *testing#T) { tier#Long(t) }", "func FuzzNew(f *testing#F) {}")
	write(t, c.path("test/shards.txt"), "target 1 release make - typo\nlevel 1 all race typo .\nempty 1 1/2 long test moved\nuntimed all make - a\nodd 1 half make - a\n")
	c.runs("", false, "scripts/shards.sh check", "p:TestLong is in no shard", "p:FuzzNew is in no shard", "line 1 of shard target cannot start",
		"shard level cannot start", "shard empty selects no test", "shard untimed lacks its minutes", "shard odd lacks its minutes or its sample")
}
