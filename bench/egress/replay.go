package main

import (
	"fmt"
	"strconv"
	"strings"
	"sync"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/test/cluster"
)

// replay compares sandboxes that replay a file with the same number that download it directly from a server on this machine.
func (s *setup) replay() []bench.Figure {
	const sandboxes, connections = 2, 25
	create := func(flags ...string) string {
		return strings.TrimSpace(s.Must(append([]string{"sandbox", "create", cluster.Template, "--memory", "256Mi", "--disk", "64Mi"}, flags...)...))
	}
	download := func(id, target, duration string) float64 {
		out := s.Try("sandbox", "exec", "--timeout", "5m", id, "--", "/usr/bin/load", "bytes", "https://"+target+"/large", strconv.Itoa(connections), duration)
		rate, err := strconv.ParseFloat(strings.TrimSpace(out.Stdout), 64)
		if err != nil {
			s.tb.Errorf("download from %s: %s", target, out.Stderr)
		}
		return rate
	}
	s.Must("volume", "create", "recording", "--size", "128Mi")
	recorder := create("--record", "recording")
	download(recorder, passed, "1ms")
	s.Must("sandbox", "delete", recorder)

	var ids []string
	for range sandboxes {
		ids = append(ids, create("--replay", "recording", "--allow-out", passed+","+strings.Split(direct, ":")[0]))
	}
	defer s.Must(append([]string{"sandbox", "delete"}, ids...)...)
	together := func(target string) (sum float64) {
		var running sync.WaitGroup
		rates := make([]float64, len(ids))
		for i, id := range ids {
			running.Go(func() { rates[i] = download(id, target, s.duration.String()) })
		}
		running.Wait()
		for _, rate := range rates {
			sum += rate
		}
		return sum
	}
	var replayed, mirrored []float64
	for range s.rounds {
		replayed, mirrored = append(replayed, together(passed)), append(mirrored, together(direct))
	}
	kib, err := bench.PeakKiB(s.proxyPID())
	s.Check(err)
	return []bench.Figure{{
		Name: "egress.replay_vs_mirror", Value: bench.Median(replayed) / bench.Median(mirrored), Unit: "x", N: s.rounds,
		Note: fmt.Sprintf("%d sandboxes with %d HTTPS downloads each: %.0f MB/s replayed, %.0f from a server's memory",
			sandboxes, connections, bench.Median(replayed)/1e6, bench.Median(mirrored)/1e6),
	}, {
		Name: "egress.replay_mb", Value: float64(kib) * 1024 / 1e6, Unit: "MB", N: sandboxes * connections,
		Note: "the proxy's peak resident memory with that many concurrent replays",
	}}
}
