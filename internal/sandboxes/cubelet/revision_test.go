package cubelet_test

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/test/testkit"
)

// usageAfterCreate creates a sandbox and returns the usage report in the response.
func (f *fixture) usageAfterCreate(r *hostpb.CreateSandboxRequest) *hostpb.HostTruth {
	f.t.Helper()
	resp, err := f.host.CreateSandbox(f.ctx(), r)
	if err != nil {
		f.t.Fatal(serve.FromGRPC(err))
	}
	return resp.GetTruth()
}

// usageAfterDelete deletes a sandbox and returns the usage report in the response.
func (f *fixture) usageAfterDelete(id string) *hostpb.HostTruth {
	f.t.Helper()
	resp, err := f.host.DeleteSandbox(f.ctx(), &hostpb.DeleteSandboxRequest{SandboxId: id, Reason: "request"})
	check(f.t, err)
	return resp.GetTruth()
}

func TestUsageReportsAreOrdered(t *testing.T) {
	t.Parallel()
	f := newFixture(t).open().withImage()
	a, b := request(), request()
	with := f.usageAfterCreate(a)
	if m := with.GetAllocated(); m.GetMilliCpu() != 1000 || m.GetMemBytes() != 256<<20 || m.GetDiskBytes() != 32<<20 || m.GetSlots() != 1 || with.GetSandboxes() != 1 || with.GetCreating() != 0 || with.GetAllocatable().GetSlots() != int64(f.cfg.Cubelet.MaxSandboxes) {
		t.Errorf("with one sandbox: %v", with)
	}
	both := f.usageAfterCreate(b)
	if again := f.usageAfterCreate(b); both.GetRevision() <= with.GetRevision() || again.GetRevision() != both.GetRevision() || again.GetSandboxes() != 2 {
		t.Errorf("with two %v, after a repeat %v, with one %v", both, again, with)
	}
	without := f.usageAfterDelete(a.GetSandboxId())
	if without.GetRevision() <= both.GetRevision() || without.GetAllocated().GetSlots() != 1 || without.GetSandboxes() != 1 {
		t.Errorf("after a delete: %v", without)
	}
	if same := f.usageAfterDelete(a.GetSandboxId()); same.GetRevision() != without.GetRevision() {
		t.Errorf("deleting nothing: %v, want revision %d", same, without.GetRevision())
	}
	f.delete(b.GetSandboxId())
}

func TestCapacityErrorIncludesUsage(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.cfg.Cubelet.MaxSandboxes = 1
	f.open().withImage()
	r := request()
	before := f.usageAfterCreate(r)
	_, err := f.host.CreateSandbox(f.ctx(), request())
	err = serve.FromGRPC(err)
	if usage := serve.HostUsageOf(err); fault.Of(err) != fault.InsufficientCapacity || usage.GetRevision() != before.GetRevision() || usage.GetAllocated().GetSlots() != 1 || usage.GetAllocatable().GetSlots() != 1 {
		t.Errorf("%v with %v, want %s with %v", err, serve.HostUsageOf(err), fault.InsufficientCapacity.Name, before)
	}
	other := request()
	other.ArtifactId = "rfs-000000000000000000000000"
	f.delete(r.GetSandboxId())
	_, err = f.host.CreateSandbox(f.ctx(), other)
	if err = serve.FromGRPC(err); fault.Of(err) != fault.ArtifactNotFound || serve.HostUsageOf(err) != nil {
		t.Errorf("an artifact that is not there: %v with %v", err, serve.HostUsageOf(err))
	}
}

func TestExhaustedSubnetIsInsufficientCapacity(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.cfg.Cubelet.Subnet = strings.Replace(f.cfg.Cubelet.Subnet, "/22", "/30", 1) // enough for one sandbox
	f.open().withImage()
	r := request()
	before := f.usageAfterCreate(r)
	_, err := f.host.CreateSandbox(f.ctx(), request())
	err = serve.FromGRPC(err)
	if usage := serve.HostUsageOf(err); fault.Of(err) != fault.InsufficientCapacity || usage.GetRevision() != before.GetRevision() || usage.GetSandboxes() != 1 {
		t.Errorf("%v with %v, want %s with %v", err, usage, fault.InsufficientCapacity.Name, before)
	}
	f.delete(r.GetSandboxId())
}

// Revisions are never reused after a crash.
func TestRevisionsAreMonotonic(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	last := int64(0)
	for range 3 {
		kill, died := f.openChild("")
		f.withImage()
		r := request()
		first := f.usageAfterCreate(r).GetRevision()
		if first <= last {
			t.Errorf("revision %d after %d", first, last)
		}
		last = f.usageAfterDelete(r.GetSandboxId()).GetRevision()
		kill()
		<-died
	}
	f.open().withImage()
	r := request()
	if n := f.usageAfterCreate(r).GetRevision(); n <= last {
		t.Errorf("revision %d after %d", n, last)
	}
	f.delete(r.GetSandboxId())
}

func TestRevisionsAreReservedAhead(t *testing.T) {
	path := filepath.Join(t.TempDir(), "revision")
	reserved := func() int64 {
		b, err := os.ReadFile(path)
		check(t, err)
		n, err := strconv.ParseInt(strings.TrimSpace(string(b)), 10, 64)
		check(t, err)
		return n
	}
	first, err := cubelet.OpenRevisions(path)
	check(t, err)
	if reserved() <= first {
		t.Errorf("reserved up to %d, at %d", reserved(), first)
	}
	before := reserved()
	second, err := cubelet.OpenRevisions(path)
	check(t, err)
	if second != before || reserved() <= second {
		t.Errorf("the counter resumed at %d, want %d; reserved up to %d", second, before, reserved())
	}
	check(t, os.Remove(path))
	// If the file is lost, the counter restarts from the clock, which is ahead of all earlier revisions.
	if third, err := cubelet.OpenRevisions(path); err != nil || third <= first {
		t.Errorf("the counter restarted at %d, %v; it was at %d", third, err, first)
	}
	check(t, os.WriteFile(path, []byte("12x\n"), 0o600))
	if _, err := cubelet.OpenRevisions(path); fault.Of(err) != fault.DataDirUnusable {
		t.Errorf("a damaged file: %v", err)
	}
}

// If no more revisions can be reserved, creates fail but deletes still advance the counter.
func TestRevisionsRunOut(t *testing.T) {
	t.Parallel()
	f := newFixture(t).open().withImage()
	r := request()
	f.create(r)
	path := f.path("revision")
	check(t, os.Remove(path))
	check(t, os.Mkdir(path, 0o700)) // prevents the file from being rewritten
	f.cube.ExhaustRevisions()
	_, err := f.host.CreateSandbox(f.ctx(), request())
	if err = serve.FromGRPC(err); fault.Of(err) != fault.DataDirUnusable {
		t.Errorf("with no revision left: %v", err)
	}
	before := f.cube.Revision()
	if after := f.usageAfterDelete(r.GetSandboxId()).GetRevision(); after <= before {
		t.Errorf("the delete has revision %d after %d", after, before)
	}
	check(t, os.Remove(path))
	testkit.Eventually(t, "revisions are available again", func() bool {
		_, err := f.host.CreateSandbox(f.ctx(), r)
		return err == nil
	})
	f.delete(r.GetSandboxId())
}
