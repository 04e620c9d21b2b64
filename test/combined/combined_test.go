package combined

import (
	"os"
	"reflect"
	"regexp"
	"slices"
	"testing"

	"github.com/paddock-dev/paddock/test/tier"
)

// An operation makes the objects that it needs, calls the API, and updates the model.
type operation struct {
	name   string
	weight int // how often each round has it
	run    func(*world)
}

// operations may also run during a drain.
var operations = []operation{
	{"create", 10, func(w *world) { w.create() }},
	{"create a batch", 2, (*world).createBatch},
	{"create beyond the quota", 1, (*world).createBeyondQuota},
	{"start a waiting create", 6, (*world).startWaiter},
	{"serve a waiting create", 1, (*world).serveWaiter},
	{"revoke a waiting create", 1, (*world).revokeWaiter},
	{"reuse a name", 4, (*world).reuseName},
	{"pass on a name", 2, (*world).passOnName},
	{"delete", 2, func(w *world) { w.delete(w.pick()) }},

	{"write", 6, func(w *world) { w.write(w.usable(w.pick())) }},
	{"read", 6, func(w *world) { w.read(w.usable(w.pick())) }},
	{"wake", 6, func(w *world) { w.read(w.asleep(w.pick(idlePause))) }},
	{"use a paused sandbox", 2, (*world).usePaused},
	{"use a terminal", 1, (*world).useTerminal},
	{"use a directory", 1, (*world).useDirectory},
	{"list incidents", 2, (*world).listIncidents},
	{"inspect", 2, (*world).inspect},

	{"pause", 6, func(w *world) { w.pauseAnyhow(w.pick()) }},
	{"resume", 5, func(w *world) { w.resumeAnyhow(w.pick()) }},
	{"set the timeout", 4, func(w *world) { w.changeTimeout(w.usable(w.pick())) }},
	{"update", 4, (*world).update},
	{"resize", 2, (*world).resize},

	{"snapshot", 4, func(w *world) { w.snapshot(w.pick(noVolume)) }},
	{"create from a snapshot", 6, (*world).createFromSnapshot},
	{"roll back", 4, (*world).rollBack},
	{"clone", 5, func(w *world) { w.clone(w.pick(noVolume)) }},
	{"commit", 1, (*world).commit},
	{"persist a snapshot", 1, func(w *world) { w.persistSnapshot(w.pickSnapshot()) }},
	{"share a snapshot's name", 1, (*world).shareSnapshotName},
	{"delete a snapshot", 2, func(w *world) { w.deleteSnapshot(w.pickSnapshot()) }},

	{"mount a volume", 3, func(w *world) { w.create(withVolume) }},
	{"mount a volume read-only", 2, (*world).mountReadOnly},
	{"record or replay", 3, func(w *world) { w.create(w.withRecording()) }},
	{"persist a volume", 1, (*world).persistVolume},
	{"delete a volume", 1, func(w *world) { w.deleteVolume(w.pickVolume()) }},

	{"crash the master", 2, (*world).crashMaster},
	{"crash a cubelet", 1, (*world).crashCubelet},
}

// exclusiveOperations need sandboxes to stay on their hosts.
var exclusiveOperations = []operation{
	{"expire", 3, (*world).expire},
	{"wait past the deadline", 1, (*world).waitPastDeadline},
	{"rotate tokens", 2, (*world).rotateTokens},
	{"be refused while idle", 3, (*world).refuseWhileIdle},
	{"revoke a grant", 2, (*world).revokeGrant},
	{"damage a snapshot", 2, (*world).damageSnapshot},
	{"damage a sandbox", 2, (*world).damageSandbox},
	{"evict", 4, (*world).evict},
	{"evict with a recording", 1, (*world).evictWithRecording},
	{"drain", 3, (*world).drain},
	{"lose a disk", 1, (*world).loseDisk},
	{"rewind the database", 1, (*world).rewind},
	{"back up", 1, (*world).backUp},
}

