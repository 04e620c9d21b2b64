package main

import (
	"compress/gzip"
	"context"
	"fmt"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/bench/workload"
	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/ociimage"
)

// imageVsTemplate alternates creates from an image with creates from the template that was built for it.
func imageVsTemplate(ctx context.Context, o options) bench.Figure {
	tb, finish := cluster.NewTB(ctx)
	bench.Cleanup(finish)
	c := cluster.Start(tb, cluster.Options{Defaults: true})
	image := c.Registry + "/bench:1"
	bench.Check(ociimage.Push(ctx, image, workload.Busybox, gzip.NoCompression, v1.Config{Env: []string{"PATH=/bin"}, Cmd: []string{"sh"}}))
	create := func(r client.SandboxCreateRequest) (template string, took time.Duration) {
		start := time.Now()
		created := bench.Must(c.Master.CreateSandbox(ctx, r))
		took = time.Since(start)
		bench.Check(c.Master.DeleteSandbox(ctx, created.SandboxID))
		return created.Sandbox.TemplateID, took
	}
	template, _ := create(client.SandboxCreateRequest{Image: image})
	requests := [2]client.SandboxCreateRequest{{Image: image}, {TemplateID: template}}
	var times [2][]time.Duration
	const warmUp = 8
	for i := range warmUp + 40*o.n {
		kind := (i + i/2) % 2 // each goes first in every other pair
		if _, took := create(requests[kind]); i >= warmUp {
			times[kind] = append(times[kind], took)
		}
	}
	ours, base := bench.P50(times[0]), bench.P50(times[1])
	return bench.Figure{Name: "create.image_vs_template", Value: ours / base, Unit: "x", N: len(times[0]), Note: fmt.Sprintf("medians: %.1f ms from an image in a local registry, over %.1f ms from its template; bound: at most 1.2", ours, base)}
}
