package runs

import (
	"context"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/client/workspaces"
	"github.com/paddock-dev/paddock/internal/platform/fail"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/leftovers"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/testkit"
	"github.com/paddock-dev/paddock/test/tier"
)

const runsInFlight = 4

var killedRoles = []string{"controller", "cloud", "master", "cubelet"}

// TestRunsSurviveKills kills the roles, at failpoints and between events, while users keep several
// runs and one Workspace busy. No user may notice more than a delay. The seed fixes the order of the
// kills and what the users do, but not how the processes interleave.
func TestRunsSurviveKills(t *testing.T) {
	tier.Slice(t)
	wanted, everyPlace, seed := 20, tier.Size(0, 0, 1) == 1, tier.Seed(t)
	if tier.Full() {
		wanted = 200
	}
	t.Logf("TEST_SEED=%d", seed)
	c := cluster.New(t, cluster.Options{Roles: cluster.SplitRoles, Env: []string{
		"CLOUD_CONTROL_LEASE_TIME=4s", "PADDOCK_WARM_MAX_TOTAL=1", "PADDOCK_WARM_TEMPLATES=" + cluster.Template + "=1",
	}})
	c.API = workspaces.New(c.CloudURL, c.APIKey, "default", workspaces.WithRetryTime(cluster.Patience))
	_, err := c.API.ListProjects(t.Context()) // a client retries only a server that it has reached
	must(t, err)

	ctx, abort := context.WithCancel(t.Context())
	u := &users{ctx: ctx, cluster: c, seed: seed}
	defer u.active.Wait()
	defer abort()
	for range runsInFlight {
		u.repeat(t, "run", (*user).completeRun)
	}
	u.repeat(t, "workspace", (*user).cycleWorkspace)

	k := &killer{
		t: t, c: c, users: u, rng: rand.New(rand.NewPCG(seed, 0)), kills: map[string]int{},
		controller: "controller", standby: "standby",
		listen: map[string]string{"controller": c.Getenv("PADDOCK_CONTROLLER_LISTEN"), "standby": service.FreeAddr(t)},
	}
	for k.total() < wanted {
		for _, signal := range []syscall.Signal{syscall.SIGKILL, syscall.SIGSTOP, syscall.SIGTERM} {
			k.handOver(signal)
		}
		for i, p := range k.shuffledPlaces() {
			if k.total() < wanted || everyPlace || i < len(killedRoles) {
				k.crashAt(p)
			}
		}
		everyPlace = false
	}
	k.restart("cubelet", "PADDOCK_WARM_MAX_PER_TEMPLATE=0", "PADDOCK_WARM_TEMPLATES=") // warm sandboxes would look like leaks
	u.finishing.Store(true)
	u.active.Wait()
	t.Logf("%d kills %v, %d of them at failpoints; %d handovers; %d runs and Workspaces", k.total(), k.kills, k.atPlaces, k.handovers, u.started.Load())
	if len(k.kills) != len(killedRoles) {
		t.Errorf("not every role was killed: %v", k.kills)
	}
	if !t.Failed() {
		k.checkNoLeaks()
	}
}

var must = testkit.Must

// users generates the load.
type users struct {
	ctx     context.Context // ends all users when the test fails
	cluster *cluster.Cluster
	seed    uint64

	active    sync.WaitGroup
	pause     sync.Mutex // while it is held, no scenario starts
	finishing atomic.Bool
	started   atomic.Uint64
	events    atomic.Int64 // that followers of runs have received
}

// start runs a scenario as a subtest, and reports whether it passed.
func (u *users) start(t *testing.T, name string, scenario func(*user)) bool {
	u.pause.Lock()
	n := u.started.Add(1)
	u.pause.Unlock()
	return t.Run(fmt.Sprint(name, n), func(t *testing.T) {
		ctx, cancel := context.WithTimeout(u.ctx, 3*cluster.Patience)
		defer cancel()
		scenario(&user{t: t, ctx: ctx, c: u.cluster.For(t), rng: rand.New(rand.NewPCG(u.seed, n)), name: fmt.Sprint(name, n), events: &u.events})
	})
}

