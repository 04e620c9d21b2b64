package cubelet_test

import (
	"errors"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/fail"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/test/testkit"
)

// withWarmPool sets the size of the warm pool to n.
func (f *fixture) withWarmPool(n int) *fixture {
	f.cfg.Cubelet.Warm.MaxPerTemplate, f.cfg.Cubelet.Warm.MinPerTemplate = n, n
	return f
}

// awaitWarm waits until the pool has n warm sandboxes. It skips the backoff that follows a slow start,
// which is long on a busy or emulated machine.
func (f *fixture) awaitWarm(n int) {
	f.t.Helper()
	testkit.Eventually(f.t, "the warm pool has the expected size", func() bool {
		f.cube.SkipWarmBackoff()
		return f.cube.Warm() == n
	})
}

// drainWarmPool empties the pool by removing its artifact, and checks that nothing is left.
func (f *fixture) drainWarmPool() {
	f.t.Helper()
	_, err := f.host.RemoveArtifact(f.ctx(), &hostpb.RemoveArtifactRequest{ArtifactId: artifactID})
	check(f.t, err)
	f.mustBeEmpty()
}

// wasWarm reports whether s was claimed from the warm pool.
func wasWarm(s *hostpb.Sandbox) bool {
	return s.GetStepUs()["claim"] > 0 && s.GetStepUs()["runtime"] == 0
}

// A claimed warm sandbox is indistinguishable from a cold one. While in the pool, it is not listed and has
// no egress.
func TestWarmSandboxMatchesColdSandbox(t *testing.T) {
	t.Parallel()
	f := newFixture(t).withWarmPool(1).open().withImage()
	newRequest := func() *hostpb.CreateSandboxRequest {
		r := request()
		r.Envs["SECRET"] = "of one"
		r.WorkingDir, r.Command = "/tmp", []string{"/bin/probe", "serve", ":7000"}
		r.Probe = tcp(newProbe(time.Minute), 7000)
		r.Egress = &hostpb.Egress{Internet: true}
		r.Resolver = &hostpb.Resolver{Servers: []string{"198.51.100.1"}}
		r.AccessToken = "a token of this sandbox"
		return r
	}
	describe := func(s *hostpb.Sandbox) string {
		id := s.GetSandboxId()
		var b strings.Builder
		for _, file := range []string{"/etc/hostname", "/etc/hosts", "/etc/resolv.conf", "/proc/sys/kernel/hostname", "/proc/mounts"} {
			b.WriteString(file + ":\n" + f.exec(id, "probe", "cat", file).out)
		}
		for _, file := range []string{"/proc/1/status", "/proc/self/status"} {
			for line := range strings.Lines(f.exec(id, "probe", "cat", file).out) {
				if strings.HasPrefix(line, "Cap") || strings.HasPrefix(line, "Uid") {
					b.WriteString(file + ": " + line)
				}
			}
		}
		for line := range strings.Lines(f.exec(id, "probe", "cat", "/proc/meminfo").out) {
			if strings.HasPrefix(line, "MemTotal") {
				b.WriteString(line)
			}
		}
		// Expect the guest, the start command and this command: the warm-up leaves no process.
		processes := regexp.MustCompile(`(?m)^\d+$`).FindAllString(f.exec(id, "probe", "list", "/proc").out, -1)
		b.WriteString(strings.Repeat("a process\n", len(processes)))
		b.WriteString(f.exec(id, "probe", "where").out + f.exec(id, "probe", "env").out)
		return strings.NewReplacer(id, "ID", s.GetIp(), "ADDRESS").Replace(b.String())
	}
	cold := f.create(newRequest())
	f.awaitWarm(1)
	list, err := f.host.ListSandboxes(f.ctx(), &hostpb.ListSandboxesRequest{})
	check(t, err)
	if got := f.cube.Usage(); len(list.GetSandboxes()) != 1 || got.GetSandboxes() != 1 || got.GetAllocated().GetSlots() != 1 {
		t.Errorf("the host reports a warm sandbox as a user's: %v, %v", list, got)
	}
	if open := f.egressSet(); strings.Count(open, f.cfg.Cubelet.Subnet[:len("10.230.")]) != 1 {
		t.Errorf("egress set with one warm sandbox: %s", open)
	}
	warm := f.create(newRequest())
	if !wasWarm(warm) || wasWarm(cold) {
		t.Fatalf("steps: %v, and of the first %v", warm.GetStepUs(), cold.GetStepUs())
	}
	if got, want := describe(warm), describe(cold); got != want {
		t.Errorf("warm sandbox:\n%s\ncold sandbox:\n%s", got, want)
	}
	if open := f.egressSet(); !strings.Contains(open, warm.GetIp()) {
		t.Errorf("the egress policy was not applied: %s", open)
	}
	f.delete(cold.GetSandboxId())
	f.delete(warm.GetSandboxId())
	f.drainWarmPool()
}

