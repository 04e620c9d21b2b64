package main

import (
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

// measureCompose starts each of the tasks twice, and measures the size of one task's template.
func measureCompose(tb cluster.TB, tasks int) []bench.Figure {
	c, env := rig.Start(tb, map[string]string{"redis": service.Downloaded(tb, "image.sh", "redis-server")})
	cmd := exec.CommandContext(tb.Context(), service.Python(tb), "-B", "-c", composeScript, rig.Registry+"/redis:latest", strconv.Itoa(tasks))
	cmd.Env = append(env, "PYTHONPATH="+filepath.Join(service.Tool(".."), "sdk", "python", "src")+":"+service.Tool("sdk-python"))
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	c.Check(err)
	var run struct{ Cold, Warm []time.Duration }
	c.Check(json.Unmarshal(out, &run))

	templates, err := c.Master.ListTemplates(tb.Context(), client.TemplateQuery{AliasPrefix: "eval-compose-"})
	c.Check(err)
	plan, err := c.Master.DeleteTemplateWithOptions(tb.Context(), client.TemplateDeleteRequest{TemplateID: templates[0].TemplateID, DryRun: true})
	c.Check(err)
	warm, cold := bench.P50(run.Warm), bench.P50(run.Cold)
	return []bench.Figure{
		{
			Name: "python.compose_warm_vs_cold", Value: warm / cold, Unit: "x", N: len(run.Warm),
			Note: fmt.Sprintf("a task with a built service and Redis, to its first command's result; its second start over its first: %.1f over %.1f s", warm/1000, cold/1000),
		},
		{Name: "python.compose_template_mb", Value: float64(plan.FreedBytes) / 1e6, Unit: "MB", N: 1, Note: "the size of its template"},
	}
}
