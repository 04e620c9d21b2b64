package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
)

// parallelJobs keep both CPUs busy.
var parallelJobs = []job{
	{"parallel_processes", false, "", `seq 600 | xargs -P 2 -n 1 /bin/true`},
	{"parallel_compile", false, "", `printf '%s\n' enough fitblk gun gzappend gzjoin gznorm minigzip zpipe | xargs -P 2 -I @ gcc -w -O2 -c /usr/share/doc/zlib1g-dev/examples/@.c`},
}

// measureTwoCPUs compares work in a sandbox with two CPUs with the same on the release.
func measureTwoCPUs(ctx context.Context, o options) {
	chosen := o.chosenJobs(slices.Concat(slices.DeleteFunc(slices.Clone(jobs), func(j job) bool { return !j.everyday }), parallelJobs))
	withBoth(ctx, o, false, func(rigs [2]*rig) {
		var places []place
		for _, r := range slices.Backward(rigs[:]) {
			r.makeWorkTemplate(ctx)
			places = append(places, r.inSandbox(r.add(ctx, withTwoCPUs("work"))))
		}
		means := rigs[0].timeJobs(ctx, chosen, places, func(j job, took []samples) {
			o.ratio("sandbox.work_two_cpus_vs_release."+j.name, took[1], took[0], "this build over the other")
		})
		if o.work == "" {
			o.report("sandbox.work_two_cpus_vs_release", means[1], "x", o.fewRounds(), "geometric mean of copy, grep, processes, git and python")
		}
	})
}

// withStarters is withBoth with the default warm pools, and the starter as the template "starter".
func withStarters(ctx context.Context, o options, disk string, do func([2]*rig)) {
	withBothOf(ctx, o, []string{"PADDOCK_WARM_MAX_PER_TEMPLATE=4"}, func(rigs [2]*rig) {
		files := rigs[0].starterFiles(ctx)
		for _, r := range rigs {
			r.makeTemplateWithDisk(ctx, "starter", files, disk)
		}
		do(rigs)
	})
}

func measureWakeVsRelease(ctx context.Context, o options) {
	withStarters(ctx, o, "1Gi", func(rigs [2]*rig) {
		took := pairedWakes(ctx, rigs, withTwoCPUs("starter"))
		o.ratio("sandbox.wake_vs_release", took[0], took[1], "a wake-up and a command in the starter, with two CPUs")
	})
}

// measureBurstCPU compares the CPU time of the whole machine, which must be otherwise idle. The sandboxes are small, so
// that all fit a host with two cores.
func measureBurstCPU(ctx context.Context, o options) {
	q := sized("300m", "256Mi")
	q.TemplateID = "starter"
	withStarters(ctx, o, "64Mi", func(rigs [2]*rig) {
		var wall [2]samples
		cpu := inTurns(min(o.rounds, 3), func(i int, into *samples) {
			before := settledCPU(ctx, o.idleCores)
			wall[i].take(func() {
				var all errgroup.Group
				for range o.burstCPU {
					all.Go(func() error {
						box, err := rigs[i].Master.CreateSandbox(ctx, q)
						if err != nil {
							return err
						}
						return errors.Join(rigs[i].answers(ctx, box.SandboxID), rigs[i].Master.DeleteSandbox(ctx, box.SandboxID))
					})
				}
				bench.Check(all.Wait())
			})
			*into = append(*into, settledCPU(ctx, o.idleCores)-before)
		})
		note := fmt.Sprintf("%d creates of the starter at once, each with a command and a delete", o.burstCPU)
		o.ratio("sandbox.burst_cpu_vs_release", cpu[0], cpu[1], "the CPU time of "+note+", and of the refills")
		o.ratio("sandbox.burst_time_vs_release", wall[0][1:], wall[1][1:], note)
	})
}

// settledCPU waits until the machine has used at most idleCores for a second, and returns its total CPU time.
func settledCPU(ctx context.Context, idleCores float64) time.Duration {
	ctx, cancel := context.WithTimeout(ctx, waitTime)
	defer cancel()
	for before := machineCPU(); ; {
		if err := backoff.Sleep(ctx, time.Second); err != nil {
			bench.Check(fmt.Errorf("waiting for an idle machine: %w", err))
		}
		now := machineCPU()
		if (now - before).Seconds() <= idleCores {
			return now
		}
		before = now
	}
}

func machineCPU() time.Duration {
	const tick = 10 * time.Millisecond
	var user, nice, system, idle, iowait, irq, softirq int64
	bench.Must(fmt.Sscanf(string(bench.Must(os.ReadFile("/proc/stat"))), "cpu %d %d %d %d %d %d %d", &user, &nice, &system, &idle, &iowait, &irq, &softirq))
	return time.Duration(user+nice+system+irq+softirq) * tick
}
