package main

import (
	"context"
	"fmt"
	"path/filepath"
	"regexp"
	"strconv"
	"time"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/client/workspaces"
	"github.com/paddock-dev/paddock/control/controlclient"
	"github.com/paddock-dev/paddock/control/controlpb"
	"github.com/paddock-dev/paddock/internal/platform/certs"
	"github.com/paddock-dev/paddock/test/service"
)

const (
	samples = 10                     // of each side in a round
	spacing = 100 * time.Millisecond // between samples, so that none waits for the one before
)

var stampRecord = regexp.MustCompile(`"stamp (\d+)\\n"`)

// measureEvents alternates turns whose messages carry the time at which the agent wrote them with
// signals of the control contract. gVisor's clock follows the host's.
func measureEvents(r *rig) {
	ctx := r.tb.Context()
	signal := r.startWatcher()
	id := r.submit(task, true)
	r.awaitIdle(id)
	r.awaitPool()

	delays, failed := make(chan time.Duration, samples), make(chan error, 1)
	go func() {
		for event, err := range r.API.Follow(ctx, id, 0) {
			if arrived := time.Now(); err != nil {
				failed <- err
			} else if event.Entry != nil {
				for _, match := range stampRecord.FindAllSubmatch(event.Entry.Record, -1) {
					written, _ := strconv.ParseInt(string(match[1]), 10, 64) // it has only digits
					delays <- arrived.Sub(time.Unix(0, written))
				}
			}
		}
		close(failed)
	}()
	var events, signals []time.Duration
	for range r.rounds {
		_, err := r.API.SendMessage(ctx, id, fmt.Sprint("stamp ", samples, " ", spacing.Milliseconds()))
		r.Check(err)
		for range samples {
			select {
			case d := <-delays:
				events = append(events, d)
			case err := <-failed:
				r.tb.Fatalf("the thread ended early: %v", err)
			}
		}
		signals = append(signals, signal()...)
	}
	r.end(id)
	r.awaitRevision(id)
	r.report("runs.event_vs_watch", bench.P50(events)/bench.P50(signals), "x", len(events), "the next figure over its peer; bound 5")
	r.median("runs.event_ms", events, "from the agent's write to a client that follows the thread")
	r.median("control.watch_latency_ms", signals, "peer: from the request that commits to the signal; one process on SQLite, as for the run")
}

// startWatcher starts a second cloud role, because the first one's lease is the controller's. The
// function that it returns takes one round of samples in the way of bench/control.
func (r *rig) startWatcher() func() []time.Duration {
	dir, web, control := filepath.Join(r.Dir, "peer"), service.FreeAddr(r.tb), service.FreeAddr(r.tb)
	r.Spawn("peer", "cloud", "PADDOCK_DATA_DIR="+dir, "CLOUD_CONTROL_HTTP_ADDR="+web, "CLOUD_CONTROL_GRPC_ADDR="+control)
	api := workspaces.New("http://"+web, r.APIKey, "default")
	r.Eventually("the second cloud role", func() bool {
		_, err := api.ListProjects(r.tb.Context())
		return err == nil
	})
	mutual, err := certs.Dir(filepath.Join(dir, "secrets", "control")).Controller("").ClientTLS()
	r.Check(err)
	conn, err := controlclient.New(controlclient.Options{Address: control, TLS: mutual, Controller: "watcher"})
	r.Check(err)
	r.tb.Cleanup(func() { r.Check(conn.Close()) })

	projects := 0
	return func() (took []time.Duration) {
		ctx, cancel := context.WithTimeout(r.tb.Context(), time.Minute)
		defer cancel()
		held, err := conn.AcquireLease(ctx, &controlpb.AcquireLeaseRequest{})
		r.Check(err)
		watch, err := conn.Watch(ctx, &controlpb.WatchRequest{Epoch: held.GetLease().GetEpoch()})
		r.Check(err)
		_, err = watch.Header()
		r.Check(err)
		for range samples {
			time.Sleep(spacing)
			projects++
			began := time.Now()
			change, err := api.CreateProject(ctx, workspaces.ProjectRequest{Name: fmt.Sprint("p", projects), RepositoryURL: r.Git.URL("none"), DefaultBranch: "main"})
			for heard := new(controlpb.WatchResponse); err == nil && heard.GetOperationAvailable().GetOperationId() != change.Operation.ID; {
				heard, err = watch.Recv()
			}
			r.Check(err)
			took = append(took, time.Since(began))
		}
		_, err = conn.ReleaseLease(ctx, &controlpb.ReleaseLeaseRequest{Epoch: held.GetLease().GetEpoch()})
		r.Check(err)
		return took
	}
}
