package main

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"time"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/bench/workload"
	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/service"
)

const shortList = 100

// chatter prints the logs of $0 minutes at 100 lines of 100 bytes a second, in two halves. It waits for the
// file /tmp/N before half N. An hour's logs take five minutes, because the guest drops output above
// 128 KiB a second.
const chatter = `echo ready
for half in 1 2; do
	until [ -e /tmp/$half ]; do sleep 0.1; done
	for burst in $(seq $(($0 * 5 / 2))); do
		seq 1200 | sed "s/.*/$half-$burst & GET \/api\/items?page=& 200, a line of an ordinary server with some padding at the end ...../"
		sleep 1
	done
	echo "end of half $half"
done
sleep 3600`

type server struct {
	*cluster.Cluster
	tb cluster.TB
}

func newServer(tb cluster.TB) *server {
	c := cluster.Start(tb, cluster.Options{Env: []string{"PADDOCK_SWEEP_INTERVAL=5s", "PADDOCK_HEARTBEAT_INTERVAL=2s"}})
	c.AddTemplate(cluster.Template, service.BusyboxImage(tb, c.Registry, "sh", "sleep", "seq", "sed"))
	return &server{c, tb}
}

// browser runs one measurement of bench.js and decodes its result. Durations are nanoseconds.
func (s *server) browser(result any, args ...string) {
	link, err := s.Master.CreateConsoleLink(s.tb.Context())
	s.Check(err)
	node := service.Tool("node", "bin", "node")
	if _, err := os.Stat(node); err != nil {
		node = "node"
	}
	cmd := exec.CommandContext(s.tb.Context(), node, append([]string{"web/test/bench.js"}, args...)...) // the arguments are this program's
	cmd.Env, cmd.Stderr = append(os.Environ(), "LOGIN_LINK="+link.URL, "API_KEY="+s.APIKey), os.Stderr
	out, err := cmd.Output()
	s.Check(err)
	s.Check(json.Unmarshal(out, result))
}

func (s *server) firstLoad() bench.Figure {
	var gzip, brotli struct{ Bytes, Requests int }
	s.browser(&gzip, "firstLoad", "gzip")
	s.browser(&brotli, "firstLoad", "br")
	return bench.Figure{
		Name: "console.first_load_kb", Value: float64(gzip.Bytes) / 1000, Unit: "KB", N: 1,
		Note: fmt.Sprintf("from a login link to the overview with an empty cache: %d responses with their headers, with gzip; %.0f KB with Brotli", gzip.Requests, float64(brotli.Bytes)/1000),
	}
}

func (s *server) logMemory(minutes int) bench.Figure {
	created, err := s.Master.CreateSandbox(s.tb.Context(), client.SandboxCreateRequest{
		TemplateID: cluster.Template, Timeout: new(int64(-1)), Containers: []client.Container{{Command: []string{"sh", "-c", chatter, fmt.Sprint(minutes)}}},
	})
	s.Check(err)
	var at [3]struct{ Resident, Heap, Received float64 } // at the start, and after each half
	s.browser(&at, "logs", created.SandboxID)
	s.Check(s.Master.DeleteSandbox(s.tb.Context(), created.SandboxID))
	return bench.Figure{
		Name: "console.log_memory_growth", Value: at[2].Resident / at[1].Resident, Unit: "x", N: 1,
		Note: fmt.Sprintf("the tab's memory after the sandbox printed the logs of %d minutes (%.0f MB of %.0f received), over that after half of them: process %.0f, %.0f and %.0f MB from the start on, JavaScript heap %.1f, %.1f and %.1f MB",
			minutes, at[2].Received/1e6, 0.6*float64(minutes), at[0].Resident/1e6, at[1].Resident/1e6, at[2].Resident/1e6, at[0].Heap/1e6, at[1].Heap/1e6, at[2].Heap/1e6),
	}
}

func (s *server) listGrowth(rounds, stored int) bench.Figure {
	first, err := s.Master.CreateSandbox(s.tb.Context(), client.SandboxCreateRequest{TemplateID: cluster.Template}) // for AddPaused
	s.Check(err)
	s.Check(s.Master.DeleteSandbox(s.tb.Context(), first.SandboxID))
	var short, long struct{ List, Search []time.Duration }
	wanted, err := workload.AddPaused(s.tb.Context(), s.DataDir, shortList, true)
	s.Check(err)
	s.browser(&short, "list", strconv.Itoa(rounds), wanted)
	_, err = workload.AddPaused(s.tb.Context(), s.DataDir, stored-shortList, true)
	s.Check(err)
	s.browser(&long, "list", strconv.Itoa(rounds), wanted)
	return bench.Figure{
		Name: "console.list_growth", Value: bench.P50(long.List) / bench.P50(short.List), Unit: "x", N: rounds,
		Note: fmt.Sprintf("navigation to painted rows, on SQLite: %.0f ms with %d sandboxes, %.0f ms with %d; with a search for one old ID, %.0f and %.0f ms",
			bench.P50(long.List), stored, bench.P50(short.List), shortList, bench.P50(long.Search), bench.P50(short.Search)),
	}
}
