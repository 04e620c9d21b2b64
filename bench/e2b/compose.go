package main

import (
	"context"
	_ "embed" // for the script
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"time"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/harnesses/rig"
	"github.com/paddock-dev/paddock/test/service"
)

//go:embed compose.py
var composeScript string

// The figures of Compose tasks are compared with the server and the Python SDK of this release.
const composeRelease, composeCommit = "0.5.0", "a419365f6ee6df9718dcc946e76f41f402dd60bd"

// composeRun has the times of each task's first and second start, and the size of one task's template.
type composeRun struct {
	Cold, Warm    []time.Duration
	templateBytes int64
}

func measureCompose(ctx context.Context, tasks int) ([]bench.Figure, error) {
	var now, released composeRun
	if err := cluster.Standalone(ctx, func(tb cluster.TB) { now = runCompose(tb, "", tasks) }); err != nil {
		return nil, err
	}
	if err := cluster.Standalone(ctx, func(tb cluster.TB) { released = runCompose(tb, composeRelease, tasks) }); err != nil {
		return nil, err
	}
	ratio := func(name, note string, over, under []time.Duration) bench.Figure {
		a, b := bench.P50(over), bench.P50(under)
		return bench.Figure{Name: name, Value: a / b, Unit: "x", N: len(over), Note: fmt.Sprintf("%s: %.1f over %.1f s", note, a/1000, b/1000)}
	}
	return []bench.Figure{
		ratio("python.compose_warm_vs_cold", "a task with a built service and Redis, to its first command's result; its second start over its first", now.Warm, now.Cold),
		ratio("python.compose_cold_vs_release", "its first start, over that of release "+composeRelease, now.Cold, released.Cold),
		ratio("python.compose_warm_vs_release", "its second start, over that of release "+composeRelease, now.Warm, released.Warm),
		{
			Name: "python.compose_template_mb", Value: float64(now.templateBytes) / 1e6, Unit: "MB", N: 1,
			Note: fmt.Sprintf("the size of its template, which was %d MB in release %s", released.templateBytes/1e6, composeRelease),
		},
	}, nil
}

// runCompose starts the tasks with a release, or with this build if release is empty.
func runCompose(tb cluster.TB, release string, tasks int) (run composeRun) {
	c, env := rig.StartRelease(tb, release, map[string]string{"redis": service.Downloaded(tb, "image.sh", "redis-server")})
	source := service.Tool("..")
	if release != "" {
		dir := tb.TempDir()
		unpack := `git -C "$1" archive "$2" sdk/python/src | tar -x -C "$3"`
		c.Check(exec.CommandContext(tb.Context(), "bash", "-o", "pipefail", "-c", unpack, "bash", source, composeCommit, dir).Run())
		source = dir
	}
	cmd := exec.CommandContext(tb.Context(), service.Python(tb), "-B", "-c", composeScript, rig.Registry+"/redis:latest", strconv.Itoa(tasks))
	cmd.Env = append(env, "PYTHONPATH="+filepath.Join(source, "sdk", "python", "src")+":"+service.Tool("sdk-python"))
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	c.Check(err)
	c.Check(json.Unmarshal(out, &run))

	templates, err := c.Master.ListTemplates(tb.Context(), client.TemplateQuery{AliasPrefix: "eval-compose-"})
	c.Check(err)
	plan, err := c.Master.DeleteTemplateWithOptions(tb.Context(), client.TemplateDeleteRequest{TemplateID: templates[0].TemplateID, DryRun: true})
	c.Check(err)
	run.templateBytes = plan.FreedBytes
	return run
}
