package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/client"
)

const (
	pairedIdleMS   = 100
	pairedFilesMiB = 48
)

// measurePaired compares the steps of an agent with those on a release from 0.4.0 on. Both builds run at once and take turns.
func measurePaired(ctx context.Context, o options) {
	const bound = "this build over the other; bound 1.05"
	withBoth(ctx, o, true, func(rigs [2]*rig) {
		took := inTurns(o.rounds, func(i int, s *samples) { pairedCreate(ctx, rigs, i, true, s) })
		o.ratio("sandbox.paired.create_warm", took[0], took[1], bound)
	})
	withBoth(ctx, o, false, func(rigs [2]*rig) {
		ids := [2]string{rigs[0].add(ctx, plain), rigs[1].add(ctx, plain)}
		took := inTurns(o.rounds, func(i int, s *samples) { pairedCreate(ctx, rigs, i, false, s) })
		o.ratio("sandbox.paired.create_cold", took[0], took[1], bound)
		took = inTurns(execsPerRound*o.rounds, func(i int, s *samples) { s.take(func() { bench.Check(rigs[i].answers(ctx, ids[i])) }) })
		o.ratio("sandbox.paired.exec", took[0], took[1], bound)
		took = pairedWakes(ctx, rigs, plain)
		o.ratio("sandbox.paired.wake", took[0], took[1], "a wake-up and a command; "+bound)
		pairedRollbacks(ctx, rigs, ids, "sandbox.paired.rollback", 0)
		pairedRollbacks(ctx, rigs, ids, "sandbox.paired.rollback_files", pairedFilesMiB)
	})
}

// inTurns returns the samples of both builds, after one of each that does not count.
func inTurns(rounds int, sample func(build int, into *samples)) (took [2]samples) {
	for turn := range 2 * (rounds + 1) {
		sample(whose(turn), &took[whose(turn)])
	}
	return [2]samples{took[0][1:], took[1][1:]}
}

func pairedCreate(ctx context.Context, rigs [2]*rig, i int, warm bool, into *samples) {
	for _, r := range rigs {
		r.awaitPool(ctx, warm)
	}
	box := rigs[i].create(ctx, plain, into)
	checkStart(box, warm)
	bench.Check(rigs[i].Master.DeleteSandbox(ctx, box.SandboxID))
}

func pairedWakes(ctx context.Context, rigs [2]*rig, q client.SandboxCreateRequest) [2]samples {
	q.IdlePauseMS = pairedIdleMS
	ids := [2]string{rigs[0].add(ctx, q), rigs[1].add(ctx, q)}
	bench.Check(errors.Join(rigs[0].awaitAsleep(ctx, ids[0]), rigs[1].awaitAsleep(ctx, ids[1])))
	return inTurns(rigs[0].rounds, func(i int, s *samples) {
		s.take(func() { bench.Check(rigs[i].answers(ctx, ids[i])) })
		bench.Check(rigs[i].awaitAsleep(ctx, ids[i]))
	})
}

func pairedRollbacks(ctx context.Context, rigs [2]*rig, ids [2]string, name string, filesMiB int) {
	var snapshots [2]*client.Snapshot
	for i, r := range rigs {
		bench.Check(r.exec(ctx, ids[i], "/bin/sh", "-c", fmt.Sprintf("busybox head -c %d /dev/urandom >/file", filesMiB<<20)))
		snapshots[i] = bench.Must(r.Master.CreateSnapshot(ctx, client.SnapshotRequest{SandboxID: ids[i]}))
	}
	o := rigs[0].options
	took := inTurns(o.rounds, func(i int, s *samples) {
		q := client.RollbackRequest{SandboxID: ids[i], SnapshotID: snapshots[i].SnapshotID}
		s.take(func() { bench.Must(rigs[i].Master.RollbackSandbox(ctx, q)) })
	})
	note := fmt.Sprintf("a snapshot with memory and %d MiB of files, in the page cache", filesMiB)
	o.ratio(name, took[0], took[1], note)
	o.report(name+"_added_ms", bench.P50(took[0])-bench.P50(took[1]), "ms", o.rounds, note)
}
