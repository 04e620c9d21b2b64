package benchmarks_test

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/test/testkit"
)

// hasRun reports whether the table runs a program with a part of -only, or at all if part is empty.
func hasRun(program, part string) bool {
	return slices.ContainsFunc(runs, func(r run) bool {
		return r.program == program && (part == "" || slices.Contains(strings.Split(r.only, ","), part))
	})
}

func TestEveryProgramHasARun(t *testing.T) {
	mains, err := filepath.Glob(root + "/bench/*/main.go")
	if err != nil || len(mains) == 0 {
		t.Fatalf("found no benchmarks: %v", err)
	}
	for _, main := range mains {
		if program := filepath.Base(filepath.Dir(main)); program != "gpu" && !hasRun(program, "") { // bench/gpu needs a real card.
			t.Errorf("runs_test.go lacks bench/%s", program)
		}
	}
}

// The page names a part after -only, or in the first column of a table of families or parts.
// The part belongs to the program of the last command before it.
func TestEveryPublishedPartHasARun(t *testing.T) {
	page, err := os.ReadFile(root + "/docs/figures.md")
	testkit.Must(t, err)
	mention := regexp.MustCompile(`go (?:run \./|-C )bench/([a-z0-9]+)|-only ([a-z0-9,]+)`)
	firstCell := regexp.MustCompile("^\\| `([a-z0-9]+)")
	var program string
	checked, inTable := 0, false
	check := func(parts string) {
		for part := range strings.SplitSeq(parts, ",") {
			if checked++; !hasRun(program, part) {
				t.Errorf("docs/figures.md publishes bench/%s -only %q, which runs_test.go lacks", program, part)
			}
		}
	}
	for line := range strings.Lines(string(page)) {
		inTable = strings.HasPrefix(line, "| family |") || strings.HasPrefix(line, "| part |") || inTable && strings.HasPrefix(line, "|")
		if cell := firstCell.FindStringSubmatch(line); inTable && cell != nil {
			check(cell[1])
		}
		for _, m := range mention.FindAllStringSubmatch(line, -1) {
			if m[1] != "" {
				program = m[1]
			}
			check(m[2])
		}
	}
	if checked == 0 {
		t.Error("found no commands in docs/figures.md")
	}
}
