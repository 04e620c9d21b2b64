package main

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/client"
)

// steps are the durations that the cubelet reports for the steps of creates.
type steps map[string]samples

// add takes the steps of one create, and returns them.
func (s steps) add(box client.SandboxResponse) map[string]time.Duration {
	one := map[string]time.Duration{}
	for key, ms := range box.ExtInfo {
		name, ok := strings.CutPrefix(key, "step-")
		if d, err := time.ParseDuration(ms + "ms"); ok && err == nil {
			s[name], one[name] = append(s[name], d), d
		}
	}
	return one
}

func (s steps) String() string {
	var words []string
	for _, name := range slices.Sorted(maps.Keys(s)) {
		words = append(words, fmt.Sprintf("%s %.1f", name, bench.P50(s[name])))
	}
	return "steps: " + strings.Join(words, ", ")
}

// create makes a sandbox and adds the time from the call until it is usable to into.
func (r *rig) create(ctx context.Context, q client.SandboxCreateRequest, into *samples) (box client.SandboxResponse) {
	into.take(func() { box = bench.Must(r.Master.CreateSandbox(ctx, q)) })
	return box
}

// side is the samples of either Paddock or the peer.
type side struct{ start, firstExec, exec samples }

// execs times the first exec of a sandbox apart from the later ones.
func (s *side) execs(exec func()) {
	s.firstExec.take(exec)
	s.exec.take(exec)
	s.exec.take(exec)
}

func measureCold(ctx context.Context, r *rig) {
	var ours, theirs side
	var first, listens, overhead, remove samples
	parts := steps{}
	// This one stays: both sides then find the template mounted and cached.
	model := r.create(ctx, plain, &first)
	for i := range r.rounds {
		box := r.create(ctx, plain, &ours.start)
		took := parts.add(box)
		overhead = append(overhead, took["total"]-took["runtime"]-took["guest"])
		ours.execs(func() { bench.Check(r.answers(ctx, box.SandboxID)) })
		remove.take(func() { bench.Check(r.Master.DeleteSandbox(ctx, box.SandboxID)) })
		r.withPeer(ctx, model.SandboxID, nil, func(p *peer) {
			theirs.start.take(func() { p.start(ctx) })
			began := time.Now()
			p.awaitGuest(ctx)
			listens = append(listens, theirs.start[i]+time.Since(began))
			theirs.execs(func() { p.exec(ctx) })
		})
	}
	r.ratio("sandbox.create_cold_vs_runtime", ours.start, theirs.start, "API call to usable, over `runsc run -detach` of the same bundle; bound 1.3")
	r.ratio("sandbox.create_cold_vs_runtime_ready", ours.start, listens, "the same, with the peer timed until its guest listens")
	r.median("sandbox.create_cold_ms", ours.start, parts.String())
	r.median("sandbox.create_first_ms", first, "the host's first create, which mounts the template")
	r.median("sandbox.cubelet_overhead_ms", overhead, "a cold create in the cubelet, less the starts of runtime and guest")
	r.ratio("sandbox.exec_vs_runtime", ours.exec, theirs.exec, "/bin/true through master, cubelet and guest, over `runsc exec`; bound 1.0")
	r.ratio("sandbox.exec_first_vs_runtime", ours.firstExec, theirs.firstExec, "the same for the first exec of a sandbox")
	r.median("sandbox.delete_p50_ms", remove, "API call until nothing of it is left")
}

// pool returns the settings that keep size warm sandboxes of the template.
func pool(size int) []string {
	return []string{
		"PADDOCK_WARM_MAX_PER_TEMPLATE=1", "PADDOCK_WARM_MEMORY_MIB=1000000",
		fmt.Sprintf("PADDOCK_WARM_TEMPLATES=%s=%d", template, size), fmt.Sprintf("PADDOCK_WARM_MAX_TOTAL=%d", size),
	}
}

func measureWarm(ctx context.Context, o options) {
	for _, level := range o.levels {
		withRig(ctx, o, []string{"up"}, pool(level), func(r *rig) { warmBursts(ctx, r, level) })
	}
}

// burst sends count creates at once to a full pool of the given size. Every create counts, and must be a warm one.
func (r *rig) burst(ctx context.Context, size, count int, all *samples, parts steps) {
	q := sized("500m", "256Mi")
	if r.egress {
		q.Network = ruled().Network
	}
	r.awaitWarm(ctx, size)
	boxes, took := make([]client.SandboxResponse, count), make([]samples, count)
	var burst errgroup.Group
	for i := range count {
		burst.Go(func() (err error) {
			took[i].take(func() { boxes[i], err = r.Master.CreateSandbox(ctx, q) })
			return err
		})
	}
	bench.Check(burst.Wait())
	var ids []string
	for i, box := range boxes {
		parts.add(box)
		checkStart(box, true)
		ids, *all = append(ids, box.SandboxID), append(*all, took[i]...)
	}
	each(ctx, ids, r.answers)
	each(ctx, ids, r.Master.DeleteSandbox)
}

// checkStart fails unless box came from the pool exactly if that is on.
func checkStart(box client.SandboxResponse, warm bool) {
	if _, cold := box.ExtInfo["step-runtime"]; cold == warm {
		bench.Check(fmt.Errorf("sandbox %s: started cold: %t, but the pool is on: %t", box.SandboxID, cold, warm))
	}
}

func warmBursts(ctx context.Context, r *rig, level int) {
	var all samples
	parts := steps{}
	for len(all) < r.warmCreates {
		r.burst(ctx, level, level, &all, parts)
	}
	suffix, note := "", fmt.Sprintf("API call to usable, %d at once", level)
	if r.egress {
		note += ", with an egress policy"
	}
	if level > 1 {
		suffix = fmt.Sprintf(".c%d", level)
	}
	r.median("sandbox.create_warm_p50_ms"+suffix, all, note+"; "+parts.String())
	r.report("sandbox.create_warm_p99_ms"+suffix, bench.P99(all), "ms", len(all), note)
}

// ruled asks for a sandbox with firewall rules of its own. It sends nothing.
func ruled() client.SandboxCreateRequest {
	q := sized("250m", "128Mi")
	q.Network = &client.NetworkConfig{AllowOut: []string{"198.51.100.0/24"}}
	return q
}
