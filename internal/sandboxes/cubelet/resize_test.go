package cubelet_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
)

func (f *fixture) grow(id string, to size) (*hostpb.Resources, error) {
	resp, err := f.host.ResizeSandbox(f.ctx(), &hostpb.ResizeSandboxRequest{SandboxId: id, MilliCpu: to.milliCPU, MemBytes: to.mem << 20})
	return resp.GetTruth().GetAllocated(), serve.FromGRPC(err)
}

func TestAResizedSandboxUsesItsNewSize(t *testing.T) {
	t.Parallel()
	f := newFixture(t).open().withImage()
	small, large := size{1000, 96, 8}, size{2000, 384, 8}
	r := small.apply(counterRequest())
	r.AccessToken = "" // mustSeeSize calls the guest
	id := f.create(r).GetSandboxId()
	early := f.snapshot(id, true).GetSnapshotId()
	if _, err := f.grow(id, size{2000, 1 << 30, 8}); !errors.Is(err, fault.InsufficientCapacity) {
		t.Errorf("beyond the host's memory: %v", err)
	}
	f.mustSeeSize("a new", id, small)
	f.mustRunOutOfMemory(id, "killed", "hog", "touch", "256")

	for _, to := range []size{large, small} { // the second is a late call
		if used, err := f.grow(id, to); err != nil || used.GetMilliCpu() != large.milliCPU || used.GetMemBytes() != large.mem<<20 {
			t.Fatalf("the host has allocated %v: %v", used, err)
		}
	}
	mustBeLarge := func(what string) {
		t.Helper()
		f.mustSeeSize(what, id, large)
		if got := f.exec(id, "probe", "hog", "touch", "256"); got.code != 0 || got.signal != "" {
			t.Fatalf("%s sandbox cannot use the added memory: %+v", what, got)
		}
	}
	mustBeLarge("a resized")
	f.mustRunOutOfMemory(id, "killed", "hog", "touch", "1024")
	f.awaitCounterAbove(id, f.readCounter(id))

	late := f.snapshot(id, true)
	if late.GetResources().GetMemBytes() != large.mem<<20 {
		t.Errorf("the snapshot has %v", late.GetResources())
	}
	mustBeLarge("a snapshotted") // the save has changed the cgroup's limit twice
	check(t, f.rollback(id, early, 2))
	mustBeLarge("a rolled back")
	f.dropSnapshot(early)
	f.dropSnapshot(late.GetSnapshotId())
}

func TestResizeNamesADriverThatCannot(t *testing.T) {
	t.Parallel()
	f := newFixture(t).open().withImage()
	id := f.create(requestOn(host.DriverOCI)).GetSandboxId()
	if _, err := f.grow(id, size{2000, 384, 8}); !errors.Is(err, fault.Unsupported) || !strings.Contains(err.Error(), "driver oci") {
		t.Errorf("got %v", err)
	}
}