// homeOperations check that every evicted sandbox has a host to return to, or that an operator was told.
var homeOperations = []operation{
	{"drain the only host of an evicted sandbox", 1, (*world).drainOnlyHome},
	{"outlast an outage", 1, (*world).outlastOutage},
	{"return to the snapshots", 1, (*world).returnToSnapshots},
}

// diskOperations check that whatever would fit without the evictable sandboxes succeeds. They need fake hosts, whose
// saved states can have any size. test/portable/rules does the same on real hosts.
var diskOperations = []operation{
	{"create on crowded disks", 1, crowded((*world).createLarge)},
	{"create a batch on crowded disks", 1, crowded((*world).createWholeBatch)},
	{"clone on crowded disks", 1, crowded((*world).cloneLarge)},
	{"drain on crowded disks", 1, crowded((*world).drainLarge)},
	{"probe on crowded disks", 1, crowded((*world).probeLarge)},
	{"build on crowded disks", 1, crowded((*world).buildLarge)},
	{"snapshot behind the wake room", 1, crowded((*world).snapshotBehindWakeRoom)},
	{"create behind the wake room", 1, crowded((*world).createBehindWakeRoom)},
	{"evict while the store hangs", 1, crowded((*world).evictWhileStoreHangs)},
	{"evict beyond the storage quota", 1, crowded((*world).evictBeyondStorageQuota)},
	{"pause beyond the disk quota", 1, (*world).pauseBeyondDiskQuota},
	{"wake with no other host", 1, (*world).wakeWithNoOtherHost},
	{"wake while the store hangs", 1, (*world).wakeWhileStoreHangs},
}

func TestFeaturesOnFakeHosts(t *testing.T) {
	store := newGatedStore(t)
	w := newWorld(t, newFakeHosts, store.Env()...) // hosts transfer directly
	w.store, w.slow = store, slices.Concat(homeOperations, diskOperations)
	rounds := 0
	for range tier.Rounds(2, 3, 12) {
		w.play(1)
		rounds++
	}
	// A few rounds can miss a rare option.
	for ; len(w.coverage.missing()) > 0 && rounds < 20 && os.Getenv("TEST_OPERATIONS") == ""; rounds++ {
		w.play(1)
	}
	w.finish()
	if missing := w.coverage.missing(); len(missing) > 0 && os.Getenv("TEST_OPERATIONS") == "" {
		t.Errorf("draw these in an operation, or excuse them in coverage_test.go: %q", missing)
	}
}

func TestFeaturesOnRealHosts(t *testing.T) {
	tier.Long(t)
	w := newWorld(t, newRealHosts)
	w.slow = append(slices.Clone(homeOperations), operation{"kill a runtime", 1, (*world).killRuntime})
	w.play(2)
	w.finish()
}

// play runs each operation as often as its weight says, in a random order for each round. A round also has a few
// of the slow operations.
func (w *world) play(rounds int) {
	for range rounds {
		round := append(w.shuffle(slices.Concat(operations, exclusiveOperations)), w.nextSlow(tier.Size(1, 4, 4))...)
		w.rng.Shuffle(len(round), reflect.Swapper(round))
		for _, o := range round {
			w.step(o)
		}
	}
}

// nextSlow returns up to n of the slow operations. Each has its turn before any has another.
func (w *world) nextSlow(n int) []operation {
	if len(w.slowLeft) == 0 {
		w.slowLeft = w.shuffle(w.slow)
	}
	next := w.slowLeft[:min(n, len(w.slowLeft))]
	w.slowLeft = w.slowLeft[len(next):]
	return next
}

func (w *world) shuffle(table []operation) (round []operation) {
	selected, err := regexp.Compile(os.Getenv("TEST_OPERATIONS"))
	w.check(err)
	for _, o := range table {
		if selected.MatchString(o.name) {
			round = append(round, slices.Repeat([]operation{o}, o.weight)...)
		}
	}
	w.rng.Shuffle(len(round), reflect.Swapper(round))
	return round
}
