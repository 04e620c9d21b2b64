package combined

import (
	"os"
	"regexp"
	"slices"
	"testing"

	"github.com/paddock-dev/paddock/test/service"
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
	{"inspect", 2, (*world).inspect},

	{"pause", 6, func(w *world) { w.pauseAnyhow(w.pick()) }},
	{"resume", 5, func(w *world) { w.resumeAnyhow(w.pick()) }},
	{"set the timeout", 4, func(w *world) { w.changeTimeout(w.usable(w.pick())) }},
	{"update", 4, (*world).update},
	{"resize", 2, (*world).resize},

	{"snapshot", 4, func(w *world) { w.snapshot(w.pick(noVolume)) }},
	{"create from a snapshot", 6, (*world).createFromSnapshot},
	{"roll back", 4, (*world).rollBack},
	{"clone", 5, (*world).clone},
	{"commit", 1, (*world).commit},
	{"persist a snapshot", 1, func(w *world) { w.persistSnapshot(w.pickSnapshot()) }},
	{"share a snapshot's name", 1, (*world).shareSnapshotName},
	{"delete a snapshot", 2, func(w *world) { w.deleteSnapshot(w.pickSnapshot()) }},

	{"mount a volume", 3, func(w *world) { w.create(withVolume) }},
	{"mount a volume read-only", 2, (*world).mountReadOnly},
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
	{"drain", 3, (*world).drain},
	{"lose a disk", 1, (*world).loseDisk},
	{"rewind the database", 1, (*world).rewind},
	{"back up", 1, (*world).backUp},
}

func TestFeaturesOnFakeHosts(t *testing.T) {
	w := newWorld(t, newFakeHosts, service.S3(t).Env()...) // hosts transfer directly
	rounds := tier.Size(2, 4, 12)
	w.play(rounds)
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
	w.play(2)
	w.finish()
}

// play runs each operation as often as its weight says, in a random order for each round.
func (w *world) play(rounds int) {
	for range rounds {
		for _, o := range w.shuffle(slices.Concat(operations, exclusiveOperations)) {
			w.step(o)
		}
	}
}

func (w *world) shuffle(table []operation) (round []operation) {
	selected, err := regexp.Compile(os.Getenv("TEST_OPERATIONS"))
	w.check(err)
	for _, o := range table {
		if selected.MatchString(o.name) {
			round = append(round, slices.Repeat([]operation{o}, o.weight)...)
		}
	}
	w.rng.Shuffle(len(round), func(i, j int) { round[i], round[j] = round[j], round[i] })
	return round
}
