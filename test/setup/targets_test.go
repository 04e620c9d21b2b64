package setup

import (
	"os"
	"slices"
	"strings"
	"testing"
)

// newProject returns a checkout in which scripts/test.sh can run the tests of both targets. Each test that
// calls ran adds its name to the file ran.
func newProject(t *testing.T) checkout {
	t.Helper()
	c := newCheckout(t, "")
	for _, dir := range []string{"test/tier", "test/report"} {
		must(t, os.CopyFS(c.path(dir), os.DirFS("../../"+dir)))
	}
	c.expect(true, "rm -f test/*/*_test.go")
	write(t, c.path("ran/ran.go"), `package ran
import ("os"; "testing")
func Note(t *testing.T) {
	f, _ := os.OpenFile("`+c.path("ran.txt")+`", os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	f.WriteString(t.Name() + "\n")
}
`)
	write(t, c.path("helper/helper.go"), `package helper
import ("testing"; "github.com/paddock-dev/paddock/test/tier")
func Server(t *testing.T) { tier.Integration(t) }
`)
	c.addTests("test/smoke", "package smoke", imports("ran", "test/tier"), "func init() {\n\ttier#IntegrationPackage()\n}", "func TestSmoke(t *testing#T) { ran#Note(t) }")
	return c
}

// imports returns the import declarations of a test file that uses these packages of the project.
func imports(packages ...string) string {
	text := "import \"testing\"\n"
	for _, path := range packages {
		text += "import \"github.com/paddock-dev/paddock/" + path + "\"\n"
	}
	return text
}

const testScript = "unset RACE TEST_TIER TEST_MYSQL; export LINK_CACHE=$PWD/.links; scripts/test.sh "

func TestTheTwoTargetsRunEveryTest(t *testing.T) {
	c := newProject(t)
	c.addTests("p", "package p", imports("ran"), "func TestUnit(t *testing#T) { ran#Note(t) }")
	write(t, c.path("mixed/mixed.go"), "package mixed\n")
	c.addTests("mixed", "package mixed_test", imports("ran", "helper"),
		"func TestMixedUnit(t *testing#T) { ran#Note(t) }", "func TestMixedServer(t *testing#T) { helper#Server(t); ran#Note(t) }")
	c.addTests("whole", "package whole", imports("ran", "test/tier"), "func init() {\n\ttier#IntegrationPackage()\n}", "func TestWhole(t *testing#T) { ran#Note(t) }")
	wantRan := func(want ...string) {
		t.Helper()
		text, err := os.ReadFile(c.path("ran.txt"))
		must(t, err, os.Remove(c.path("ran.txt")))
		if got := slices.Sorted(strings.FieldsSeq(string(text))); !slices.Equal(got, want) {
			t.Errorf("the tests %q ran, want %q", got, want)
		}
	}

	c.expect(true, testScript+"quick", `^ok  \t\S+/test/smoke\t\S+\t\[1/1\]$`, `^ok  \t\S+\t\S+\t\[2/2\]$`, "^2 passed, 0 failed, 1 skipped$")
	wantRan("TestMixedUnit", "TestSmoke", "TestUnit")
	c.expect(true, "cat .cache/test-times/quick.txt", `^[\d.]+ mixed$`, `^[\d.]+ mixed TestMixedUnit$`)

	c.expect(true, "scripts/test-packages.sh integration", `\A\./mixed\n\./whole\n\z`)
	c.expect(true, testScript+"./mixed ./whole")
	wantRan("TestMixedServer", "TestMixedUnit", "TestWhole")
}

func TestPackagesAreReportedAsTheyFinish(t *testing.T) {
	c := newProject(t)
	// The first package ends only after the report of the second has reached the file output.
	c.addTests("a", "package a", imports(), `import ("os"; "strings"; "time")`, `func TestSlow(t *testing#T) {
		for range 6000 {
			if text, _ := os#ReadFile("##/output"); strings#Contains(string(text), "paddock/p\t") { return }
			time#Sleep(10 * time#Millisecond)
		}
		t#Error("the other package was not reported")
	}`)
	c.expect(true, testScript+"quick >output || { cat output; false; }")
}

func TestTheReportShowsEachKindOfFailure(t *testing.T) {
	c := newProject(t)
	const good = `func TestGood(t *testing#T) { t#Log("nothing to see") }`
	c.addTests("p", "package p", imports(), good, `func TestA(t *testing#T) { t#Run("part", func(t *testing#T) { t#Error("the reason") }) }`)
	c.addTests("crash", "package crash", imports(), good, `func TestC(t *testing#T) { go panic("in the background"); select {} }`)
	c.addTests("broken", "package broken", imports(), "func TestD(t *testing#T) { missing() }")
	out := c.expect(false, testScript+"quick",
		`^    --- FAIL: TestA/part .*\n.*the reason$`, "^panic: in the background", "undefined: missing", "^2 passed, 3 failed, 0 skipped$",
		`test\.sh \./p -run '\^\(TestA\)\$'$`, `test\.sh \./crash$`, `test\.sh \./broken$`)
	if strings.Contains(out, "nothing to see") {
		t.Errorf("the report has the output of a test that passed:\n%s", out)
	}
}

func TestCtrlCEndsTheWholeRun(t *testing.T) {
	c := newProject(t)
	c.addTests("test/smoke", "package smoke", imports(), `import ("syscall"; "time")`,
		"func TestInterrupt(t *testing#T) { syscall#Kill(0, syscall#SIGINT); time#Sleep(time#Minute) }")
	out := c.expect(false, "export LINK_CACHE=$PWD/.links; setsid --wait env --default-signal=INT scripts/test.sh quick")
	if strings.Contains(out, "running the unit tests") {
		t.Errorf("the unit tests started after the interrupt:\n%s", out)
	}
}

func TestCheckFindsTestsThatNoTargetRuns(t *testing.T) {
	c := newProject(t)
	c.expect(true, "scripts/test-packages.sh check")
	c.addTests("p", "package p", imports(), "func TestA(t *testing#T) { if testing#Short() { return } }")
	c.addTests("tagged", "//go:build manual", "", "package tagged", imports(), "func TestB(t *testing#T) {}")
	c.expect(false, "scripts/test-packages.sh check", `p/added_test\.go calls testing\.Short`, `tagged/added_test\.go is compiled by no target`)
}
