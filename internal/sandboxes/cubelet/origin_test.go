package cubelet_test

import (
	"errors"
	"os"
	"os/exec"
	"testing"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/test/testkit"
)

func TestAHostKeepsItsMarkAndMachine(t *testing.T) {
	t.Parallel()
	mark := host.Mark{Installation: "one", Name: "host under test", Counter: 7}
	master := &fakeMaster{tokens: map[string]bool{}, mark: mark}
	f := newFixture(t).reportingTo(master).open().withImage()
	testkit.Eventually(t, "a heartbeat with the mark", func() (ok bool) {
		master.locked(func() { ok = master.last.Mark == mark && master.last.HasData })
		return ok
	})
	machine := f.cube.Machine()
	master.locked(func() { master.mark = host.Mark{} }) // as an older master responds
	restart := func() (o roleapi.HostOrigin) {
		f.stop()
		<-f.open().cube.Reported()
		master.locked(func() { o = master.registered[len(master.registered)-1].HostOrigin })
		return o
	}
	if got := restart(); got != (roleapi.HostOrigin{Machine: machine, Mark: mark, HasData: true}) {
		t.Errorf("after a restart: %+v", got)
	}
	check(t, os.Truncate(f.path("installation"), 30))
	if got := restart(); got.Mark != (host.Mark{}) {
		t.Errorf("with a torn mark: %+v", got)
	}
}

func TestACopiedDataDirectoryDoesNotAdoptRunningSandboxes(t *testing.T) {
	t.Parallel()
	f := newFixture(t).open().withImage()
	box, copied := f.create(request()).GetSandboxId(), f.cfg
	copied.DataDir = t.TempDir()
	check(t, exec.Command("cp", "-ax", f.path(), copied.DataDir).Run())
	if _, err := cubelet.Open(t.Context(), deps(copied)); !errors.Is(err, fault.HostIDTaken) {
		t.Errorf("opening the copy: %v", err)
	}
	check(t, f.write(box, "/root/note", []byte("alive")))
}
