package archtest

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

func TestEachGVisorPatchHasAKindAReasonAndATest(t *testing.T) {
	patches, err := filepath.Glob("../../tools/runsc/patches/*")
	if err != nil || len(patches) == 0 {
		t.Fatalf("no patches: %v", err)
	}
	tests, err := exec.CommandContext(t.Context(), "grep", "-rh", "--include=*_test.go", "^func Test", "../../internal", "../../test").Output()
	if err != nil {
		t.Fatal(err)
	}
	message := regexp.MustCompile(`\nSubject: (fix|limits|speed): .+\n\n(?:.+\n)+\n((?:Test: \w+\n)+)---\n`)
	for _, patch := range patches {
		text, err := os.ReadFile(patch)
		m := message.FindStringSubmatch(string(text))
		if m == nil {
			t.Fatalf("%s: the message is not as docs/gvisor.md describes it (%v)", patch, err)
		}
		for name := range strings.FieldsSeq(strings.ReplaceAll(m[2], "Test:", "")) {
			if !strings.Contains(string(tests), "func "+name+"(") {
				t.Errorf("%s: there is no %s", patch, name)
			}
		}
	}
}
