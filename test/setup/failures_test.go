package setup

import (
	"strings"
	"testing"
)

func TestFailedRunEndsWithCommandsThatRerunIt(t *testing.T) {
	c := newCheckout(t, "")
	const start = "import \"testing\"\nfunc TestGood(t *testing#T) {}\n"
	c.addTests("p", "package p", start, `func TestA(t *testing#T) { t#Run("part", (*testing#T)#Fail) }`, "func TestB(t *testing#T) { t#Fail() }")
	c.addTests("crash", "package crash", start, "func TestC(t *testing#T) { panic(1) }")
	c.addTests("broken", "package broken", start, "func TestD(t *testing#T) { missing() }")
	c.addTests("good", "package good", start)
	const test = "unset RACE TEST_TIER TEST_MYSQL; export LINK_CACHE=$PWD/.links; "
	const rerun = "TEST_SEED=7 scripts/test.sh ./p -run '^(TestA|TestB)$'"
	out := c.expect(false, test+"TEST_SEED=7 scripts/test.sh ./good ./p ./crash ./broken")
	_, end, _ := strings.Cut(out, "To rerun them:\n")
	for _, want := range []string{rerun + "\n", "test.sh ./crash  # crashed; failed: TestC\n", "test.sh ./broken\n"} {
		if !strings.Contains(end, want) || strings.Count(end, "\n") != 3 {
			t.Errorf("the output does not end with three commands, one of them %q:\n%s", want, out)
		}
	}
	c.expect(false, test+rerun, "^--- FAIL: TestA", "^--- FAIL: TestB")
	c.expect(true, test+"scripts/test.sh ./good")
}
