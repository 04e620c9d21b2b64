package cubelet_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runsc"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/statestore"
)

// reportingBundled returns a program that runs gVisor, but says that it contains the given old runtime, or none.
// The test then does not depend on how the checkout's runsc was built.
func reportingBundled(t *testing.T, gvisor, version string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "runsc")
	script := "#!/bin/sh\n" +
		`[ "$1" = --version ] || exec ` + gvisor + ` "$@"` + "\n" +
		gvisor + " --version | sed 's/^bundled: .*/bundled: " + version + "/'\n"
	// A child that a parallel test forks now would keep the file open, and running it would fail with ETXTBSY.
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	check(t, os.WriteFile(path, []byte(script), 0o755))
	return path
}

func TestAHostThatNeedsTheOldRuntimeDoesNotStartWithoutIt(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	without, with := reportingBundled(t, f.cfg.Cubelet.Runsc, ""), reportingBundled(t, f.cfg.Cubelet.Runsc, runsc.FirstVersion)
	f.cfg.Cubelet.Runsc = without
	f.open().stop()

	// Release 0.1.0 recorded no version with its memory.
	check(t, statestore.RecordEviction(filepath.Join(f.cfg.DataDir, "cubelet"), savedstate.State{WithMemory: true, Runtime: "VERSION_MISSING"}))
	_, err := cubelet.Open(t.Context(), deps(f.cfg))
	if !errors.Is(err, fault.ToolMissing) {
		t.Fatalf("got %v, want tool_missing", err)
	}
	if remedy := fault.Describe(err).Remedy; !strings.Contains(remedy, "scripts/setup.sh old-runtime") {
		t.Errorf("the remedy %q lacks the command that builds the runtime", remedy)
	}

	f.cfg.Cubelet.Runsc = with
	f.open().stop()

	_, err = cubelet.RetireRuntime(f.cfg, runsc.FirstVersion, true)
	check(t, err)
	f.cfg.Cubelet.Runsc = without
	f.open().stop()
}