func (u *users) repeat(t *testing.T, name string, scenario func(*user)) {
	u.active.Go(func() {
		for !u.finishing.Load() && u.start(t, name, scenario) {
			continue
		}
	})
}

// place is a failpoint that runs or Workspaces pass.
type place struct {
	role, name string
	visits     int // the crash comes at one of this many first visits
}

// shuffledPlaces returns all places in random order, but it begins with one of each role.
func (k *killer) shuffledPlaces() []place {
	var all []place
	for _, name := range fail.Names() {
		role, _, _ := strings.Cut(name, ".")
		hasPrefix := func(prefixes ...string) bool {
			return slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(name, role+"."+p) })
		}
		switch {
		case role == "control": // every write of the contract passes these
			all = append(all, slices.Repeat([]place{{"cloud", name, 60}}, 4)...)
		case role == "controller" && hasPrefix("lease.", "volume.", "force_stop."),
			role == "master" && hasPrefix("create.", "revoke.", "volume_delete."),
			role == "cubelet" && hasPrefix("create.", "claim.", "warm.", "volume.") && name != "cubelet.create.probe":
			all = append(all, place{role, name, 1})
		case role == "controller":
			all = append(all, place{role, name, 3})
		}
	}
	k.rng.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	for i, role := range killedRoles {
		j := i + slices.IndexFunc(all[i:], func(p place) bool { return p.role == role })
		all[i], all[j] = all[j], all[i]
	}
	return all
}

type killer struct {
	t     *testing.T
	c     *cluster.Cluster
	users *users
	rng   *rand.Rand

	controller, standby string            // process names; they swap at a handover
	listen              map[string]string // their addresses

	kills               map[string]int // processes that SIGKILL ended, by role
	atPlaces, handovers int
}

func (k *killer) total() (n int) {
	for _, count := range k.kills {
		n += count
	}
	return n
}

// await is Eventually, but it gives up when a user has failed.
func (k *killer) await(what string, ok func() bool) {
	k.t.Helper()
	k.c.Eventually(what, func() bool { return k.t.Failed() || ok() })
	if k.t.Failed() {
		k.t.FailNow()
	}
}

// count records the end of a process, which must not have exited by itself.
func (k *killer) count(p *cluster.Process) {
	if !p.Killed() {
		k.t.Fatalf("%s ended without a kill", p.Name)
	}
	k.kills[p.Role]++
}

func (k *killer) spawn(name, role string, env ...string) *cluster.Process {
	if role == "controller" {
		env = append(env, "PADDOCK_CONTROLLER_LISTEN="+k.listen[name])
	}
	return k.c.Spawn(name, role, env...)
}

// nextMoment returns a function that reports whether a random number of events has happened since.
func (k *killer) nextMoment() func() bool {
	moment := k.users.events.Load() + 1 + k.rng.Int64N(30)
	return func() bool { return k.users.events.Load() >= moment }
}

// restart kills a role and starts it again.
func (k *killer) restart(role string, env ...string) *cluster.Process {
	name := role
	if role == "controller" {
		name = k.controller
	}
	old := k.c.Process(name)
	old.Kill()
	k.count(old)
	return k.spawn(name, role, env...)
}

// crashAt kills a role twice: to arm the place, and at the place. Until the place is reached, it
// kills each of the other roles at most once.
func (k *killer) crashAt(at place) {
	began, armed := time.Now(), fmt.Sprintf("%s=crash@%d", at.name, 1+k.rng.IntN(at.visits))
	k.await("the runs to make progress", k.nextMoment())
	p := k.restart(at.role, fail.Variable+"="+armed)
	if strings.HasPrefix(at.name, "cubelet.claim.") || strings.HasPrefix(at.name, "cubelet.warm.") {
		k.fillPool(p)
	}
	for _, i := range k.rng.Perm(len(killedRoles)) {
		if due := k.nextMoment(); killedRoles[i] != at.role {
			if k.await(armed, func() bool { return due() || !p.Running() }); p.Running() {
				k.restart(killedRoles[i])
			}
		}
	}
	k.await(armed, func() bool { return !p.Running() })
	k.count(p)
	k.atPlaces++
	k.spawn(p.Name, p.Role)
	k.t.Logf("%s after %s; %d kills so far", armed, time.Since(began).Round(time.Millisecond), k.total())
}

