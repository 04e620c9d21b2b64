// Package benchmarks_test runs every program of bench/ at a small size, and checks that it gives its figures.
// It checks no timing, so it may run on a busy machine.
package benchmarks_test

import (
	"bytes"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/test/testkit"
)

const root = "../.."

// differences are the figures that subtract one measurement from another. Only they may be negative.
var differences = []string{
	"control.handover_ms.killed", "create.part_rest_ms.mariadb", "create.part_rest_ms.sqlite",
	"portable.master_memory", "portable.host_memory", "portable.s3_master_memory", "portable.s3_host_memory",
	"proxy.overhead_us", "sandbox.cubelet_overhead_ms",
}

// positive are the figures for which zero means that nothing was measured.
var positive = []string{"scale.bytes_per_sandbox", "scale.bytes_per_wake"}

func TestBenchmarks(t *testing.T) {
	if os.Getenv("TEST_REAL") == "" {
		t.Skip("needs the benchmarks' peers and images: run make test-all TESTS=test/benchmarks")
	}
	dir := t.TempDir()
	for _, r := range runs {
		t.Run(r.name(), func(t *testing.T) {
			cmd := exec.CommandContext(t.Context(), build(t, dir, r.program), r.arguments()...)
			// The variables of the tests would change the sizes in packages that the benchmarks share with them.
			cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "TEST_") || strings.HasPrefix(v, "PWD=") })
			var log bytes.Buffer
			cmd.Dir, cmd.Stderr = root, &log
			out, err := cmd.Output()
			if err != nil {
				t.Fatalf("bench/%s %s: %v\n%s%s", r.program, strings.Join(r.arguments(), " "), err, out, &log)
			}
			checkFigures(t, out, strings.Fields(r.figures))
		})
	}
}

// build returns the path of a benchmark in dir, and builds it if it is not there yet.
func build(t *testing.T, dir, program string) string {
	t.Helper()
	path := filepath.Join(dir, program)
	if _, err := os.Stat(path); err == nil {
		return path
	}
	// -C also serves a benchmark that is a module of its own.
	if out, err := exec.CommandContext(t.Context(), "go", "-C", filepath.Join(root, "bench", program), "build", "-ldflags=-s -w", "-o", path).CombinedOutput(); err != nil {
		t.Fatalf("building bench/%s: %v\n%s", program, err, out)
	}
	return path
}

// checkFigures checks a benchmark's output. JSON has no infinity and no NaN, so a value that decodes is finite.
func checkFigures(t *testing.T, out []byte, want []string) {
	t.Helper()
	var names []string
	for line := range bytes.Lines(out) {
		var f bench.Figure
		testkit.Must(t, json.Unmarshal(line, &f))
		names = append(names, f.Name)
		if f.Value < 0 && !slices.Contains(differences, f.Name) || f.Value == 0 && slices.Contains(positive, f.Name) {
			t.Errorf("%s is %v: %s", f.Name, f.Value, f.Note)
		}
	}
	if missing := slices.DeleteFunc(want, func(name string) bool { return slices.Contains(names, name) }); len(missing) > 0 {
		t.Errorf("the figures %v are missing from %v", missing, names)
	}
}
