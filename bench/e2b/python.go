package main

import (
	_ "embed" // for the script
	"encoding/json"
	"fmt"
	"os"
	"strconv"
	"time"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/test/e2b/rig"
	"github.com/paddock-dev/paddock/test/service"
)

//go:embed first_command.py
var firstCommandScript string

func (s *server) pythonVersusE2B() bench.Figure {
	cmd := rig.Python(s.tb, s.vars, "-c", firstCommandScript, strconv.Itoa(s.rounds))
	source := service.Tool("..", "sdk", "python", "src")
	cmd.Env = append(cmd.Env, "PYTHONPATH="+source+":"+service.Tool("e2b-python")+":"+service.Tool("sdk-python"))
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	s.Check(err)
	var took struct{ Paddock, E2B []time.Duration }
	s.Check(json.Unmarshal(out, &took))
	own, e2b := bench.P50(took.Paddock), bench.P50(took.E2B)
	return bench.Figure{
		Name: "python.first_command_vs_e2b", Value: own / e2b, Unit: "x", N: s.rounds,
		Note: fmt.Sprintf("create to the first command's result, alternating in one Python process, without TLS: Paddock's SDK %.1f ms, E2B's %.1f ms; bound 1.1", own, e2b),
	}
}
