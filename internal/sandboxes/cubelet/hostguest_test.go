package cubelet_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/transfer"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime/runtimetest"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/test/tier"
)

// withGuest installs a guest that differs from the template's by a suffix.
func (f *fixture) withGuest(suffix string) *fixture {
	b, err := os.ReadFile(runtimetest.Build(f.t, "cmd/paddock-guest"))
	check(f.t, err)
	f.cfg.TemplateCenter.GuestBinary = filepath.Join(f.t.TempDir(), "guest")
	check(f.t, os.WriteFile(f.cfg.TemplateCenter.GuestBinary, append(b, "guest:"+suffix...), 0o700))
	return f
}

// mustHaveGuest takes the suffix "" for the template's guest.
func (f *fixture) mustHaveGuest(id, suffix string) {
	f.t.Helper()
	b, err := f.read(id, "/.paddock/guest")
	check(f.t, err)
	if _, got, _ := strings.Cut(string(b[len(b)-20:]), "guest:"); got != suffix {
		f.t.Errorf("the guest is %q, want %q", got, suffix)
	}
	if r, err := f.run(&hostpb.ExecStart{SandboxId: id, User: "1000", Command: []string{"/.paddock/guest", "-version"}}, nil); err != nil || r.code != 0 {
		f.t.Errorf("a user cannot run the guest: %+v, %v", r, err)
	}
}

func (f *fixture) createWithHostGuest(r *hostpb.CreateSandboxRequest) *hostpb.Sandbox {
	r.HostGuest = true
	return f.create(r)
}

func (f *fixture) resumeWithHostGuest(id string, generation int64, filesOnly bool) error {
	_, err := f.host.ResumeSandbox(f.ctx(), &hostpb.ResumeSandboxRequest{SandboxId: id, Generation: generation, FilesOnly: filesOnly, HostGuest: true})
	return fromGRPC(err)
}

func TestHostGuestReplacesTheTemplates(t *testing.T) {
	t.Parallel()
	f := newFixture(t).withGuest("one").open().withImage()
	for _, driver := range containerDrivers {
		id := f.create(requestOn(driver)).GetSandboxId()
		f.mustHaveGuest(id, "")
		check(t, f.pause(id, 2, false))
		check(t, f.resumeWithHostGuest(id, 3, false))
		f.mustHaveGuest(id, "one")
		if size := f.snapshot(id, false); size.GetSizeBytes() > 1<<20 {
			t.Errorf("%s: the saved files take %d bytes", driver, size.GetSizeBytes())
		} else {
			f.dropSnapshot(size.GetSnapshotId())
		}
	}
}

func TestUnusableHostGuestIsNotSupplied(t *testing.T) {
	t.Parallel()
	f := newFixture(t).withGuest("one")
	check(t, os.Truncate(f.cfg.TemplateCenter.GuestBinary, 0))
	f.open().withImage()
	f.mustHaveGuest(f.createWithHostGuest(request()).GetSandboxId(), "")
}

func TestHostGuestStaysWithSavedMemory(t *testing.T) {
	t.Parallel()
	a, b, store := newFixture(t).withGuest("one").open().withImage(), newFixture(t).withGuest("two").open().withImage(), newStateStore(t)
	id := a.createWithHostGuest(counterRequest()).GetSandboxId()
	defer a.delete(id)
	check(t, a.pause(id, 2, true))
	moved := store.upload(a, transfer.Sandbox, id, 2)
	check(t, store.install(b, moved, 2))
	check(t, b.resumeWithHostGuest(id, 3, false))
	b.mustHaveGuest(id, "one")
	b.awaitCounterAbove(id, b.readCounter(id))

	check(t, b.pause(id, 4, true))
	saved := b.path("sandboxes", id, "kept-4", "memory", "guest")
	flipBit(t, saved)
	for generation := int64(5); generation <= 6; generation++ {
		if err := b.resumeWithHostGuest(id, generation, false); !errors.Is(err, fault.ResumeFailed) || !strings.Contains(err.Error(), "damaged: guest") {
			t.Errorf("a resume with a changed or missing guest: %v", err)
		}
		check(t, os.RemoveAll(saved))
	}
	check(t, b.resumeWithHostGuest(id, 7, true))
	b.mustHaveGuest(id, "two")
}

func TestHostGuestInPools(t *testing.T) {
	t.Parallel()
	f := newFixture(t).withGuest("one").withOneStandby().open().withImage()
	f.createWithHostGuest(request())
	f.awaitWarm(1)
	parent := f.createWithHostGuest(request())
	snapshot := f.snapshotForClones(parent.GetSandboxId())
	f.awaitStandby()
	clone := f.createWithHostGuest(cloneRequest(snapshot))
	if !wasWarm(parent) || !usedStandby(clone) {
		t.Errorf("steps of the parent: %v, and of its clone: %v", parent.GetStepUs(), clone.GetStepUs())
	}
	f.dropSnapshot(snapshot)
	f.mustHaveGuest(clone.GetSandboxId(), "one")

	baked := f.snapshot(f.create(request()).GetSandboxId(), true).GetSnapshotId()
	f.mustHaveGuest(f.createWithHostGuest(cloneRequest(baked)).GetSandboxId(), "")
	f.dropSnapshot(baked)
}

func TestHostGuestInMicroVM(t *testing.T) {
	tier.Slice(t)
	f := newVMFixture(t).withGuest("one").open().withImage()
	id := f.createWithHostGuest(request()).GetSandboxId()
	check(t, f.pause(id, 2, true))
	f.stop()
	f.withGuest("two").open()
	check(t, f.resumeWithHostGuest(id, 3, false))
	f.mustHaveGuest(id, "one")
	check(t, f.pause(id, 4, false))
	check(t, f.resumeWithHostGuest(id, 5, true))
	f.mustHaveGuest(id, "two")
}
