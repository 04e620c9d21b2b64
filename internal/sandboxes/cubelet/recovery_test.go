package cubelet_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/test/testkit"
	"github.com/paddock-dev/paddock/test/tier"
)

// The cubelet crashes at each step of a create. After a restart the sandbox is either complete or gone.
func TestCrashAtAnyStepConverges(t *testing.T) {
	t.Parallel()
	for _, step := range []string{"journal", "parts", "runtime", "init", "probe", "confirm"} {
		t.Run(step, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t)
			_, died := f.openChild(fmt.Sprintf("cubelet.create.%s=crash", step))
			f.withImage()
			r := request()
			r.Probe = tcp(newProbe(time.Minute), 49983)
			if _, err := f.host.CreateSandbox(f.ctx(), r); err == nil {
				t.Fatal("the create did not crash")
			}
			<-died
			f.open()
			s, err := f.get(r.GetSandboxId())
			if step == "confirm" { // the create was committed, so the sandbox must survive
				if err != nil || s.GetState() != hostpb.SandboxState_SANDBOX_STATE_RUNNING {
					t.Fatalf("a complete sandbox after the crash: %v, %v", s, err)
				}
				f.delete(r.GetSandboxId())
			} else if !errors.Is(err, fault.SandboxNotFound) {
				t.Fatalf("an incomplete sandbox after the crash: %v, %v", s, err)
			}
			f.mustBeEmpty()
			f.delete(f.create(r).GetSandboxId())
		})
	}
}

// The cubelet crashed after a delete had freed an address, but before it had removed the journal entry.
// Another sandbox had taken the address by then.
func TestRecoveryLeavesReusedAddressAlone(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.cfg.Cubelet.Subnet = strings.Replace(f.cfg.Cubelet.Subnet, "/22", "/30", 1) // one address
	f.cfg.Cubelet.OnStop = "keep"
	deleted := f.open().withImage().create(request()).GetSandboxId()
	j := journal.Journal{Dir: f.path("sandboxes")}
	entries, _, err := j.List()
	check(t, err)
	f.delete(deleted)
	id := f.create(request()).GetSandboxId()
	f.stop()
	check(t, os.MkdirAll(j.Path(deleted), 0o700))
	check(t, j.Put(entries[0]))

	f.cfg.Cubelet.OnStop = "kill"
	f.open().delete(deleted)
	check(t, f.write(id, "/root/note", []byte("reachable")))
	if _, err := f.host.CreateSandbox(f.ctx(), request()); err == nil {
		t.Error("a new sandbox got the address of a running one")
	}
	f.delete(id)
	f.mustBeEmpty()
}

// The cubelet is killed at random times, including in the middle of runtime calls.
func TestKillAtAnyMomentConverges(t *testing.T) {
	t.Parallel()
	seed := tier.Seed(t)
	t.Logf("seed %d", seed)
	random := rand.New(rand.NewPCG(seed, 0))
	f := newFixture(t)
	for range tier.Rounds(6, 12, 100) {
		kill, died := f.openChild("")
		f.withImage()
		created := make(chan error, 1)
		r := request()
		go func() {
			_, err := f.host.CreateSandbox(f.ctx(), r)
			created <- err
		}()
		select {
		case <-time.After(time.Duration(random.IntN(600)) * time.Millisecond):
		case <-created:
		}
		kill()
		<-died
	}
	f.open()
	list, err := f.host.ListSandboxes(f.ctx(), &hostpb.ListSandboxesRequest{})
	check(t, err)
	for _, s := range list.GetSandboxes() {
		if s.GetState() != hostpb.SandboxState_SANDBOX_STATE_RUNNING {
			t.Errorf("%s is %s: %s", s.GetSandboxId(), s.GetState(), s.GetReason())
		}
		if got := f.exec(s.GetSandboxId(), "probe", "echo", "on"); got.out != "on\n" {
			t.Errorf("%s: %+v", s.GetSandboxId(), got)
		}
		f.delete(s.GetSandboxId())
	}
	f.mustBeEmpty()
}

func TestRunningSandboxesAreAdopted(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	kill, died := f.openChild("")
	f.withImage()
	a, b, c := f.create(request()), f.create(throwaway()), f.create(throwaway())
	check(t, f.write(a.GetSandboxId(), "/root/kept", []byte("since before")))
	kernel := f.kernelPID(c.GetSandboxId())
	kill()
	<-died
	check(t, syscall.Kill(kernel, syscall.SIGKILL)) // while the cubelet is down

	f.open()
	if got, err := f.read(a.GetSandboxId(), "/root/kept"); err != nil || string(got) != "since before" {
		t.Errorf("%q, %v", got, err)
	}
	if s, err := f.get(a.GetSandboxId()); err != nil || s.GetIp() != a.GetIp() || s.GetStepUs()["runtime"] != a.GetStepUs()["runtime"] {
		t.Errorf("%v, %v; want %v", s, err, a)
	}
	f.awaitExit(c.GetSandboxId(), "exited")
	if _, err := f.host.RemoveArtifact(f.ctx(), &hostpb.RemoveArtifactRequest{ArtifactId: artifactID}); !errors.Is(fromGRPC(err), fault.TemplateInUse) {
		t.Errorf("removing an artifact in use: %v", err)
	}
	// Adopted sandboxes are monitored and keep their addresses.
	d := f.create(request())
	if d.GetIp() == a.GetIp() || d.GetIp() == b.GetIp() {
		t.Errorf("the address of a running sandbox was reused: %s", d.GetIp())
	}
	check(t, syscall.Kill(f.kernelPID(b.GetSandboxId()), syscall.SIGKILL))
	f.awaitExit(b.GetSandboxId(), "exited")
	for _, s := range []*hostpb.Sandbox{a, b, c, d} {
		f.delete(s.GetSandboxId())
	}
	f.mustBeEmpty()
	_, err := f.host.RemoveArtifact(f.ctx(), &hostpb.RemoveArtifactRequest{ArtifactId: artifactID})
	check(t, err)
}

