package main

import (
	"fmt"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/test/availability/load"
	"github.com/paddock-dev/paddock/test/availability/site"
	"github.com/paddock-dev/paddock/test/cluster"
)

// counts logs the failures of a part, and returns its figures.
func counts(tb cluster.TB, part string, r load.Result) []bench.Figure {
	for _, err := range r.Failures {
		tb.Log(err)
	}
	for _, text := range r.SDK.Failures {
		tb.Log("SDK:", text)
	}
	lost := "availability." + part + "_lost_writes"
	if part == "failover" {
		lost = "availability.lost_writes"
	}
	return []bench.Figure{
		{Name: "availability." + part + "_failed", Value: float64(len(r.Failures)), Unit: "count", N: r.Calls, Note: "requests, commands, terminals and a run of Paddock's clients"},
		{Name: "availability." + part + "_sdk_failed", Value: float64(len(r.SDK.Failures)), Unit: "count", N: r.SDK.Calls, Note: "calls of E2B's Python SDK"},
		{Name: lost, Value: float64(r.Lost), Unit: "count", N: r.Written, Note: "acknowledged writes that are missing at the end"},
	}
}

func deploy(tb cluster.TB, s *site.Site, _ options) []bench.Figure {
	l := load.Start(tb, s)
	l.Deploy()
	return counts(tb, "deploy", l.Stop())
}

func failover(tb cluster.TB, s *site.Site, o options) []bench.Figure {
	type period struct {
		name     string
		from, to time.Time
	}
	var periods []period
	l := load.Start(tb, s)
	for _, outage := range load.Outages {
		for _, m := range s.Control { // so that each host loses the master that it talks to
			from, to := l.Lose(outage, m, o.outageTime)
			periods = append(periods, period{outage.Name, from, to})
		}
	}
	r := l.Stop()
	var longest time.Duration
	var gaps []string
	for _, p := range periods {
		gap := r.LongestGap(p.from, p.to)
		longest, gaps = max(longest, gap), append(gaps, fmt.Sprintf("%s %.1f s", p.name, gap.Seconds()))
	}
	return append(counts(tb, "failover", r), bench.Figure{
		Name: "availability.failover_heartbeats", Value: longest.Seconds() / config.Default().Cubelet.HeartbeatInterval.Seconds(), Unit: "x", N: len(periods),
		Note: "longest time without a create and its command, over the heartbeat interval: " + strings.Join(gaps, ", "),
	})
}
