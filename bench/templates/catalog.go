package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/test/cluster"
)

const (
	catalogCacheMiB = 100 // holds about six of the templates
	catalogPage     = 50
)

// catalog compares two installations, one with ten times the other's on-demand templates. It measures
// them in turns, so that changes in the machine's speed affect both.
func catalog(ctx context.Context, o options) (figures []bench.Figure) {
	bench.Check(bench.Try("catalog", func() {
		if o.perImage < 1 || o.catalog < 100*o.perImage {
			bench.Check(fmt.Errorf("-catalog %d: must be at least 100 times a positive -per-image, so that a tenth exceeds the cache", o.catalog))
		}
		images := pushTasks(ctx, o.catalog/o.perImage)
		small, large := newInstallation(ctx, o), newInstallation(ctx, o)
		small.build(ctx, images[:len(images)/10], o.perImage)
		large.build(ctx, images, o.perImage)
		figures = append(large.growthOver(ctx, small, 10*o.rounds), large.footprint()...)
	}))
	return figures
}

func (in *installation) growthOver(ctx context.Context, small *installation, rounds int) []bench.Figure {
	page := min(catalogPage, small.templates/2) // never the last page, which also reads the unfinished builds
	kinds := []string{"create with a fetch", "create from the cache", fmt.Sprintf("list of %d", page)}
	var times [2][3][]time.Duration
	for round := range rounds {
		for turn := range 2 {
			which := (round + turn) % 2
			one, took := []*installation{small, in}[which], &times[which]
			task := round % one.images // the least recently used, so it was evicted
			took[0] = append(took[0], one.create(ctx, task))
			took[1] = append(took[1], one.create(ctx, task))
			for range 10 {
				start := time.Now()
				_, _, err := one.Master.ListTemplatesPage(ctx, client.TemplateQuery{Limit: page})
				bench.Check(err)
				took[2] = append(took[2], time.Since(start))
			}
		}
	}
	var ratios []float64
	for k, kind := range kinds {
		few, many := bench.P50(times[0][k]), bench.P50(times[1][k])
		ratios, kinds[k] = append(ratios, many/few), fmt.Sprintf("%s %.1f over %.1f ms", kind, many, few)
	}
	return []bench.Figure{{
		Name: "templates.catalog_growth", Value: slices.Max(ratios), Unit: "x", N: rounds,
		Note: fmt.Sprintf("the largest ratio of p50 with %d templates of %d BusyBox images over p50 with %d of %d: %s; bound 1.2", in.templates, in.images, small.templates, small.images, strings.Join(kinds, ", ")),
	}}
}

// create times the create of a task's sandbox, checks that it has the task's file, and deletes it.
func (in *installation) create(ctx context.Context, task int) time.Duration {
	start := time.Now()
	id := bench.Must(in.Master.CreateSandbox(ctx, client.SandboxCreateRequest{TemplateID: taskName(task)})).SandboxID
	took := time.Since(start)
	var out strings.Builder
	bench.Must(in.Master.Exec(ctx, client.ExecRequest{SandboxID: id, Command: []string{"/busybox", "cat", "/task"}}, &out, io.Discard))
	if out.String() != taskName(task) {
		bench.Check(fmt.Errorf("the sandbox of %s has the file of %q", taskName(task), out.String()))
	}
	bench.Check(in.Master.DeleteSandbox(ctx, id))
	in.sampleCache()
	return took
}

func (in *installation) footprint() []bench.Figure {
	var largest float64
	var each []string
	for _, role := range cluster.SandboxRoles {
		mb := float64(bench.Must(bench.PeakKiB(in.Process(role).PID))) * 1024 / 1e6
		largest, each = max(largest, mb), append(each, fmt.Sprintf("%s %.0f", role, mb))
	}
	return []bench.Figure{
		{
			Name: "templates.catalog_cache_share", Value: float64(in.peakCache) / (catalogCacheMiB * mib), Unit: "x", N: in.templates,
			Note: fmt.Sprintf("the most disk space of the host's images after any build or create, over its cache of %d MiB; bound 1", catalogCacheMiB),
		},
		{Name: "templates.catalog_role_memory", Value: largest, Unit: "MB", N: 1, Note: "peak resident memory of the largest role: " + strings.Join(each, ", ") + "; bound 200"},
	}
}