// A running sandbox is not considered dead just because its guest is slow.
func TestUnresponsiveGuestIsAdopted(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	kill, died := f.openChild("")
	f.withImage()
	s := f.create(request())
	check(t, f.write(s.GetSandboxId(), "/root/kept", []byte("since before")))
	kernel := f.kernelPID(s.GetSandboxId())
	kill()
	<-died
	check(t, syscall.Kill(kernel, syscall.SIGSTOP))
	f.open()
	check(t, syscall.Kill(kernel, syscall.SIGCONT))
	if got, err := f.read(s.GetSandboxId(), "/root/kept"); err != nil || string(got) != "since before" {
		t.Errorf("%q, %v", got, err)
	}
	f.delete(s.GetSandboxId())
	f.mustBeEmpty()
}

// With on_stop=keep, sandboxes and their resources survive a stop.
func TestStopKeepsSandboxes(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.cfg.Cubelet.OnStop = "keep"
	f.open().withImage()
	s := f.create(request())
	f.stop()
	if err := syscall.Kill(f.kernelPID(s.GetSandboxId()), 0); err != nil {
		t.Fatalf("the sandbox ended with the cubelet: %v", err)
	}
	f.open()
	if got := f.exec(s.GetSandboxId(), "probe", "echo", "on"); got.out != "on\n" {
		t.Errorf("%+v", got)
	}
	f.delete(s.GetSandboxId())
	// The fixture's cleanup checks that a stop without sandboxes leaves nothing, even with on_stop=keep.
}

// Recovery removes a torn journal, orphaned files and partial downloads, but not unknown files.
func TestLeftoversAreRemoved(t *testing.T) {
	t.Parallel()
	f := newFixture(t).open().download()
	f.stop()
	check(t, os.MkdirAll(f.path("sandboxes", "i00000000000000000000000f"), 0o700))
	check(t, os.WriteFile(f.path("sandboxes", "i00000000000000000000000f", "journal.json"), []byte(`{"id":"i0000`), 0o600))
	check(t, os.WriteFile(f.path("images", "rfs-00000000000000000000000f.ext4.0123456789abcdef.download"), []byte("half"), 0o600))
	check(t, os.WriteFile(f.path("images", "rfs-00000000000000000000000f.ext4"), []byte("without proof"), 0o600))
	check(t, os.WriteFile(f.path("foreign"), nil, 0o600))
	f.open()
	f.mustBeEmpty()
	names, err := os.ReadDir(f.path("images"))
	check(t, err)
	var list []string
	for _, n := range names {
		list = append(list, n.Name())
	}
	if got := strings.Join(list, " "); got != artifactID+".ext4 "+artifactID+".json" {
		t.Errorf("images: %s", got)
	}
	if _, err := os.Stat(f.path("foreign")); err != nil {
		t.Error(err)
	}
}

func TestSavedFilesOutliveAnUnreadableJournalEntry(t *testing.T) {
	t.Parallel()
	f := newFixture(t).open()
	f.stop()
	for _, saved := range []string{"kept-2", savedstate.AutosaveFile} {
		box := f.path("sandboxes", "i00000000000000000000000f")
		check(t, os.MkdirAll(box+"/"+saved, 0o700))
		check(t, os.WriteFile(box+"/journal.json", []byte("{"), 0o600))
		f.open()
		f.stop()
		if _, err := os.Stat(box + "/" + saved); err != nil {
			t.Error(err)
		}
		check(t, os.RemoveAll(box))
	}
	f.open()
}

// Two cubelets that share a machine and a subnet leave each other's sandboxes alone, even during recovery.
func TestTwoCubeletsOnOneMachine(t *testing.T) {
	t.Parallel()
	a := newFixture(t).open().withImage()
	b := newFixture(t)
	b.cfg.Cubelet.Subnet = a.cfg.Cubelet.Subnet
	b.open().withImage()
	first, second := a.create(request()), b.create(request())
	if first.GetIp() == second.GetIp() {
		t.Fatalf("both have %s", first.GetIp())
	}
	b.stop()
	b.open()
	if got := a.exec(first.GetSandboxId(), "probe", "echo", "on"); got.out != "on\n" {
		t.Errorf("%+v", got)
	}
	testkit.Eventually(t, "the other one is gone", func() bool {
		_, err := b.get(second.GetSandboxId())
		return errors.Is(err, fault.SandboxNotFound)
	})
	a.delete(first.GetSandboxId())
}
