package cubelet_test

import (
	"context"
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/fail"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/network/networktest"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/test/testkit"
)

// resumedInStandby pauses the sandbox with its memory, and resumes it in the next generation.
func (f *fixture) resumedInStandby(id string, generation int64) bool {
	f.t.Helper()
	check(f.t, f.pause(id, generation, true))
	check(f.t, f.resumeWithHostGuest(id, generation+1, false))
	s, err := f.get(id)
	check(f.t, err)
	return usedStandby(s)
}

// awaitStandbyFor resumes the sandbox once, which starts a pool. Its next generation is 4.
func (f *fixture) awaitStandbyFor(id string) {
	f.t.Helper()
	if f.resumedInStandby(id, 2) {
		f.t.Fatal("the first resume had a standby")
	}
	f.awaitStandby()
}

func TestResumeInStandbyKeepsEverything(t *testing.T) {
	t.Parallel()
	f := newFixture(t).withGuest("one").withOneStandby()
	f.cfg.Cubelet.OnStop = "keep"
	f.open().withImage()
	r := counterRequest()
	r.Command, r.Egress = []string{"/bin/probe", "await", "/root/flag"}, &hostpb.Egress{Internet: true}
	r.Resources.MemBytes, r.Resources.MilliCpu = 384<<20, 2000
	id := f.createWithHostGuest(r).GetSandboxId()
	logIs := func(prefix string) {
		t.Helper()
		testkit.Eventually(t, "the log begins with "+prefix, func() bool {
			log, err := f.logs(f.ctx(), id, 0, false)
			return err == nil && strings.HasPrefix(log, prefix)
		})
	}
	logIs("waiting\n")
	check(t, f.write(id, "/root/note", []byte("kept")))
	size := f.exec(id, "probe", "size").out
	f.awaitStandbyFor(id)
	for _, generation := range []int64{4, 6} {
		if f.awaitStandby(); !f.resumedInStandby(id, generation) {
			t.Fatalf("generation %d has a new runtime", generation+1)
		}
	}
	f.stop()
	f.cfg.Cubelet.OnStop = "kill"
	f.open()
	f.mustHaveGuest(id, "one")
	if got := f.exec(id, "probe", "size").out; got != size {
		t.Errorf("the size is %q, and was %q", got, size)
	}
	if s, err := f.get(id); err != nil || !strings.Contains(f.egressSet(), s.GetIp()) {
		t.Errorf("%v has no egress in %s: %v", s, f.egressSet(), err)
	}
	check(t, f.write(id, "/root/flag", nil))
	logIs("waiting\nfound\n")

	check(t, f.pause(id, 8, true))
	check(t, f.resumeWithHostGuest(id, 9, true))
	if got, err := f.read(id, "/root/note"); string(got) != "kept" {
		t.Errorf("the file has %q: %v", got, err)
	}
	f.delete(id)
	f.drainWarmPool()
}

func TestResumesThatTakeNoStandby(t *testing.T) {
	t.Parallel()
	f := newFixture(t).withOneStandby().open().withImage()
	id := f.create(counterRequest()).GetSandboxId()
	f.awaitStandbyFor(id)
	check(t, f.pause(id, 4, true))
	check(t, f.resumeWithHostGuest(id, 5, true))
	if s, err := f.get(id); err != nil || usedStandby(s) {
		t.Errorf("a resume of the files alone: %v, %v", s, err)
	}
}

func TestResumeReplacesUnusableStandby(t *testing.T) {
	f := newFixture(t).withOneStandby().open().withImage()
	id := f.create(counterRequest()).GetSandboxId()
	f.awaitStandbyFor(id)
	f.awaitCounterAbove(id, 20)
	for i, point := range []string{"cubelet.claim.parts", "cubelet.claim.init"} {
		f.awaitStandby()
		before := f.readCounter(id)
		disarm := fail.Arm(point, "error")
		used := f.resumedInStandby(id, 4+2*int64(i))
		disarm()
		if after := f.readCounter(id); used || after < before {
			t.Errorf("%s: the counter went from %d to %d; in the standby: %t", point, before, after, used)
		}
	}
	f.delete(id)
	f.drainWarmPool()
}

