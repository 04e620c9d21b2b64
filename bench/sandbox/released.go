package main

import (
	"context"
	"fmt"
	"time"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
)

const (
	idleTime      = 300 * time.Millisecond // passes before an idle sandbox's memory is read
	execsPerRound = 10                     // execs vary more than creates, and cost less
)

// whose returns the build of a turn, in the order ABBA.
func whose(turn int) int { return (turn + turn/2) % 2 }

// build is one of the two builds that are compared, with its samples.
type build struct {
	side
	rig   *rig
	idle  []int64 // bytes
	pause samples
}

// measureReleased compares this build with the last release, each with its own defaults,
// guest and runtime. Both run at once and take turns, so they see the same machine.
func measureReleased(ctx context.Context, o options) {
	cold, warm := alternate(ctx, o, false), alternate(ctx, o, true)
	const note = "this build over the last release; bound 1.1"
	o.ratio("sandbox.create_cold_vs_released", cold[0].start, cold[1].start, note)
	o.ratio("sandbox.create_warm_vs_released", warm[0].start, warm[1].start, note)
	o.ratio("sandbox.exec_vs_released", cold[0].exec, cold[1].exec, note)
	o.ratio("sandbox.exec_first_vs_released", cold[0].firstExec, cold[1].firstExec, note)
	o.ratio("sandbox.pause_vs_released", cold[0].pause, cold[1].pause, note)
	ours, theirs := cold[0].idleMB(), cold[1].idleMB()
	o.report("sandbox.idle_growth_mb", ours-theirs, "MB", o.rounds, fmt.Sprintf("%.1f less %.1f MB: an idle sandbox, less one of the last release; bound 3", ours, theirs))
}

// withBoth runs do on rigs of this build and of the release, in that order.
func withBoth(ctx context.Context, o options, warm bool, do func([2]*rig)) {
	var settings []string
	if warm {
		settings = []string{"PADDOCK_WARM_MAX_PER_TEMPLATE=1", "PADDOCK_WARM_TEMPLATES=" + template + "=1"}
	}
	withBothOf(ctx, o, settings, do)
}

func withBothOf(ctx context.Context, o options, settings []string, do func([2]*rig)) {
	env := func(subnet string) []string { return append([]string{"PADDOCK_SANDBOX_SUBNET=" + subnet}, settings...) }
	released := o
	released.bin = o.released
	withRig(ctx, o, []string{"up"}, env("10.236.0.0/22"), func(ours *rig) {
		withRig(ctx, released, []string{"up"}, env("10.236.4.0/22"), func(theirs *rig) { do([2]*rig{ours, theirs}) })
	})
}

// alternate returns the samples of this build and of the release, in that order.
func alternate(ctx context.Context, o options, warm bool) (builds [2]build) {
	withBoth(ctx, o, warm, func(rigs [2]*rig) {
		ours, theirs := rigs[0], rigs[1]
		builds[0].rig, builds[1].rig = ours, theirs
		standing := [2]string{ours.add(ctx, plain), theirs.add(ctx, plain)} // these stay, so that the template is mounted and cached
		for turn := range 2 * o.rounds {
			for _, b := range builds { // neither is timed while a pool is refilled
				b.rig.awaitPool(ctx, warm)
			}
			builds[whose(turn)].sample(ctx, warm)
		}
		for turn := 0; !warm && turn < 2*execsPerRound*o.rounds; turn++ {
			b, id := &builds[whose(turn)], standing[whose(turn)]
			b.exec.take(func() { bench.Check(b.rig.answers(ctx, id)) })
		}
	})
	return builds
}

func (b *build) sample(ctx context.Context, warm bool) {
	box := b.rig.create(ctx, plain, &b.start)
	checkStart(box, warm)
	if !warm {
		bench.Check(backoff.Sleep(ctx, idleTime))
		b.idle = append(b.idle, bench.Must(b.rig.memory(ctx, box.SandboxID)))
		b.firstExec.take(func() { bench.Check(b.rig.answers(ctx, box.SandboxID)) })
		b.pause.take(func() { bench.Must(b.rig.Master.PauseSandbox(ctx, client.PauseRequest{SandboxID: box.SandboxID})) })
	}
	bench.Check(b.rig.Master.DeleteSandbox(ctx, box.SandboxID))
}

func (b *build) idleMB() float64 { return float64(bench.Median(b.idle)) / mb }
