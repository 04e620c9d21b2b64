package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/test/cluster"
)

const baseline = cluster.NewestRelease

// cachedCPU compares the CPU time of cached builds of the apt Dockerfile, each until the host has the template.
// This build and the baseline take turns. Both have the default intervals, because the roles' loops count too.
func (b builds) cachedCPU(rounds int) bench.Figure {
	dir := b.Context("apt")
	dockerfile, data := filepath.Join(dir, "Dockerfile"), filepath.Join(dir, "data")
	steps, err := os.ReadFile(dockerfile)
	b.Check(err)
	b.Check(os.WriteFile(dockerfile, append(steps, "COPY data /data\n"...), 0o600))
	b.fill(data, 1<<20)
	start := func(release string) builds {
		other := *b.Rig
		other.Cluster = cluster.Start(b.tb, cluster.Options{Roles: cluster.SandboxRoles, Release: release, Defaults: true})
		other.PushBase("debian")
		other.Build("own", dir)
		return builds{&other, b.tb}
	}
	current, released := start(""), start(baseline)
	now, then := cpuTimes{}, cpuTimes{}
	for range rounds {
		b.fill(data, 1<<20)
		current.measureCPU(dir, now)
		released.measureCPU(dir, then)
	}
	return bench.Figure{
		Name: "build.cached_cpu_vs_release", Value: bench.P50(now["total"]) / bench.P50(then["total"]), Unit: "x", N: rounds,
		Note: fmt.Sprintf("CPU time of the CLI and the roles, with 1 MiB changed in the last COPY: %s; %s %s", now, baseline, then),
	}
}

// cpuTimes has the samples of each role, and their "total" with the CLI.
type cpuTimes map[string][]time.Duration

func (t cpuTimes) String() string {
	return fmt.Sprintf("%s (template center %.0f, host %.0f)", bench.Range(t["total"]), bench.P50(t["templatecenter"]), bench.P50(t["cubelet"]))
}

func (b builds) measureCPU(dir string, times cpuTimes) {
	before, cmd := b.roleCPU(), b.BuildCommand("own", dir)
	if result := b.Exec(cmd); result.Code != 0 {
		b.tb.Fatalf("%+v", result)
	}
	total := cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
	for role, after := range b.roleCPU() {
		used := after - before[role]
		total, times[role] = total+used, append(times[role], used)
	}
	times["total"] = append(times["total"], total)
}

// roleCPU returns the CPU time of each role so far, with that of its finished children.
func (b builds) roleCPU() map[string]time.Duration {
	used := map[string]time.Duration{}
	for _, role := range cluster.SandboxRoles {
		stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", b.Process(role).PID))
		b.Check(err)
		_, rest, _ := strings.Cut(string(stat), ") ")
		for _, field := range strings.Fields(rest)[11:15] { // utime, stime, cutime and cstime
			ticks, err := strconv.Atoi(field)
			b.Check(err)
			used[role] += time.Duration(ticks) * 10 * time.Millisecond
		}
	}
	return used
}
