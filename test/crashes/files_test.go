package crashes_test

import (
	"strings"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/testkit"
	"github.com/paddock-dev/paddock/test/tier"
)

func TestFilesSurviveACrash(t *testing.T) {
	r := start(t, cluster.Options{Roles: cluster.SandboxRoles})
	for _, driver := range drivers {
		r.run(driver, func(r rig) { checkDriver(r, driver) })
	}
	r.run("what its user sees", checkReport)
	r.run("calls right after it", checkImpatientCalls)
	r.run("reuse", checkReuse)
	r.run("a deleting timeout", checkTimeout)
	r.run("a read-only root", func(r rig) { r.create("--read-only").crash() })
	r.run("freed pages", checkFreedPages)
	r.run("unnamed files", checkUnnamedFiles)
	r.run("a file that is never synced", checkUnsynced)
}

func TestFilesSurviveACrashOfAMicroVM(t *testing.T) {
	tier.Long(t)
	r := start(t, cluster.Options{Roles: cluster.SandboxRoles, Env: service.DriverEnv("microvm")})
	checkDriver(r, "microvm")
	r.run("a clone that shares its disk", func(r rig) {
		s := r.create()
		s.shell("dd if=/dev/urandom of=large bs=1M count=12; sync; echo unsynced >small")
		clone := s.own(s.do("clone"))
		clone.shell("echo changed | dd of=large bs=1 seek=900000 conv=notrunc,fsync; sync")
		clone.survives("its changes")
	})
	r.run("a read-only root", func(r rig) { r.create("--read-only").crash() })
}

func checkDriver(r rig, driver string) {
	r.run("synced files", func(r rig) { checkSyncedFiles(r.create("--driver", driver)) })
	r.run("the last pause", func(r rig) { checkLastPause(r.create("--driver", driver)) })
	r.run("a stopped cubelet", func(r rig) { checkStoppedCubelet(r.create("--driver", driver)) })
	r.run("throwaway", func(r rig) { checkThrowaway(r.create("--driver", driver, "--throwaway")) })
}

// list describes the files that the tests change.
func (s sandbox) list() string {
	s.t.Helper()
	return s.shell(`find /root /bin /etc/passwd ! -type d | sort | xargs stat -c '%N %F %a %u %h %s %Y'
		find /root -type d | sort | xargs stat -c '%n %a'; find /root -type f | sort | xargs md5sum`)
}

// survives checks that a crash changes no file.
func (s sandbox) survives(what string) {
	s.t.Helper()
	want := s.list()
	s.crash()
	if got := s.list(); got != want {
		s.t.Fatalf("%s: the files are\n%s\nwant\n%s", what, got, want)
	}
}

func checkSyncedFiles(s sandbox) {
	s.shell(`mkdir -p a/b gone; seq 400000 >a/b/large; ln a/b/large hard; ln -s a/b soft; seq 9 >small; seq 9 >gone/file
		rm /bin/tail; echo more >>/etc/passwd; truncate -s 9M sparse; sync`)
	s.shell("mv a moved; rm -r gone; chmod 604 small; echo end >>sparse; truncate -s 2000001 hard; sync small sparse hard .")
	s.survives("a new sandbox")

	s.do("pause")
	s.do("resume")
	s.shell("echo changed | dd of=hard bs=1 seek=900000 conv=notrunc,fsync")
	s.survives("a resumed sandbox")

	s.own(s.do("clone")).survives("a clone that has changed nothing")
	clone := s.own(s.do("clone"))
	clone.shell("echo cloned | dd of=hard bs=1 seek=5000 conv=notrunc,fsync; rm small; sync .")
	clone.survives("a clone")
}

func checkLastPause(s sandbox) {
	s.shell("echo precious >work")
	s.do("pause")
	s.do("resume")
	s.survives("a crash before any sync")
}

func checkStoppedCubelet(s sandbox) {
	want := s.shell("echo precious >work; sync work; cat work")
	s.Process("cubelet").Kill()
	s.kill()
	s.Spawn("cubelet", "cubelet")
	s.WaitReady()
	s.await("crashed")
	s.do("resume")
	if got := s.shell("cat work"); got != want {
		s.t.Errorf("the file has %q", got)
	}
}

