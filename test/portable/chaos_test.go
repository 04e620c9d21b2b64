package portable

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/test/portable/history"
	"github.com/paddock-dev/paddock/test/portable/rig"
	"github.com/paddock-dev/paddock/test/tier"
)

// failure breaks a part of the cluster while a user acts, and repairs it when that user has given up.
type failure struct {
	start func(*world, *rig.Host)
	end   func(*user, *rig.Host)
}

func partition(_ *world, h *rig.Host) { h.Partition() }
func wipe(_ *world, h *rig.Host)      { h.Wipe() }

func reboot(u *user, h *rig.Host) {
	u.expose(h)
	h.Boot()
}

var failures = map[string]failure{
	"killed master":    {func(w *world, _ *rig.Host) { w.Master.Kill() }, func(u *user, _ *rig.Host) { u.Master.Start(rig.Impatient) }},
	"killed cubelet":   {func(_ *world, h *rig.Host) { h.Cubelet.Kill() }, func(_ *user, h *rig.Host) { h.Cubelet.Start() }},
	"store outage":     {func(w *world, _ *rig.Host) { w.S3.Partition() }, func(u *user, _ *rig.Host) { u.S3.Heal() }},
	"power loss":       {func(_ *world, h *rig.Host) { h.PowerOff() }, reboot},
	"wiped disk":       {wipe, reboot},
	"rewound database": {stopControl, (*user).rewindDatabase},
	"empty database":   {stopControl, (*user).startOnEmptyDatabase},
	"rotated key":      {rotateKey, func(*user, *rig.Host) {}},
	lostObject:         {loseObject, (*user).repairCopies},
	"replaced host": {wipe, func(u *user, h *rig.Host) {
		u.remove(h)
		h.Boot()
	}},
	"partition": {partition, func(u *user, h *rig.Host) {
		h.Await("unknown")
		paused, err := u.API.ListSandboxes(u.t.Context(), client.SandboxQuery{States: []string{client.SandboxPaused}})
		u.Check(err)
		if !u.deleting && slices.ContainsFunc(paused, func(s client.Sandbox) bool { return s.SandboxID == u.sandbox && isDurable(s.Durable) }) {
			u.settle() // on another host
		}
		h.Heal()
	}},
	"partition and removal": {partition, func(u *user, h *rig.Host) {
		u.remove(h)
		u.settle()
		_ = u.holders() // for its events: the former holder cannot know yet
		u.writeOnFormerHolder(h)
		h.Heal()
	}},
}

// round is one action of a user, and one failure.
type round struct {
	user            int
	action, failure string
	// If delay is positive, the failure interrupts the action after it. Otherwise it follows the action.
	delay time.Duration
	// offset selects the host that fails, counted from the user's.
	offset int
}

// The first rounds are fixed, and depend on no timing.
var firstRounds = []round{
	{user: 1, action: "write after a durable pause", failure: "partition and removal"},
	{user: 1, action: "durable pause", failure: "partition"},
	{user: 0, action: "durable snapshot or volume", failure: "replaced host"},
	{user: 1, action: "durable snapshot or volume", failure: "wiped disk"},
	{user: 1, action: "durable pause", failure: "rotated key"},
	{user: 1, action: "durable snapshot or volume", failure: "rewound database"},
	{user: 0, action: "durable pause", failure: "empty database"},
	{user: 2, action: "durable pause", failure: lostObject},
	{user: 1, action: eviction, failure: "store outage"},
	{user: 2, action: eviction, failure: "rewound database"},
	{user: 1, action: eviction, failure: "wiped disk"},
}

