package runsc_test

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runsc"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime/runtimetest"
	"github.com/paddock-dev/paddock/test/testkit"
)

// The changes that scripts/runsc.sh makes for speed show in the runtime's debug log.
func TestSpeedPatches(t *testing.T) {
	binary, logs := runtimetest.Runsc(t), t.TempDir()
	w := runtimetest.NewHarness(t, "10.229.1.0/24", func(dir string) (runtime.Driver, error) {
		return runsc.Open(binary, dir)
	})
	s := w.New(t, runtimetest.Options{Args: []string{runtimetest.ProbePath, "count", "/root/count"}})
	join := s.Join
	s.Join = func(ctx context.Context, name string, args ...string) *exec.Cmd {
		return join(ctx, name, append([]string{"--debug", "--strace", "--debug-log=" + filepath.Join(logs, "%COMMAND%")}, args...)...)
	}
	if _, err := w.Driver.Start(t.Context(), s); err != nil {
		t.Fatal(err)
	}
	read := func(command string) string {
		b, _ := os.ReadFile(filepath.Join(logs, command)) // empty until it is written
		return string(b)
	}

	for _, command := range []string{"boot", "gofer"} {
		testkit.Eventually(t, command+" has a filter", func() bool { return strings.Contains(read(command), "precompiled") })
		if !strings.Contains(read(command), "Loaded precompiled seccomp") {
			t.Errorf("%s compiled its seccomp filter", command)
		}
	}

	monitor := regexp.MustCompile(`X nanosleep\(\w+ \{sec=0 nsec=20000\}, null\) = 0 \(0x0\) \((\S+)\)`)
	testkit.Eventually(t, "the monitor thread sleeps", func() bool { return len(monitor.FindAllString(read("boot"), 5)) == 5 })
	for _, m := range monitor.FindAllStringSubmatch(read("boot"), -1) {
		if d, err := time.ParseDuration(m[1]); err != nil || d < time.Millisecond/2 {
			t.Fatalf("the first process polls: %s", m[0])
		}
	}
}