// egressSet returns the nftables set of the addresses that have egress.
func (f *fixture) egressSet() string {
	f.t.Helper()
	out, err := exec.CommandContext(f.ctx(), "nft", "list", "set", "inet", "paddock_"+cubelet.Tag(f.cfg.DataDir), "away").CombinedOutput()
	if err != nil {
		f.t.Fatalf("%v: %s", err, out)
	}
	return string(out)
}

// With more concurrent creates than warm sandboxes, each create still gets its own sandbox.
func TestWarmSandboxIsClaimedOnce(t *testing.T) {
	t.Parallel()
	f := newFixture(t).withWarmPool(2).open().withImage()
	f.delete(f.create(request()).GetSandboxId())
	f.awaitWarm(2)
	f.cube.HoldRefill() // a late create must not find a third warm sandbox
	const n = 5
	created := make([]*hostpb.Sandbox, n)
	var all sync.WaitGroup
	for i := range n {
		all.Go(func() {
			r := request()
			resp, err := f.host.CreateSandbox(f.ctx(), r)
			if err != nil {
				t.Error(serve.FromGRPC(err))
				return
			}
			created[i] = resp.GetSandbox()
			again, err := f.host.CreateSandbox(f.ctx(), r) // retry, as after a lost response
			if err != nil || again.GetSandbox().GetIp() != created[i].GetIp() {
				t.Errorf("retry: %v, %v", again, err)
			}
		})
	}
	all.Wait()
	count, ips := 0, map[string]bool{}
	for _, s := range created {
		ips[s.GetIp()] = true
		if wasWarm(s) {
			count++
		}
		if got := f.exec(s.GetSandboxId(), "probe", "cat", "/etc/hostname"); got.out != s.GetSandboxId()+"\n" {
			t.Errorf("sandbox %s is called %q", s.GetSandboxId(), got.out)
		}
		f.delete(s.GetSandboxId())
	}
	if count != 2 || len(ips) != n {
		t.Errorf("%d of 2 warm sandboxes were claimed, %d addresses to %d sandboxes", count, len(ips), n)
	}
	f.awaitWarm(2)
	f.drainWarmPool()
}

// The cubelet crashes during a warm start and at each step of a claim. After a restart the sandbox is
// either complete or gone.
func TestCrashDuringClaimConverges(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		step     string
		complete bool
	}{{"warm.started", false}, {"claim.journal", false}, {"claim.parts", false}, {"claim.init", false}, {"create.init@2", false}, {"create.confirm@2", true}} {
		t.Run(c.step, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t)
			step, visit, _ := strings.Cut(c.step, "@")
			arm := "cubelet." + step + "=crash"
			if visit != "" {
				arm += "@" + visit
			}
			_, died := f.openChild(arm, childWarmEnv+"=yes")
			f.withImage()
			_, err := f.host.CreateSandbox(f.ctx(), request())
			r := request()
			if step != "warm.started" { // that crash may come before the response
				check(t, err)
				testkit.Eventually(t, "a warm sandbox is ready", func() bool { _, err := os.Stat(f.path("waits")); return err == nil })
				if _, err := f.host.CreateSandbox(f.ctx(), r); err == nil {
					t.Fatal("the create did not crash")
				}
			}
			<-died
			f.open()
			s, err := f.get(r.GetSandboxId())
			switch {
			case c.complete && err != nil:
				t.Fatalf("a complete sandbox after the crash: %v", err)
			case c.complete:
				if got := f.exec(r.GetSandboxId(), "probe", "cat", "/etc/hostname"); got.out != s.GetSandboxId()+"\n" {
					t.Errorf("after its adoption: %+v", got)
				}
			case !errors.Is(err, fault.SandboxNotFound):
				t.Fatalf("an incomplete sandbox after the crash: %v, %v", s, err)
			}
			list, err := f.host.ListSandboxes(f.ctx(), &hostpb.ListSandboxesRequest{})
			check(t, err)
			for _, s := range list.GetSandboxes() {
				f.delete(s.GetSandboxId())
			}
			f.mustBeEmpty()
			f.delete(f.create(r).GetSandboxId())
		})
	}
}