// fillPool pauses the users, because a cubelet boots no warm sandbox while it is busy with creates.
func (k *killer) fillPool(cubelet *cluster.Process) {
	k.users.pause.Lock()
	defer k.users.pause.Unlock()
	k.await("a warm sandbox", func() bool {
		return !cubelet.Running() || k.c.Metric(k.c.Getenv("PADDOCK_CUBELET_METRICS_LISTEN"), "paddock_warm_ready_sandboxes") > 0
	})
}

func (k *killer) holdsLease(name string) bool {
	return k.c.Metric(k.listen[name], "paddock_controller_lease_held") == 1
}

// handOver sends the controller a signal while an agent is in the middle of a turn, which continues
// once the standby has the lease. A controller that was frozen wakes up to a lease that it has lost.
func (k *killer) handOver(signal syscall.Signal) {
	reached, proceed := make(chan struct{}), make(chan struct{})
	k.users.active.Go(func() {
		k.users.start(k.t, "handover", func(u *user) { u.completeHeldRun(reached, proceed) })
	})
	k.await("the middle of a turn", func() bool {
		select {
		case <-reached:
			return true
		default:
			return false
		}
	})
	k.spawn(k.standby, "controller")
	k.await("the standby", func() bool { return k.c.Metric(k.listen[k.standby], "go_goroutines") > 0 })
	old := k.c.Process(k.controller)
	switch signal {
	case syscall.SIGKILL:
		old.Kill()
		k.count(old)
	case syscall.SIGTERM:
		k.c.Stop(old.Name)
	default:
		old.Signal(signal)
	}
	k.await("the standby to take the lease", func() bool { return k.holdsLease(k.standby) })
	close(proceed)
	if signal == syscall.SIGSTOP {
		old.Signal(syscall.SIGCONT)
		k.await("the old controller to step down", func() bool { return !k.holdsLease(old.Name) || !k.holdsLease(k.standby) })
		k.c.Stop(old.Name)
	}
	k.controller, k.standby = k.standby, k.controller
	k.handovers++
}

// checkNoLeaks runs while the cubelet is up, because stopping it would remove leaked sandboxes.
func (k *killer) checkNoLeaks() {
	t, c := k.t, k.c
	c.CheckReleased()
	var left []string
	defer func() {
		if len(left) > 0 {
			t.Errorf("left on the host: %q", left)
		}
	}()
	c.Eventually("a clean host", func() bool {
		var err error
		left, _, err = leftovers.Find(c.DataDir)
		images, _ := filepath.Glob(filepath.Join(c.DataDir, "cubelet", "volumes", "*")) // the pattern is valid
		left = append(left, images...)
		return err == nil && len(left) == 0
	})

	known := map[string]bool{}
	for run, err := range c.API.Runs(t.Context()) {
		must(t, err)
		revision := revisionOf(t, run)
		known[revision.Bundle.Key], known[revision.History.Key] = true, true
	}
	objects := filepath.Join(c.DataDir, "objects") + "/"
	k.restart("cloud") // its collector removes an autosave that arrived after the delivery
	c.Eventually("a store with only Revisions", func() bool {
		left = nil
		err := filepath.WalkDir(objects, func(path string, entry fs.DirEntry, err error) error {
			if key := strings.TrimPrefix(path, objects); err == nil && !entry.IsDir() && !known[key] && !strings.HasPrefix(key, "uploads/") && !strings.HasPrefix(key, ".") {
				left = append(left, path)
			}
			return err
		})
		return err == nil && len(left) == 0
	})
}