func TestDurableStateSurvivesFailures(t *testing.T) {
	tier.Slice(t)
	rounds, rng := slices.Clone(firstRounds), rand.New(rand.NewPCG(tier.Seed(t), 0))
	pick := func(names []string) string { return names[rng.IntN(len(names))] }
	w := newWorld(t)
	w.rng = rand.New(rand.NewPCG(tier.Seed(t), 1))
	began := time.Now()
	for i := range tier.Rounds(0, len(firstRounds)+4, 150) {
		if i == len(rounds) {
			rounds = append(rounds, round{
				user: rng.IntN(len(w.users)), action: pick(slices.Sorted(maps.Keys(actions))), failure: pick(slices.Sorted(maps.Keys(failures))),
				delay: time.Duration(rng.IntN(600)-100) * time.Millisecond, offset: max(0, rng.IntN(8)-5),
			})
		}
		r := rounds[i]
		t.Logf("%4.0f s, round %d: user %d, %s, %s after %s", time.Since(began).Seconds(), i+1, r.user, r.action, r.failure, max(0, r.delay))
		w.play(r)
	}
	if !w.wroteOnFormerHolder || !slices.ContainsFunc(w.events, func(e history.Event) bool { return e.Kind == history.Consented }) {
		t.Error("no sandbox was resumed from older state while its former holder still ran it")
	}
	w.finish()
}

func (w *world) play(r round) {
	u := w.users[r.user]
	if r.failure == lostObject {
		w.bringAllToHosts()
		if r.action == eviction { // nothing could repair its copy
			r.action = "durable pause"
		}
	}
	u.settle()
	w.backUp()
	sandbox, home := u.sandbox, w.Host(u.host)

	ctx, giveUp := context.WithTimeout(w.t.Context(), rig.Patience)
	defer giveUp()
	act, acted := func() error { return actions[r.action](u, ctx) }, make(chan error, 1)
	if r.delay > 0 {
		go func() { acted <- act() }()
		time.Sleep(r.delay)
	} else {
		w.Eventually(r.action, act)
		home = w.Host(u.host) // a resume may have moved it
		acted <- nil
	}
	victim := w.Hosts[(slices.Index(w.Hosts, home)+r.offset)%len(w.Hosts)]
	w.t.Logf("    %s is on %s; the victim is %s", sandbox, home.ID, victim.ID)
	failures[r.failure].start(w, victim)
	defer time.AfterFunc(500*time.Millisecond, giveUp).Stop()
	w.logOnce(<-acted)
	failures[r.failure].end(u, victim)

	if r.action == "drain" {
		w.Eventually("the end of the drain", func() error {
			_, err := w.API.UncordonHost(w.t.Context(), home.ID)
			return err
		})
	}
	for _, h := range w.Hosts {
		if h.Await("healthy"); r.action == eviction {
			h.LimitDisk(nil)
		}
	}
	w.Eventually("one holder of everything", func() error { return errors.Join(w.holders(), w.deleteReturned()) })
	w.check()
}

// remove is `paddock host remove --force`.
func (w *world) remove(h *rig.Host) {
	h.Await("unknown")
	w.expose(h)
	kept, lost, err := w.API.RemoveHostWithReport(w.t.Context(), h.ID, true)
	w.Check(err)
	name := func(item client.HostItem) string {
		if item.Kind == client.HostItemVolume {
			return item.Name
		}
		return item.ID
	}
	for _, item := range kept {
		if isDurable(item.Durable) {
			w.record(name(item), history.Durable, 0, "")
		}
	}
	for _, item := range lost {
		w.lost = append(w.lost, item.ID)
		if slices.ContainsFunc(w.users, func(u *user) bool {
			return name(item) == u.volume || name(item) == u.snapshot || name(item) == u.sandbox && !u.deleting
		}) {
			w.record(name(item), history.Lost, 0, "")
		}
	}
}

// writeOnFormerHolder writes to the copy of the sandbox that a host still runs behind a partition, if
// it does. The value is not in the history, so no user may ever read it.
func (u *user) writeOnFormerHolder(h *rig.Host) {
	err := h.Call(func(ctx context.Context, api hostpb.HostServiceClient) error {
		stream, err := api.Exec(ctx)
		if err != nil {
			return err
		}
		start := &hostpb.ExecStart{SandboxId: u.sandbox, Command: []string{"sh", "-ec", writeScript(u.next())}}
		sendErr := stream.Send(&hostpb.ExecRequest{Message: &hostpb.ExecRequest_Start{Start: start}})
		for {
			switch event, err := stream.Recv(); {
			case err != nil:
				return errors.Join(err, sendErr)
			case event.GetExited().GetExitCode() != 0:
				return fmt.Errorf("the write failed: %v", event)
			case event.GetExited() != nil:
				return nil
			}
		}
	})
	u.logOnce(err)
	u.wroteOnFormerHolder = u.wroteOnFormerHolder || err == nil
}
