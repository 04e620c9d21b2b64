package main

import (
	"context"
	"fmt"
	"time"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/client"
)

const (
	sharedBytes  = 256 << 20
	sharedClones = 10
	// holdString leaves a process with a string of sharedBytes. Once /go exists, it scans all of it.
	holdString = `awk 'BEGIN {
	s = "0123456789abcdef"; for (i = 0; i < 24; i++) s = s s
	system("touch /full; until [ -e /go ]; do sleep 1; done")
	system("echo " length(s) " >/length; sleep 100000")
}' </dev/null >/dev/null 2>&1 &
until [ -e /full ]; do kill -0 $! || exit; sleep 0.1; done`
	readString = `touch /go; until [ -s /length ]; do pidof awk || exit; sleep 0.2; done; [ "$(cat /length)" = "$0" ]`
)

func measureShare(ctx context.Context, r *rig) {
	model := r.marked(ctx, sized("1", "1Gi"))
	bench.Check(r.exec(ctx, model, "/bin/sh", "-c", holdString))
	clones := r.fork(ctx, model, sharedClones, new(samples))
	idle := bench.ProportionalBytes(clones)
	each(ctx, clones, func(ctx context.Context, id string) error {
		return r.exec(ctx, id, "/bin/sh", "-c", readString, fmt.Sprint(sharedBytes))
	})
	read := bench.ProportionalBytes(clones)
	if read < sharedBytes {
		bench.Check(fmt.Errorf("the clones map only %d MiB, less than one copy of what they have read", read>>20))
	}
	r.report("sandbox.clone_memory_share", float64(read)/(sharedClones*sharedBytes), "x", sharedClones, fmt.Sprintf(
		"PSS of ten clones that have read 256 MiB, over ten copies: %d MiB, %d before reading; their statistics report %d; bound %g",
		read>>20, idle>>20, bench.Must(r.memory(ctx, clones...))>>20, r.bound(0.25, 0.35)))
}

// writeFiles writes $0 files of 1 MiB.
const writeFiles = `set -e; mkdir /files; cd /files; head -c 1048576 /dev/urandom >1; for i in $(seq 2 "$0"); do cp 1 $i; done`

// writeSmallFiles writes $0 files of one line, without a process for each.
const writeSmallFiles = `set -e; mkdir /files; cd /files; for i in $(seq "$0"); do echo small >$i; done`

func measureRestoreFiles(ctx context.Context, r *rig) {
	q, count, write, kind, mib := plain, fmt.Sprint(r.filesMiB), writeFiles, "files of 1 MiB", r.filesMiB
	if r.driver == microVM {
		count, write, kind, mib = fmt.Sprint(r.smallFiles), writeSmallFiles, "small files", r.smallFiles/50 // room for their inodes
	}
	q.WritableLayerSize = fmt.Sprintf("%dMi", mib+64)
	parents := [2]string{r.add(ctx, q), r.add(ctx, q)} // with files, and empty
	bench.Check(r.exec(ctx, parents[0], "/bin/sh", "-c", write, count))
	var from [2]client.SandboxCreateRequest
	var save [2]samples
	for i, id := range parents {
		save[i].take(func() {
			from[i].SnapshotID = bench.Must(r.Master.CreateSnapshot(ctx, client.SnapshotRequest{SandboxID: id})).SnapshotID
		})
		bench.Check(r.Master.DeleteSandbox(ctx, id))
	}
	var cpu [2]samples
	for range r.fewRounds() {
		for i := range from {
			before := r.serverCPU()
			id := r.add(ctx, from[i])
			server := r.serverCPU() - before
			bench.Check(r.answers(ctx, id))
			cpu[i] = append(cpu[i], server+r.settledCPU(ctx, id))
			if i == 0 {
				bench.Check(r.exec(ctx, id, "/bin/busybox", "cmp", "/files/1", "/files/"+count))
			}
			bench.Check(r.Master.DeleteSandbox(ctx, id))
		}
	}
	r.ratio("sandbox.restore_files_vs_empty", cpu[0], cpu[1], fmt.Sprintf(
		"CPU time of server and sandbox for a create from a snapshot, until it is idle, with %s %s (%s) over none; bound %g", count, kind, bench.Range(cpu[0]), r.bound(2, 1.3)))
	r.median("sandbox.snapshot_files_ms", save[0], fmt.Sprintf("the snapshot with %s %s; %.0f ms with none", count, kind, bench.P50(save[1])))
}

// serverCPU returns the CPU time that `paddock up` has used, without that of its children.
func (r *rig) serverCPU() time.Duration {
	var used unix.Timespec
	clock := ^r.Process("up").PID<<3 | 2 // as from clock_getcpuclockid(3)
	bench.Check(unix.ClockGettime(int32(clock), &used))
	return time.Duration(used.Nano())
}

// settledCPU returns the CPU time that a sandbox had used when it fell idle, and so includes any loading in the background.
func (r *rig) settledCPU(ctx context.Context, id string) (used time.Duration) {
	idle := 10 * time.Millisecond
	if r.driver == microVM && r.accel == "tcg" {
		idle *= 10 // an idle emulated machine takes about 30 ms for each poll
	}
	bench.Check(poll(ctx, time.Second, func() bool {
		now := time.Duration(bench.Must(r.Master.GetSandboxUsage(ctx, id))[0].CPUMicros) * time.Microsecond
		if used > 0 && now-used < idle {
			return true
		}
		used = now
		return false
	}))
	return used
}
