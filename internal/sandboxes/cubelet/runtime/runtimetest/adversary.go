package runtimetest

import (
	"bytes"
	"context"
	"fmt"
	"os"
	goruntime "runtime"
	"strings"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/test/testkit"
)

// attack runs the probe in a new sandbox, which may die of it, and checks that a neighboring sandbox stays
// responsive. It returns the probe's output. The test's cleanup checks that the sandbox can still be
// deleted.
func (h Harness) attack(t *testing.T, o Options, args ...string) string {
	t.Helper()
	neighbor, _ := h.start(t, Options{})
	s, _ := h.start(t, o)
	return h.attackIn(t, s, neighbor, args...)
}

func (h Harness) attackIn(t *testing.T, s, neighbor runtime.Sandbox, args ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	var out bytes.Buffer
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_, _ = h.Driver.Exec(ctx, s.ID, runtime.Command{Args: append([]string{ProbePath}, args...), Stdout: &out}) // the sandbox may die
	}()
	for n := 0; ; n++ {
		if status, output := h.exec(t, neighbor.ID, "echo", fmt.Sprint(n)); status != 0 || output != fmt.Sprint(n) {
			t.Fatalf("the neighbor returned status %d and %q", status, output)
		}
		select {
		case <-ended:
			if status, output := h.exec(t, neighbor.ID, "fill", "/root/after", "1"); status != 0 {
				t.Errorf("the neighbor can no longer write: %s", output)
			}
			return strings.TrimSpace(out.String())
		case <-time.After(100 * time.Millisecond):
		}
	}
}

func forkBomb(t *testing.T, h Harness) {
	const limit = 300
	neighbor, _ := h.start(t, Options{})
	s, _ := h.start(t, Options{PIDs: limit, MemBytes: 512 << 20})
	h.attackIn(t, s, neighbor, "bomb")
	if n := h.Processes(t, s.ID); n > limit+goruntime.NumCPU() { // a fork is counted before it is refused
		t.Errorf("%d processes exceed the limit of %d", n, limit)
	}
	if h.Enforced == nil {
		return
	}
	if rejected, _ := h.Enforced(s.ID); rejected == 0 {
		t.Error("something other than the process limit stopped the fork bomb")
	}
}

func memoryBomb(t *testing.T, h Harness) {
	neighbor, _ := h.start(t, Options{})
	s, _ := h.start(t, Options{MemBytes: 128 << 20})
	output := h.attackIn(t, s, neighbor, "allocate", "512")
	if strings.Contains(output, "allocated") || h.Enforced != nil && !h.oomKilled(s.ID) {
		t.Errorf("allocating 512 MiB with a limit of 128 caused no OOM kill: %q", output)
	}
}

// oomKilled reports whether an OOM kill was recorded for a sandbox.
func (h Harness) oomKilled(id string) bool {
	if h.Enforced == nil {
		return false
	}
	_, kills := h.Enforced(id)
	return kills > 0
}

func openFiles(t *testing.T, h Harness) {
	output := h.attack(t, Options{OpenFiles: 4096}, "open", "/etc/passwd")
	var n int
	if _, err := fmt.Sscanf(output, "opened %d", &n); err != nil || n < 4000 || n > 4096 {
		t.Errorf("with a limit of 4096 files: %q", output)
	}
}

// Empty files use no data blocks, so the flood must hit the inode limit or, where inodes live in memory,
// the memory limit.
func inodeFlood(t *testing.T, h Harness) {
	const limit = 200_000
	neighbor, _ := h.start(t, Options{})
	s, _ := h.start(t, Options{WritableBytes: 16 << 20, MemBytes: 64 << 20})
	output := h.attackIn(t, s, neighbor, "inodes", "/root/many", fmt.Sprint(limit))
	var n int
	_, err := fmt.Sscanf(output, "made %d", &n)
	if !h.oomKilled(s.ID) && (err != nil || n == 0 || n == limit) {
		t.Errorf("no limit stopped the flood: %q", output)
	}
}

// What the first program writes goes straight to the log, which the cubelet
// bounds. A runtime that buffered it would block the program or lose bytes.
func outputFlood(t *testing.T, h Harness) {
	neighbor, _ := h.start(t, Options{})
	s, _ := h.start(t, Options{})
	h.attackIn(t, s, neighbor, "flood", "/proc/1/fd/1", "64")
	testkit.Eventually(t, "all 64 MiB reach the log", func() bool {
		log, err := os.Stat(s.Log)
		must(t, err)
		return log.Size() >= 64<<20
	})
}

// escapeIsDetectable is the positive control for noEscape: with CAP_SYS_ADMIN, the attempts succeed and are
// reported.
func escapeIsDetectable(t *testing.T, h Harness) {
	s, _ := h.start(t, Options{Privileges: runtime.Privileges{Capabilities: []string{"CAP_SYS_ADMIN"}}})
	if _, output := h.exec(t, s.ID, "escape"); !strings.Contains(output, "mount") || !strings.Contains(output, "new namespace") {
		t.Errorf("with CAP_SYS_ADMIN only these attempts succeeded: %q", output)
	}
}

// noEscape checks that every attempt to reach the host fails.
func noEscape(t *testing.T, h Harness) {
	s, _ := h.start(t, Options{})
	if status, output := h.exec(t, s.ID, "escape"); status != 0 || output != "" {
		t.Errorf("status %d; these attempts succeeded: %s", status, strings.ReplaceAll(output, "\n", ", "))
	}
}

// privilegesHold checks the capability sets of the first program.
func privilegesHold(t *testing.T, h Harness) {
	field := func(id, name string) string {
		t.Helper()
		_, text := h.exec(t, id, "cat", "/proc/1/status")
		for line := range strings.Lines(text) {
			if rest, ok := strings.CutPrefix(line, name+":"); ok {
				return strings.TrimSpace(rest)
			}
		}
		t.Fatalf("no %s in %q", name, text)
		return ""
	}
	mask := func(names []string) string {
		var m uint64
		for _, name := range names {
			n, _ := sandbox.CapabilityNumber(name)
			m |= 1 << n
		}
		return fmt.Sprintf("%016x", m)
	}
	s, _ := h.start(t, Options{})
	few, _ := h.start(t, Options{Privileges: runtime.Privileges{Capabilities: []string{"CAP_CHOWN", "CAP_NET_RAW"}, NoNewPrivs: true}})
	for _, name := range []string{"CapEff", "CapPrm", "CapBnd"} {
		if got, want := field(s.ID, name), mask(sandbox.DefaultCapabilities()); got != want {
			t.Errorf("%s is %s, want the default %s", name, got, want)
		}
		if got, want := field(few.ID, name), mask([]string{"CAP_CHOWN", "CAP_NET_RAW"}); got != want {
			t.Errorf("%s is %s, want %s", name, got, want)
		}
	}
	if got := field(s.ID, "CapInh"); got != mask(nil) {
		t.Errorf("CapInh is %s", got)
	}
}
