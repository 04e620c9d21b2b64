package team

import (
	"cmp"
	"compress/gzip"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/ociimage"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/tier"
)

const agents, quota = 12, 8

// The second host is drained after a third of the time. After two thirds, the first machine has everything, and is backed up.
func TestTwelveAgentsShareAQuotaForEight(t *testing.T) {
	if os.Getenv("TEST_REAL") == "" {
		t.Skip("needs a published project: run make test-all TESTS=test/team")
	}
	usual := "3m"
	if tier.Full() {
		usual = "10m"
	}
	length, err := time.ParseDuration(cmp.Or(os.Getenv("TEST_TEAM_DURATION"), usual))
	if err != nil {
		t.Fatalf("TEST_TEAM_DURATION: %v", err)
	}
	m, seed := start(t), tier.Seed(t)
	shift, endShift := context.WithCancel(t.Context())
	var group sync.WaitGroup
	defer group.Wait()
	defer endShift()
	for i := range uint64(agents) {
		group.Go(func() {
			for random := rand.New(rand.NewPCG(seed, i)); shift.Err() == nil; {
				if err := m.runTask(t.Context(), shift, random); err != nil {
					t.Errorf("agent %d: %v", i, err)
					endShift()
				}
			}
		})
	}
	began := time.Now()
	workUntil := func(d time.Duration) {
		if backoff.Sleep(shift, time.Until(began.Add(d))) != nil {
			t.FailNow()
		}
	}
	workUntil(length / 3)
	m.MustSlowly(m.Dir, "host", "drain", "second", "--move", "--wait")
	drained := m.progress()
	workUntil(2 * length / 3)
	for id, k := range drained { // the pause of a drain may fall within a command, and so between two commits
		m.Eventually("an idle pause of "+id, func() bool { now := m.progress()[id]; return now.ended || now.saved >= len(k.heads) })
	}
	archive := filepath.Join(m.Dir, "archive")
	before := m.progress()
	m.backUp(t, archive)
	after := m.progress()
	workUntil(length)
	endShift()
	group.Wait()
	m.checkEvents(t)

	m.RestoreBackup(archive)
	m.Eventually("the removal of the drained host", func() bool { return m.Try("host", "remove", "--force", "second").Code == 0 })
	m.checkRestored(t, before, after)
	m.Stop("up") // the cleanup after the second host needs its data directory
}

func start(t *testing.T) *team {
	c := cluster.Start(t, cluster.Options{Env: []string{"PADDOCK_NODE_ID=first", "PADDOCK_HOST_TOKEN=" + strings.Repeat("ef", 32)}})
	project, err := os.ReadFile(service.Downloaded(t, "small-project.sh"))
	c.Check(err)
	m := &team{Cluster: c, project: project, tasks: map[string]*task{}}
	m.spawnSecond()
	image := c.Registry + "/base:latest"
	c.Check(ociimage.Push(t.Context(), image, ociimage.File(service.Downloaded(t, "image.sh")), gzip.NoCompression, v1.Config{Env: []string{"PATH=/usr/sbin:/usr/bin"}}))
	c.MustSlowly(c.Dir, "tpl", "create-from-image", "--image", image, "--alias", "base", "--writable-layer-size", "128Mi")
	c.Must("tpl", "share", "base")
	c.Must("tenant", "create", "team", "--max-sandboxes", fmt.Sprint(quota), "--max-cpu", fmt.Sprint(quota), "--max-memory", fmt.Sprint(quota*256, "Mi"))
	m.key = strings.TrimSpace(c.Must("key", "create", "--tenant", "team", "--name", "agents"))
	m.api = client.New(m.address(), m.key)
	return m
}

func (m *team) address() string { return "http://" + m.Getenv("PADDOCK_MASTER_LISTEN") }

func (m *team) spawnSecond() {
	p := m.Spawn("second", "cubelet", append(m.HostEnv(), "PADDOCK_NODE_ID=second", "PADDOCK_DATA_DIR="+filepath.Join(m.Dir, "second"), "CUBE_MASTER_ADDR="+m.address())...)
	m.Eventually("the second host", func() bool {
		h, err := m.Master.GetHost(context.Background(), "second")
		return err == nil && p.IsHealthy(h.Health, h.RegisteredAt)
	})
}

