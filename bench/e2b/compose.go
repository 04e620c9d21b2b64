package main

import (
	_ "embed" // for the script
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"time"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/harnesses/rig"
	"github.com/paddock-dev/paddock/test/service"
)

//go:embed compose.py
var composeScript string

func composeWarmVersusCold(tb cluster.TB) bench.Figure {
	c, env := rig.Start(tb, map[string]string{"redis": service.Downloaded(tb, "image.sh", "redis-server")})
	cmd := exec.CommandContext(tb.Context(), "/usr/bin/python3", "-B", "-c", composeScript, rig.Registry+"/redis:latest")
	cmd.Env, cmd.Stderr = append(env, "PYTHONPATH="+service.Tool("..", "sdk", "python", "src")+":"+service.Tool("sdk-python")), os.Stderr
	out, err := cmd.Output()
	c.Check(err)
	var took struct{ Cold, Warm []time.Duration }
	c.Check(json.Unmarshal(out, &took))
	cold, warm := bench.P50(took.Cold), bench.P50(took.Warm)
	return bench.Figure{
		Name: "python.compose_warm_vs_cold", Value: warm / cold, Unit: "x", N: len(took.Cold),
		Note: fmt.Sprintf("a task with a built service and Redis, to its first command's result: the first start %.1f s, the second %.1f s; bound 0.4", cold/1000, warm/1000),
	}
}