// If a warm sandbox is unusable, the create falls back to a cold start.
func TestUnusableWarmSandboxIsReplaced(t *testing.T) {
	f := newFixture(t).withWarmPool(1).open().withImage()
	f.delete(f.create(request()).GetSandboxId())
	f.awaitWarm(1)
	for _, failpoint := range []string{"cubelet.claim.journal", "cubelet.claim.init"} {
		disarm := fail.Arm(failpoint, "error")
		s := f.create(request())
		disarm()
		if wasWarm(s) || s.GetStepUs()["runtime"] == 0 {
			t.Errorf("%s: steps %v", failpoint, s.GetStepUs())
		}
		if got := f.exec(s.GetSandboxId(), "probe", "cat", "/etc/hostname"); got.out != s.GetSandboxId()+"\n" {
			t.Errorf("%s: %+v", failpoint, got)
		}
		f.delete(s.GetSandboxId())
		f.awaitWarm(1)
	}
	before := f.cube.WarmKernels()
	check(t, syscall.Kill(before[0], syscall.SIGKILL))
	testkit.Eventually(t, "the warm sandbox is replaced", func() bool {
		f.cube.SkipWarmBackoff()
		now := f.cube.WarmKernels()
		return f.cube.Warm() == 1 && len(now) == 1 && now[0] != before[0]
	})
	s := f.create(request())
	if !wasWarm(s) {
		t.Errorf("steps %v", s.GetStepUs())
	}
	f.delete(s.GetSandboxId())
	f.drainWarmPool()
}

// A warm sandbox is evicted when a create needs its slot or its address.
func TestWarmSandboxIsEvictedForCreate(t *testing.T) {
	t.Parallel()
	other := func() *hostpb.CreateSandboxRequest {
		r := request()
		r.WritableBytes += 1 << 20 // matches no warm sandbox
		return r
	}
	t.Run("slot", func(t *testing.T) {
		t.Parallel()
		f := newFixture(t).withWarmPool(1)
		f.cfg.Cubelet.MaxSandboxes = 2
		f.open().withImage()
		first := f.create(request())
		f.awaitWarm(1)
		second := f.create(other())
		_, err := f.host.CreateSandbox(f.ctx(), other())
		if err = serve.FromGRPC(err); !errors.Is(err, fault.InsufficientCapacity) || serve.HostUsageOf(err).GetSandboxes() != 2 {
			t.Errorf("a third sandbox: %v", err)
		}
		testkit.Eventually(t, "the warm pool is empty", func() bool { return f.cube.Warm() == 0 && len(f.cube.WarmKernels()) == 0 })
		f.delete(first.GetSandboxId())
		f.delete(second.GetSandboxId())
		f.drainWarmPool()
	})
	t.Run("address", func(t *testing.T) {
		t.Parallel()
		f := newFixture(t).withWarmPool(1)
		f.open().withImage()
		first := f.create(request())
		f.awaitWarm(1)
		release := f.cube.TakeAddresses()
		second := f.create(other())
		if _, err := f.host.CreateSandbox(f.ctx(), other()); !errors.Is(serve.FromGRPC(err), fault.InsufficientCapacity) {
			t.Errorf("without an address: %v", err)
		}
		release()
		f.delete(first.GetSandboxId())
		f.delete(second.GetSandboxId())
		f.drainWarmPool()
	})
}