func (m *team) progress() map[string]task {
	all := map[string]task{}
	m.update(func() {
		for id, k := range m.tasks {
			all[id] = *k
		}
	})
	return all
}

// backUp tries again only if the strict backup refuses a sandbox that may not have had its first pause.
func (m *team) backUp(t *testing.T, archive string) {
	for try := 1; ; try++ {
		before := m.progress()
		r := m.Exec(m.SlowCommand(m.Dir, "backup", "--strict", archive))
		if t.Log(r.Stdout + r.Stderr); r.Code == 0 {
			return
		}
		_, id, named := strings.Cut(r.Stderr, "the running sandbox ")
		for _, k := range before {
			named = named && (k.saved < 0 || !strings.HasPrefix(id, k.id))
		}
		if !named || try == 3 {
			t.Fatal("the backup failed")
		}
	}
}

// checkEvents replays the tenant's events, which have every change in order.
func (m *team) checkEvents(t *testing.T) {
	live, hosts := map[string]bool{}, map[string]string{}
	var most, idlePauses, moves int
	for q := (client.EventQuery{Types: []string{"sandbox"}, OldestFirst: true}); ; {
		page, _, err := m.api.ListEvents(t.Context(), q)
		if m.Check(err); len(page) == 0 {
			break
		}
		for _, e := range page {
			switch e.Type {
			case "sandbox.running":
				if was := hosts[e.Subject]; was != "" && was != e.Detail["host_id"] {
					moves++
				}
				live[e.Subject], hosts[e.Subject] = true, e.Detail["host_id"]
			case "sandbox.paused":
				if e.Reason == "idle" {
					idlePauses++
				}
			case "sandbox.terminating":
				delete(live, e.Subject)
			}
			most, q.After, q.OldestFirst = max(most, len(live)), e.Cursor, false
		}
	}
	t.Logf("%d tasks, %d commands, %d undo steps, %d idle pauses, %d moves", len(m.tasks), m.commands.Load(), m.undos.Load(), idlePauses, moves)
	if most != quota || len(live) > 0 {
		t.Errorf("up to %d sandboxes existed under a quota for %d, and %d remain", most, quota, len(live))
	}
	if len(m.tasks) < agents || m.undos.Load() == 0 || idlePauses == 0 || moves == 0 {
		t.Error("the run did not cover every feature")
	}
}

// checkRestored wakes each sandbox that existed throughout the backup. It must have a state from between its last
// pause before the backup and the backup's end, and accept more work.
func (m *team) checkRestored(t *testing.T, before, after map[string]task) {
	var restored int
	for id, k := range before {
		if k.saved < 0 || after[id].ended {
			continue
		}
		heads := m.tasks[id].heads
		heads = heads[k.saved:min(len(heads), len(after[id].heads)+1)]
		head, err := m.shell(t.Context(), id, check, nil)
		if err != nil || !slices.Contains(heads, head) {
			t.Errorf("the restored sandbox %s is at %q, want one of %q: %v", id, head, heads, err)
			continue
		}
		m.Check(m.edit(t.Context(), &task{id: id}, "git fsck", nil))
		restored++
	}
	if t.Logf("checked %d restored sandboxes", restored); restored == 0 {
		t.Error("no sandbox existed throughout the backup")
	}
	m.Must("verify")
	list, err := m.api.ListSandboxes(t.Context(), client.SandboxQuery{})
	m.Check(err)
	for _, s := range list {
		m.Check(m.api.DeleteSandbox(t.Context(), s.SandboxID))
	}
	for _, snapshot := range m.ReadySnapshots("") {
		id := strings.TrimSpace(m.Must("sandbox", "create", snapshot, "--api-key", m.key))
		_, err := m.shell(t.Context(), id, check+"; "+unitTests, nil)
		m.Check(cmp.Or(err, m.api.DeleteSandbox(t.Context(), id), m.api.DeleteSnapshot(t.Context(), snapshot)))
	}
}
