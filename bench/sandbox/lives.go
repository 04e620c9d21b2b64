package main

import (
	"context"
	"fmt"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/client"
)

// slowStart computes a table before it serves, as an interpreter that imports its libraries does. The table stays in memory.
var slowStart = &client.ContainerOverride{
	Command: []string{"/bin/busybox", "awk", `BEGIN { for (i = 0; i < 500000; i++) t[i % 50000] += i; system("/bin/busybox httpd -f -p 8000") }`},
	Probe:   &client.Probe{Handler: client.ProbeHandler{TCPSocket: &client.TCPSocketProbe{Port: 8000}}, PeriodMS: 50},
}

func measureRestore(ctx context.Context, r *rig) {
	r.makeTemplate(ctx, "slow", slowStart)
	restoreVsCold(ctx, r, "sandbox.restore_vs_cold", template, "no program", "/bin/true")
	restoreVsCold(ctx, r, "sandbox.restore_vs_cold_slow", "slow", "a program that computes before it serves",
		"/bin/busybox", "wget", "-qO-", "http://127.0.0.1:8000/etc/hostname")
	measureLives(ctx, r)
	measureCheckpointed(ctx, r)
}

// measureCheckpointed times plain creates of the slow program once the host has checkpointed its start by itself.
func measureCheckpointed(ctx context.Context, r *rig) {
	// On a fast processor, the program alone starts too quickly to get a checkpoint.
	delayed := append([]string{"/bin/busybox", "sh", "-c", `/bin/busybox sleep 1; exec "$@"`, "sh"}, slowStart.Command...)
	r.makeTemplate(ctx, "cached", &client.ContainerOverride{Command: delayed, Probe: slowStart.Probe})
	const learning = 10 // creates, at most
	var restored samples
	for try := 0; len(restored) < r.rounds; try++ {
		if try == r.rounds+learning {
			bench.Check(fmt.Errorf("only %d of %d creates were restored from a checkpoint", len(restored), try))
		}
		var took samples
		box := r.create(ctx, client.SandboxCreateRequest{TemplateID: "cached"}, &took)
		if _, started := box.ExtInfo["step-probe"]; !started {
			restored = append(restored, took...)
		}
		bench.Check(r.Master.DeleteSandbox(ctx, box.SandboxID))
	}
	r.median("sandbox.create_checkpointed_ms", restored, "a plain create of the slow program, listed in checkpoint_templates")
}

// restoreVsCold creates from a template and from a memory snapshot of it in turn. check must succeed in every sandbox.
func restoreVsCold(ctx context.Context, r *rig, name, alias, note string, check ...string) {
	model := r.add(ctx, client.SandboxCreateRequest{TemplateID: alias})
	kept := bench.Must(r.Master.CreateSnapshot(ctx, client.SnapshotRequest{SandboxID: model}))
	var took [2]samples
	for range r.rounds {
		for i, q := range []client.SandboxCreateRequest{{SnapshotID: kept.SnapshotID}, {TemplateID: alias}} {
			box := r.create(ctx, q, &took[i])
			bench.Check(r.exec(ctx, box.SandboxID, check...))
			bench.Check(r.Master.DeleteSandbox(ctx, box.SandboxID))
		}
	}
	r.ratio(name, took[0], took[1], "create from a memory snapshot over a cold create; "+note)
}

func measureLives(ctx context.Context, r *rig) {
	id := r.add(ctx, plain)
	var snapshot, pause, resume samples
	for range r.rounds {
		snapshot.take(func() { bench.Must(r.Master.CreateSnapshot(ctx, client.SnapshotRequest{SandboxID: id})) })
		pause.take(func() { bench.Must(r.Master.PauseSandbox(ctx, client.PauseRequest{SandboxID: id})) })
		resume.take(func() { bench.Must(r.Master.ResumeSandbox(ctx, client.ResumeRequest{SandboxID: id})) })
	}
	r.median("sandbox.snapshot_ms", snapshot, "with memory, of an idle sandbox that goes on")
	r.median("sandbox.pause_ms", pause, "with memory")
	r.median("sandbox.resume_ms", resume, "with memory, until it is usable")
}