// holdResume returns while a resume of the sandbox, which has a standby, hangs at the failpoint.
// finish lets it continue, and returns its result.
func (f *fixture) holdResume(id, failpoint string) (finish func() error) {
	f.t.Helper()
	f.awaitStandbyFor(id)
	check(f.t, f.pause(id, 4, true))
	release, result := fail.Arm(failpoint, "hang"), make(chan error, 1)
	f.t.Cleanup(release)
	go func() { result <- f.resumeWithHostGuest(id, 5, false) }()
	testkit.Eventually(f.t, "the resume has a standby", func() bool { return fail.Visits(failpoint) > 0 })
	return func() error {
		release()
		return <-result
	}
}

func TestFollowerOfLogsWaitsForTheFileOfTheStandby(t *testing.T) {
	f := newFixture(t).withOneStandby().open().withImage()
	id := f.create(counterRequest()).GetSandboxId()
	finish := f.holdResume(id, "cubelet.claim.journal")
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	err := f.cube.ReadLogs(ctx, id, 0, true, func([]byte) error { return nil })
	if !errors.Is(err, fault.Cancelled) {
		t.Errorf("the follower did not wait, and read a file that the resume replaces: %v", err)
	}
	check(t, finish())
	f.delete(id)
	f.drainWarmPool()
}

func TestDeleteDuringResumeInStandbyLeavesNothing(t *testing.T) {
	for _, failpoint := range []string{"cubelet.claim.journal", "cubelet.resume.standby", "cubelet.claim.init"} {
		t.Run(failpoint, func(t *testing.T) {
			f := newFixture(t).withOneStandby().open().withImage()
			id := f.create(counterRequest()).GetSandboxId()
			finish, deleted := f.holdResume(id, failpoint), make(chan error, 1)
			go func() {
				_, err := f.host.DeleteSandbox(f.ctx(), &hostpb.DeleteSandboxRequest{SandboxId: id, Reason: "request"})
				deleted <- err
			}()
			testkit.Eventually(t, "the delete has begun", func() bool { return f.state(id) == hostpb.SandboxState_SANDBOX_STATE_STOPPING })
			if err := finish(); !errors.Is(err, fault.SandboxGone) {
				t.Errorf("the resume returned %v", err)
			}
			check(t, <-deleted)
			f.drainWarmPool()
		})
	}
}

// The cubelet is killed before and after it has moved the standby's files, and after the commit.
func TestCrashDuringResumeInStandbyConverges(t *testing.T) {
	t.Parallel()
	for _, failpoint := range []string{"cubelet.claim.journal=crash", "cubelet.resume.standby=crash", "cubelet.create.confirm=crash@3"} {
		t.Run(failpoint, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t)
			_, died := f.openChild(failpoint, childWarmEnv+"=yes")
			id := f.withImage().create(counterRequest()).GetSandboxId()
			f.resumedInStandby(id, 2)
			testkit.Eventually(t, "a standby is ready", func() bool { _, err := os.Stat(f.path("stands-by")); return err == nil })
			f.awaitCounterAbove(id, 20)
			before := f.readCounter(id)
			check(t, f.pause(id, 4, true))
			if f.resume(id, 5) == nil {
				t.Fatal("the resume did not crash")
			}
			<-died
			f.open()
			check(t, f.resume(id, 6))
			if after := f.readCounter(id); after < before {
				t.Errorf("the counter went from %d to %d", before, after)
			}
			f.delete(id)
			f.mustBeEmpty()
		})
	}
}

func TestResumeInStandbyKeepsTheEgressLog(t *testing.T) {
	if !networktest.Isolated(t) {
		return
	}
	f := newFixture(t).withOneStandby().open().withImage()
	id := f.create(counterRequest()).GetSandboxId()
	defer f.delete(id)
	if f.awaitStandbyFor(id); !f.resumedInStandby(id, 4) {
		t.Fatal("the resume has a new runtime")
	}
	f.exec(id, "probe", "dial", "198.51.100.1:81", "1")
	check(t, f.pause(id, 6, true))
	log, err := f.host.GetEgressLog(f.ctx(), &hostpb.GetEgressLogRequest{SandboxId: id})
	if err != nil || len(log.GetEntries()) != 1 || log.GetEntries()[0].GetPort() != 81 {
		t.Errorf("%v, %v", log, err)
	}
}
