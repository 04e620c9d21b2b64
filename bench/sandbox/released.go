package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/paddock-dev/paddock/bench"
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
	rig  *rig
	idle []int64 // bytes
}

// measureReleased compares this build with the last release, each with its own defaults,
// guest and runtime. Both run at once and take turns, so they see the same machine.
func measureReleased(ctx context.Context, o options) error {
	cold, err := alternate(ctx, o, false)
	if err != nil {
		return err
	}
	warm, err := alternate(ctx, o, true)
	if err != nil {
		return err
	}
	const note = "this build over the last release; bound 1.1"
	o.ratio("sandbox.create_cold_vs_released", cold[0].start, cold[1].start, note)
	o.ratio("sandbox.create_warm_vs_released", warm[0].start, warm[1].start, note)
	o.ratio("sandbox.exec_vs_released", cold[0].exec, cold[1].exec, note)
	o.ratio("sandbox.exec_first_vs_released", cold[0].firstExec, cold[1].firstExec, note)
	ours, theirs := cold[0].idleMB(), cold[1].idleMB()
	o.report("sandbox.idle_growth_mb", ours-theirs, "MB", o.rounds, fmt.Sprintf("%.1f less %.1f MB: an idle sandbox, less one of the last release; bound 3", ours, theirs))
	return nil
}

// alternate returns the samples of this build and of the release, in that order.
func alternate(ctx context.Context, o options, warm bool) (builds [2]build, err error) {
	env := func(subnet string) []string {
		list := []string{"PADDOCK_SANDBOX_SUBNET=" + subnet}
		if warm {
			list = append(list, "PADDOCK_WARM_MAX_PER_TEMPLATE=1", "PADDOCK_WARM_TEMPLATES="+template+"=1")
		}
		return list
	}
	released := o
	released.bin = o.released
	err = withRig(ctx, o, []string{"up"}, env("10.236.0.0/22"), func(ctx context.Context, ours *rig) error {
		return withRig(ctx, released, []string{"up"}, env("10.236.4.0/22"), func(ctx context.Context, theirs *rig) error {
			builds[0].rig, builds[1].rig = ours, theirs
			var standing [2]string // these stay, so that the template is mounted and cached
			for i, b := range builds {
				box, err := b.rig.api.CreateSandbox(ctx, plain)
				if err != nil {
					return err
				}
				standing[i] = box.SandboxID
			}
			for turn := range 2 * o.rounds {
				for _, b := range builds { // neither is timed while a pool is refilled
					if err := b.rig.awaitPool(ctx, warm); err != nil {
						return err
					}
				}
				if err := builds[whose(turn)].sample(ctx, warm); err != nil {
					return err
				}
			}
			for turn := 0; !warm && turn < 2*execsPerRound*o.rounds; turn++ {
				b, id := &builds[whose(turn)], standing[whose(turn)]
				if err := b.exec.take(func() error { return b.rig.answers(ctx, id) }); err != nil {
					return err
				}
			}
			return nil
		})
	})
	return builds, err
}

func (b *build) sample(ctx context.Context, warm bool) error {
	box, err := b.rig.create(ctx, plain, &b.start)
	if err != nil {
		return err
	}
	if _, cold := box.ExtInfo["step-runtime"]; cold == warm {
		return fmt.Errorf("sandbox %s: started cold: %t, but the pool is on: %t", box.SandboxID, cold, warm)
	}
	if !warm {
		if err := backoff.Sleep(ctx, idleTime); err != nil {
			return err
		}
		used, err := b.rig.memory(ctx, box.SandboxID)
		b.idle = append(b.idle, used)
		if err := errors.Join(err, b.firstExec.take(func() error { return b.rig.answers(ctx, box.SandboxID) })); err != nil {
			return err
		}
	}
	return b.rig.api.DeleteSandbox(ctx, box.SandboxID)
}

func (b *build) idleMB() float64 { return float64(bench.Median(b.idle)) / mb }
