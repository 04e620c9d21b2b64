package fault_test

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/fault"
)

// A reader who has a code from a response must be able to guess its Go name.
func TestGoNamesMatchCodes(t *testing.T) {
	files, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	declaration, found := regexp.MustCompile(`(\w+) += code\("(\w+)"`), 0
	for _, file := range files {
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range declaration.FindAllStringSubmatch(string(source), -1) {
			found++
			if !strings.EqualFold(m[1], strings.ReplaceAll(m[2], "_", "")) {
				t.Errorf("%s: code %s is declared as %s", file, m[2], m[1])
			}
		}
	}
	if found != len(fault.All()) {
		t.Errorf("found %d declarations for %d codes", found, len(fault.All()))
	}
}
