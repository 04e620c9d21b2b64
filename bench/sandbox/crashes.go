package main

import (
	"context"
	"math"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/test/hostdisk"
)

var (
	commits = job{name: "sqlite", run: `python3 -c '
import sqlite3
db = sqlite3.connect("db")
db.execute("create table t (n)")
for n in range(1000):
    db.execute("insert into t values (?)", (n,))
    db.commit()'`}
	manyFiles = job{name: "files", run: `for d in {1..30}; do mkdir $d; for f in {1..1000}; do echo $f >$d/$f; done; done; sync`}
)

// measureCrashes times what it costs that files outlast a crash, and the recovery from one.
func measureCrashes(ctx context.Context, r *rig) {
	root, chosen := r.prepareProjects(ctx)
	lasting, throwaway := withTwoCPUs("projects"), withTwoCPUs("projects")
	throwaway.Throwaway = true
	var cold, coldThrowaway, recovery samples
	for range r.rounds {
		bench.Check(r.Master.DeleteSandbox(ctx, r.create(ctx, lasting, &cold).SandboxID))
		bench.Check(r.Master.DeleteSandbox(ctx, r.create(ctx, throwaway, &coldThrowaway).SandboxID))
	}
	r.ratio("sandbox.lasting_vs_throwaway.create", cold, coldThrowaway, "a cold create")

	id := r.add(ctx, lasting)
	ours, unprotected := r.inSandbox(id), r.inSandbox(r.add(ctx, throwaway))
	product := 1.0
	for _, p := range chosen {
		total := r.timeProject(ctx, p, []place{unprotected, ours}, func(step job, took []samples) {
			r.ratio("sandbox.lasting_vs_throwaway."+p.name+"."+step.name, took[1], took[0], "the same work in both")
		})
		product *= bench.P50(total[1]) / bench.P50(total[0])
	}
	r.report("sandbox.lasting_vs_throwaway", math.Pow(product, 1/float64(len(chosen))), "x", r.fewRounds(), "geometric mean of the projects' clone, install, type check and tests")
	bench.Check(bench.Try("compare", func() { // The container must end before the rig.
		runc := r.container(ctx, root, []string{"runc"}, nil, "/bin/sleep", "infinity").place()
		r.timeJobs(ctx, []job{commits}, []place{runc, ours, unprotected}, func(_ job, took []samples) {
			r.ratio("sandbox.fsync_vs_docker", took[1], took[0], "1,000 SQLite commits, over runc on the host's file system")
			r.ratio("sandbox.fsync_vs_docker.throwaway", took[2], took[0], "the same without any flush")
		})
	}))

	id = r.add(ctx, lasting) // without the projects' files
	ours = r.inSandbox(id)
	bench.Must(ours.time(ctx, manyFiles))
	for range r.fewRounds() {
		_, entry := hostdisk.Of(r.tb, r.Cluster).Sandbox(id)
		recovery.take(func() {
			bench.Check(entry.Kernel.Kill())
			bench.Check(entry.Kernel.Wait(ctx))
			bench.Must(r.Master.ResumeSandbox(ctx, client.ResumeRequest{SandboxID: id}))
		})
		bench.Check(r.exec(ctx, id, "/bin/cat", "/root/work/30/1000"))
	}
	r.ratio("sandbox.recover_vs_cold", recovery, cold, "from a kill with 30,000 files to the end of the resume, over a cold create")
}