func checkThrowaway(s sandbox) {
	s.shell("echo cheap >work; sync")
	s.kill()
	s.await("terminated")
}

func checkReport(r rig) {
	s := r.create("--on-timeout", "pause", "--timeout", "1h", "--auto-resume")
	s.kill()
	s.await("crashed")
	reason := s.info().Reason
	cause, at, _ := strings.Cut(reason, "; its files are those of ")
	if when, err := time.Parse(time.RFC3339, at); err != nil || when.After(time.Now()) || !strings.Contains(cause, "ended unexpectedly") {
		r.t.Errorf("the reason is %q", reason)
	}
	if result := s.Try("sandbox", "exec", s.id, "--", "sync"); !strings.Contains(result.Stderr, reason) || !strings.Contains(result.Stderr, "sandbox resume") {
		r.t.Errorf("the next command: %+v", result)
	}
	if _, err := s.Master.ResumeSandbox(r.t.Context(), client.ResumeRequest{SandboxID: s.id, Reason: roleapi.ReasonTraffic}); err == nil {
		r.t.Error("traffic has resumed it")
	}
	if events := s.Must("events", s.id, "-o", "json"); !strings.Contains(events, at) {
		r.t.Errorf("no event has the time of the files:\n%s", events)
	}
	if result := s.Try("sandbox", "resume", s.id); result.Code != 0 || !strings.Contains(result.Stderr, reason) {
		r.t.Errorf("the resume: %+v", result)
	}
}

// The host is still saving the files when these calls arrive.
func checkImpatientCalls(r rig) {
	s := r.create()
	s.shell("dd if=/dev/urandom of=large bs=1M count=100; sync")
	want := s.list()
	s.kill()
	if status := s.info().Status; status == client.SandboxTerminated {
		r.t.Fatalf("it is %s", status)
	}
	if s.do("resume"); s.list() != want {
		r.t.Error("the files have changed")
	}
}

func checkReuse(r rig) {
	r.create("--name", "scratch", "--throwaway")
	if result := r.Try("sandbox", "create", "box", "--name", "scratch", "--reuse"); !strings.Contains(result.Stderr, "throwaway") {
		r.t.Errorf("a throwaway sandbox for work that must last: %+v", result)
	}
}

func checkTimeout(r rig) {
	s := r.create("--timeout", "8s")
	s.kill()
	s.await("terminated")
	if reason := s.info().Reason; reason != "timeout" {
		r.t.Errorf("the reason is %q", reason)
	}
}

// New files must not get the pages of a file that the journal still has.
func checkFreedPages(r rig) {
	s := r.create()
	want := s.shell("seq 300000 >old; sync; md5sum <old")
	s.shell("rm old; for n in 1 2 3 4; do sleep 0.2; seq 500000 900000 >new$n; done")
	s.crash()
	if got := s.shell("[ -e old ] && md5sum <old || echo removed"); got != want && got != "removed" {
		r.t.Errorf("a file whose removal was not synced has the checksum %s, want %s", got, want)
	}
}

// The journal leaves out a file that was opened with O_TMPFILE, so it must record all of that file once it is linked.
func checkUnnamedFiles(r rig) {
	s := r.create()
	saved := s.shell("probe hold-unnamed /root")
	s.shell("seq 100000 >>" + saved)
	s.do("pause")
	s.do("resume")
	s.shell(`fresh=$(probe hold-unnamed /tmp); seq 200000 >>$fresh; probe hold-unnamed /root; sync
		probe link-through-proc $fresh fresh; probe link-through-proc ` + saved + ` saved; sync .
		echo end >>$fresh; sync fresh`)
	s.survives("linked files")
	s.shell("(printf held; seq 100000) | cmp - saved; (printf held; seq 200000; echo end) | cmp - fresh")
}

func checkUnsynced(r rig) {
	s := r.create()
	s.shell("echo first >work; sync work; echo precious >work")
	before := s.journalTime()
	testkit.Eventually(r.t, "the next commit", func() bool { return s.journalTime().After(before) })
	s.survives("after a commit that no program asked for")
}
