package main

import (
	"fmt"
	"time"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/test/gpurig"
)

// timings are the results of timings.py in each round.
type timings struct{ products, launches []float64 }

func (t *timings) add(r gpurig.Rig, output string) {
	var product, launches float64
	_, err := fmt.Sscan(output, &product, &launches)
	r.Check(err)
	t.products = append(t.products, product)
	t.launches = append(t.launches, launches)
}

// compareTimings alternates between the host and a sandbox, so that both meet a card of the same temperature.
func compareTimings(r gpurig.Rig, driver string, rounds int) []bench.Figure {
	script, id := gpurig.With("timings.py", "python3 timings.py"), r.Create("--gpu=1", "--driver", driver)
	var native, ours timings
	for range rounds {
		native.add(r, r.Native(script))
		ours.add(r, r.Run(id, script))
	}
	r.Delete(id)
	return []bench.Figure{
		ratio("matmul_vs_native", ours.products, native.products, "for a product of 8192 by 8192 in bfloat16"),
		ratio("launches_vs_native", ours.launches, native.launches, "for a thousand launches"),
	}
}

func compareFirstTensor(r gpurig.Rig, driver string, rounds int) bench.Figure {
	const script = `python3 -c 'import torch; assert torch.ones(8, device="cuda").sum().item() == 8'`
	var native, ours []float64
	for range rounds {
		began := time.Now()
		r.Native(script)
		native = append(native, millisecondsSince(began))

		began = time.Now()
		id := r.Create("--gpu=1", "--driver", driver)
		r.Run(id, script)
		ours = append(ours, millisecondsSince(began))
		r.Delete(id)
	}
	return ratio("first_tensor_vs_native", ours, native, "until the program has exited, including the create")
}

func millisecondsSince(t time.Time) float64 { return time.Since(t).Seconds() * 1000 }
