package main

import (
	"encoding/json"
	"fmt"
	"time"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/e2b/rig"
)

// measurePaired compares commands and creates with those of the newest release. Both run at once and take turns.
func measurePaired(tb cluster.TB, o options) (figures []bench.Figure) {
	s := &server{options: o, tb: tb}
	var both []map[string]string
	for _, release := range []string{"", cluster.NewestRelease} {
		s.Cluster = cluster.Start(tb, cluster.Options{Release: release, Env: []string{"PADDOCK_SWEEP_INTERVAL=5s", "PADDOCK_HEARTBEAT_INTERVAL=2s"}})
		rig.AddBase(tb, s.Cluster, "--memory", "128Mi", "--writable-layer-size", "32Mi")
		both = append(both, rig.Env(tb, s.Cluster))
	}
	servers, err := json.Marshal(both)
	s.Check(err)
	s.vars = map[string]string{"SERVERS": string(servers)}
	var took map[string][2][]time.Duration
	s.client(&took, "paired", o.rounds)
	for _, name := range []string{"command", "create"} {
		ours, theirs := bench.P50(took[name][0]), bench.P50(took[name][1])
		figures = append(figures, bench.Figure{
			Name: "e2b.paired." + name, Value: ours / theirs, Unit: "x", N: len(took[name][0]),
			Note: fmt.Sprintf("%.1f ms, and %.1f ms with %s", ours, theirs, cluster.NewestRelease),
		})
	}
	return figures
}
