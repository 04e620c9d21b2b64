package main

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/test/gpurig"
)

// An agent uses the card, and then waits for its model for the rest of a cycle.
const (
	agents    = 8
	useTime   = 5 * time.Second
	thinkTime = 45 * time.Second
	idlePause = "500ms"
)

func compareAgents(r gpurig.Rig, cycles int) []bench.Figure {
	hosts, err := r.Master.ListHosts(r.TB.Context())
	r.Check(err)
	all := fmt.Sprint("--gpu=", max(1, hosts[0].Allocatable.GPUs)) // The agents must take turns also if the host has more cards.

	alone := r.Create(all) // It keeps its card, as it would without this feature.
	program := r.Run(alone, gpurig.CompileKernel()+"cat kernel")
	aloneTook, aloneKernels := runAgents(r, cycles, alone)
	r.Delete(alone)

	var ids []string
	for range agents {
		id := r.Create(all, "--idle-pause", idlePause, "--wait=1m")
		_, err := r.Script(id, "cat >kernel; chmod +x kernel", []byte(program))
		r.Check(err)
		r.AwaitIdle(id)
		ids = append(ids, id)
	}
	took, kernels := runAgents(r, cycles, ids...)
	return []bench.Figure{
		ratio("eight_agents_vs_one", []float64{took}, []float64{aloneTook}, fmt.Sprintf("for %d cycles, with an idle pause of %s", cycles, idlePause)),
		ratio("shared_kernel_vs_alone", kernels, aloneKernels, fmt.Sprintf("for one kernel; the slowest turn had %.5g ms", slices.Max(kernels))),
	}
}

// runAgents starts an agent in each sandbox at the same moment. It returns the milliseconds until the last has finished,
// and the kernel's time in each turn.
func runAgents(r gpurig.Rig, cycles int, ids ...string) (took float64, kernels []float64) {
	kernels = make([]float64, len(ids)*cycles)
	began := time.Now()
	group, ctx := errgroup.WithContext(r.TB.Context())
	for n, id := range ids {
		group.Go(func() error {
			for cycle := range cycles {
				out, err := r.Script(id, fmt.Sprint("./kernel ", useTime.Seconds()), nil)
				if err == nil {
					kernels[n*cycles+cycle], err = strconv.ParseFloat(strings.TrimSpace(out), 64)
				}
				if err == nil {
					err = backoff.Sleep(ctx, thinkTime)
				}
				if err != nil {
					return err
				}
			}
			return nil
		})
	}
	r.Check(group.Wait())
	return millisecondsSince(began), kernels
}
