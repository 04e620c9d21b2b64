package diskbudget

import (
	"testing"
)

func TestMemoryYieldsToOtherSandboxesFiles(t *testing.T) {
	b := Pauses{Dir: t.TempDir(), Needs: map[string]int64{"large": 1 << 60}}
	if b.Add("small", 1) {
		t.Error("took space that another sandbox needs")
	}
	if b.Done("large"); !b.Add("small", 1) {
		t.Error("the space was not released")
	}
}
