package main

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"strings"
	"time"
)

// measureConcurrent submits all runs at once, and keeps them open until every agent has done its task.
func measureConcurrent(r *rig) {
	r.cpuMillis = 250 // so that a host with one core admits them all
	r.awaitPool()
	began, ids := time.Now(), make([]string, r.concurrent)
	for i := range ids {
		ids[i] = r.submit(fmt.Sprintf("model hello\nemit 100\nwrite fix.txt run %d", i), true)
	}
	for _, id := range ids {
		r.awaitIdle(id)
	}
	for _, id := range ids {
		r.end(id)
	}
	for _, id := range ids {
		r.Check(r.API.DownloadBundle(r.tb.Context(), r.awaitRevision(id), io.Discard))
	}
	r.report("runs.concurrent", float64(len(ids)), "count", 1, fmt.Sprintf("runs that were all open at once, and all delivered; %.1f s in total", time.Since(began).Seconds()))
	r.report("runs.controller_mb", peakMB(r.Process("controller").PID), "MB", 1, "peak resident memory of the controller with those runs; bound 200")
}

// measureThread compares the peak memory after a short thread with that after one ten times as long.
func measureThread(r *rig) {
	peaks := func(records int) map[string]float64 {
		return map[string]float64{
			"client": r.follow(records), "cloud": peakMB(r.Process("cloud").PID), "controller": peakMB(r.Process("controller").PID),
		}
	}
	short := peaks(r.records / 10)
	began := time.Now()
	long := peaks(r.records)
	r.report("runs.thread_records_per_s", float64(r.records)/time.Since(began).Seconds(), "/s", 1, fmt.Sprintf("a run of %d records, from submit to its end", r.records))
	for _, name := range []string{"cloud", "controller", "client"} {
		r.report("runs.thread_mb."+name, long[name], "MB", 1, fmt.Sprintf("peak resident memory with %d records; %.0f MB with %d", r.records, short[name], r.records/10))
	}
}

// follow has `paddock run logs -f` print a new run's records, and returns that command's peak memory.
func (r *rig) follow(records int) (peak float64) {
	id := r.submit(fmt.Sprint("write fix.txt fixed\nemit ", records), false)
	cmd := r.Command("run", "logs", "-f", id)
	cmd.Cancel = nil // a slow machine may need longer than the cluster allows a command
	stdout, err := cmd.StdoutPipe()
	r.Check(err)
	r.Check(cmd.Start())
	defer context.AfterFunc(r.tb.Context(), func() { _ = cmd.Process.Kill() })()
	seen := 0
	for lines := bufio.NewScanner(stdout); lines.Scan(); {
		if strings.HasSuffix(lines.Text(), fmt.Sprint("record ", seen+1)) {
			if seen++; seen%1000 == 1 || seen == records {
				peak = max(peak, peakMB(cmd.Process.Pid))
			}
		}
	}
	r.Check(cmd.Wait())
	if seen != records {
		r.tb.Fatalf("the client printed %d of %d records in order", seen, records)
	}
	r.awaitRevision(id)
	return peak
}
