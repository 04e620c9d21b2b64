package cubelet_test

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/guestclient"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/test/testkit"
)

// masterWithTemplate returns a master that resolves "box" to the template used by request.
func masterWithTemplate() *fakeMaster {
	r := request()
	return &fakeMaster{tokens: map[string]bool{}, templates: map[string]roleapi.WarmTemplate{
		"box": {Name: "box", TemplateID: r.GetTemplateId(), ArtifactID: artifactID, WritableBytes: r.GetWritableBytes()},
	}}
}

func TestWarmPolicyFillsPoolWithoutDemand(t *testing.T) {
	t.Parallel()
	master := masterWithTemplate()
	f := newFixture(t).withWarmPool(1).reportingTo(master)
	f.cfg.Cubelet.Warm.Templates = []string{"box=2"}
	f.open().withImage()
	f.awaitWarm(2)
	s := f.create(request())
	if !wasWarm(s) {
		t.Errorf("the first create was cold: %v", s.GetStepUs())
	}
	f.delete(s.GetSandboxId())
	f.awaitWarm(2)
	master.locked(func() { master.templates["box"] = roleapi.WarmTemplate{Name: "box", Refused: "the alias is gone"} })
	f.awaitWarm(1) // the pool size from demand alone
	master.locked(func() { master.deleted = []string{s.GetTemplateId()} })
	f.awaitWarm(0)
	f.drainWarmPool()
}

func TestSlowStartIsRestoredFromCheckpoint(t *testing.T) {
	t.Parallel()
	master := masterWithTemplate()
	f := newFixture(t).reportingTo(master)
	f.cfg.Cubelet.Warm.CheckpointTemplates = []string{"box"}
	f.open().withImage()
	// restored creates a sandbox, checks its identity, and reports whether it was restored from a
	// checkpoint.
	restored := func(variable string) bool {
		t.Helper()
		r := request()
		id := r.GetSandboxId()
		r.Command, r.Probe = []string{"/bin/probe", "serve", ":7000"}, tcp(newProbe(time.Minute), 7000)
		r.Probe.InitialDelayMs, r.Envs["FROM"], r.AccessToken = 400, variable, "token of "+id
		s := f.create(r)
		defer f.delete(id)
		mustListen(t, s.GetIp()+":7000")
		for _, file := range []string{"/etc/hostname", "/proc/sys/kernel/hostname"} {
			if got := f.exec(id, "probe", "cat", file).out; got != id+"\n" {
				t.Errorf("%s of %s: %q", file, id, got)
			}
		}
		if env := f.exec(id, "probe", "env").out; !strings.Contains(env, "FROM="+variable) {
			t.Errorf("environment: %s", env)
		}
		if err := guestclient.New(s.GetIp(), "").Check(f.ctx(), []string{"/bin/probe", "env"}); err == nil {
			t.Error("the guest does not require a token")
		}
		return s.GetStepUs()["probe"] == 0
	}
	checkpoint := func(variable string) {
		t.Helper()
		if first, second := restored(variable), restored(variable); first || second {
			t.Fatalf("%s was restored before it had a checkpoint", variable)
		}
	}
	testkit.Eventually(t, "the name is resolved", func() (ok bool) {
		master.locked(func() { ok = master.reports > 1 })
		return ok
	})
	checkpoint("one")
	testkit.Eventually(t, "a checkpoint", func() bool { return f.cube.StartCheckpoints() == 1 })
	if !restored("one") {
		t.Error("an equal create started the program again")
	}
	memory, err := filepath.Glob(f.path("prepared", "*", "memory"))
	check(t, err)
	checkpoint("two")
	testkit.Eventually(t, "a second checkpoint", func() bool { return f.cube.StartCheckpoints() == 2 })

	check(t, os.RemoveAll(memory[0]))
	if restored("one") || f.cube.StartCheckpoints() != 1 {
		t.Error("a damaged checkpoint is still in use")
	}
	f.drainWarmPool()
	testkit.Eventually(t, "checkpoints are removed with their artifact", func() bool {
		left, err := os.ReadDir(f.path("prepared"))
		return err == nil && len(left) == 0
	})
}

func TestDeclaredCheckpointStaysWithinItsTenant(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.open().withImage()
	restored := func(tenant, late string) bool {
		t.Helper()
		r := request()
		r.Command, r.Probe = []string{"/bin/probe", "serve", ":7000"}, tcp(newProbe(time.Minute), 7000)
		r.Tenant, r.Envs["LATE"], r.CheckpointTerms = tenant, late, &hostpb.CheckpointTerms{LateEnvs: []string{"LATE"}}
		s := f.create(r)
		defer f.delete(s.GetSandboxId())
		if env := f.exec(s.GetSandboxId(), "probe", "env").out; !strings.Contains(env, "LATE="+late) || s.GetStepUs()["probe"] == 0 {
			t.Errorf("steps %v, environment: %s", s.GetStepUs(), env)
		}
		return f.cube.FromCheckpoint(s.GetSandboxId())
	}
	for i, tenant := range []string{"a", "b"} {
		if restored(tenant, "first") {
			t.Errorf("the first sandbox of tenant %s was restored", tenant)
		}
		testkit.Eventually(t, "a checkpoint", func() bool { return f.cube.StartCheckpoints() == i+1 })
		if !restored(tenant, "second") {
			t.Errorf("the second sandbox of tenant %s was not restored", tenant)
		}
	}
	f.drainWarmPool()
}

func mustListen(t *testing.T, address string) {
	t.Helper()
	conn, err := (&net.Dialer{Timeout: time.Minute}).DialContext(t.Context(), "tcp", address)
	check(t, err)
	check(t, conn.Close())
}
