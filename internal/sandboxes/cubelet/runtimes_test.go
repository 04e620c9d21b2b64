package cubelet_test

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runsc"
)

func TestTheOldRuntimeIsKeptUntilItIsRetired(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	programs := t.TempDir()
	check(t, os.Symlink(f.cfg.Cubelet.Runsc, filepath.Join(programs, "runsc")))
	f.cfg.Cubelet.Runsc = filepath.Join(programs, "runsc")
	keptAfterAStart := func() bool {
		f.open().stop()
		all, err := cubelet.Runtimes(f.cfg)
		check(t, err)
		return slices.ContainsFunc(all, func(r *cubelet.Runtime) bool { return r.Version == runsc.FirstVersion && r.State == "kept" })
	}
	if keptAfterAStart() {
		t.Error("a host without the file has the old runtime")
	}

	check(t, os.WriteFile(filepath.Join(programs, "runsc-0.2"), []byte("a program"), 0o755))
	if !keptAfterAStart() {
		t.Fatal("the host has not copied the old runtime")
	}

	_, err := cubelet.RetireRuntime(f.cfg, runsc.FirstVersion, false)
	check(t, err)
	if keptAfterAStart() {
		t.Error("a start has brought the retired runtime back")
	}
}
