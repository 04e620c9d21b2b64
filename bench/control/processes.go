package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"time"

	"google.golang.org/grpc/status"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/bench/workload"
	"github.com/paddock-dev/paddock/control/controlpb"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/test/service"
)

const (
	askEvery = 10 * time.Millisecond // a standby asks for the lease
	samples  = 5                     // of a quick figure, in each round
)

// processes measures handovers and signals on real Cloud processes that share MariaDB.
func processes(ctx context.Context, dir string, o options, figures *[]bench.Figure) {
	ctx, cancel := context.WithTimeout(ctx, time.Duration(1+o.rounds)*time.Minute)
	defer cancel()
	dsn := workload.MariaDB()
	redis, stopRedis, err := service.LaunchRedis()
	bench.Check(err)
	bench.Cleanup(stopRedis)
	start := func(redis string) *cloudRole { return startCloud(ctx, o.bin, dir, dsn, redis) }
	first, second, polling := start(redis), start(redis), start("")

	const signalled = "from the request that commits, its own time included, to the signal"
	for _, f := range []struct {
		name, note string
		n          int
		measure    func(context.Context) time.Duration
	}{
		{"handover_ms.released", "from the answer of a release until another holds the lease", samples, first.afterRelease},
		{"handover_ms.killed", "from kill -9 after a renewal until another holds it, less the lease time; bound 1000", 1, first.afterKill},
		{"commit_request_ms", "peer of the next three: from the request to its answer", samples, first.request},
		{"watch_latency_ms.one_process", signalled, samples, first.signalOf(first)},
		{"watch_latency_ms.two_by_redis", signalled, samples, second.signalOf(first)},
		{"watch_latency_ms.two_by_polling", signalled, samples, polling.signalOf(first)},
	} {
		took := make([]time.Duration, f.n*o.rounds)
		for i := range took {
			bench.Check(bench.Try(f.name, func() { took[i] = f.measure(ctx) }))
		}
		*figures = append(*figures, bench.Figure{
			Name: "control." + f.name, Value: bench.P50(took), Unit: "ms", N: len(took), Note: bench.Range(took) + "; " + f.note,
		})
	}
}

// holding asks for the lease until it has it, runs work, and releases it.
func (c *cloudRole) holding(ctx context.Context, controller string, work func(ctx context.Context, epoch int64)) {
	ctx, cancel := context.WithCancel(as(ctx, controller))
	defer cancel()
	for {
		got, err := c.leases.AcquireLease(ctx, &controlpb.AcquireLeaseRequest{})
		if status.Convert(err).Message() == fault.LeaseHeld.Name {
			time.Sleep(askEvery) // ctx ends the next call
			continue
		}
		bench.Check(err)
		work(ctx, got.GetLease().GetEpoch())
		bench.Must(c.leases.ReleaseLease(ctx, &controlpb.ReleaseLeaseRequest{Epoch: got.GetLease().GetEpoch()}))
		return
	}
}

func (c *cloudRole) succeed(ctx context.Context, since time.Time) (took time.Duration) {
	c.holding(ctx, "successor", func(context.Context, int64) { took = time.Since(since) })
	return took
}

func (c *cloudRole) afterRelease(ctx context.Context) time.Duration {
	c.holding(ctx, "leaving", func(context.Context, int64) {})
	return c.succeed(ctx, time.Now())
}

func (c *cloudRole) afterKill(ctx context.Context) time.Duration {
	holder := exec.CommandContext(ctx, "/proc/self/exe", "-hold", c.control, c.certs)
	holder.Stderr = os.Stderr
	renewed := bench.Must(holder.StdoutPipe())
	bench.Check(holder.Start())
	_, err := renewed.Read(make([]byte, 1))
	err = errors.Join(err, holder.Process.Kill())
	killed := time.Now()
	_ = holder.Wait() // it says that it was killed
	bench.Check(err)
	return c.succeed(ctx, killed.Add(leaseTime))
}

// holdLease is a controller that prints a line after each renewal.
func holdLease(ctx context.Context, addr, certsDir string) {
	c := &cloudRole{leases: controlpb.NewControllerLeaseServiceClient(dial(addr, certsDir))}
	c.holding(ctx, "doomed", func(ctx context.Context, epoch int64) {
		for {
			bench.Must(c.leases.RenewLease(ctx, &controlpb.RenewLeaseRequest{Epoch: epoch}))
			fmt.Println()
			time.Sleep(leaseTime / 3) // ctx ends the next call
		}
	})
}

func (c *cloudRole) request(ctx context.Context) time.Duration {
	began := time.Now()
	c.createProject(ctx)
	return time.Since(began)
}

// signalOf measures how soon a Watch on c hears of a commit of writer.
func (c *cloudRole) signalOf(writer *cloudRole) func(context.Context) time.Duration {
	return func(ctx context.Context) (took time.Duration) {
		c.holding(ctx, "watcher", func(ctx context.Context, epoch int64) {
			watch := bench.Must(controlpb.NewControlSignalServiceClient(c.conn).Watch(ctx, &controlpb.WatchRequest{Epoch: epoch}))
			bench.Must(watch.Header())
			time.Sleep(300*time.Millisecond + rand.N(250*time.Millisecond)) // past the first poll, at any phase of the next
			began := time.Now()
			operation := writer.createProject(ctx)
			for heard := new(controlpb.WatchResponse); heard.GetOperationAvailable().GetOperationId() != operation; {
				heard = bench.Must(watch.Recv())
			}
			took = time.Since(began)
		})
		return took
	}
}
