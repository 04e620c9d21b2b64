package main

import (
	"context"
	"fmt"
	"math"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/client"
)

// editJob reads and changes files that a clone has inherited.
var editJob = job{"edit", true, "", `grep -r -c deprecated /root/own >counts; for f in /root/own/*.h /root/own/linux/*.h; do echo >>"$f"; done`}

// measureCloneWork runs each job once in a new clone and in a new cold sandbox with the same files, so
// that every sample includes the first use of inherited pages.
func measureCloneWork(ctx context.Context, r *rig) {
	chosen := r.chosenJobs(append([]job{editJob}, jobs...))
	r.makeWorkTemplate(ctx)
	prepared := func() string {
		id := r.marked(ctx, client.SandboxCreateRequest{TemplateID: "work"})
		bench.Check(r.exec(ctx, id, "/bin/cp", "-a", "/usr/include", "/root/own"))
		return id
	}
	parent, took := prepared(), make([][2]samples, len(chosen))
	for round := range r.fewRounds() {
		ids := append(r.fork(ctx, parent, 1, new(samples)), prepared())
		for k, j := range chosen {
			for turn := range 2 {
				i := (round + turn) % 2
				took[k][i] = append(took[k][i], bench.Must(r.inSandbox(ids[i]).time(ctx, j)))
			}
		}
		each(ctx, ids, r.Master.DeleteSandbox)
	}
	var logSum float64
	for k, j := range chosen {
		logSum += math.Log(bench.P50(took[k][0]) / bench.P50(took[k][1]))
		r.ratio("sandbox.clone_work_vs_cold."+j.name, took[k][0], took[k][1], "in a new clone, over a cold sandbox")
	}
	r.report("sandbox.clone_work_vs_cold", math.Exp(logSum/float64(len(chosen))), "x", r.fewRounds(), fmt.Sprintf("geometric mean of %d kinds of work; bound 1.1", len(chosen)))
}
