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
	"github.com/paddock-dev/paddock/control/controlpb"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/test/service"
)

const (
	askEvery = 10 * time.Millisecond // a standby asks for the lease
	samples  = 5                     // of a quick figure, in each round
)

// processes measures handovers and signals on real Cloud processes that share MariaDB.
func processes(ctx context.Context, dir string, o options) (figures []bench.Figure, err error) {
	ctx, cancel := context.WithTimeout(ctx, time.Duration(1+o.rounds)*time.Minute)
	defer cancel()
	dsn, stopDB, err := service.LaunchMariaDB()
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, stopDB()) }()
	redis, stopRedis, err := service.LaunchRedis()
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, stopRedis()) }()
	var clouds []*cloud
	defer func() {
		for _, c := range clouds {
			err = errors.Join(err, c.stop())
		}
	}()
	for _, addr := range []string{redis, redis, ""} {
		c, err := startCloud(ctx, o.paddock, dir, dsn, addr)
		if err != nil {
			return nil, err
		}
		clouds = append(clouds, c)
	}
	first, second, polling := clouds[0], clouds[1], clouds[2]
	const signalled = "from the request that commits, its own time included, to the signal"
	for _, f := range []struct {
		name, note string
		n          int
		measure    func(context.Context) (time.Duration, error)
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
			if took[i], err = f.measure(ctx); err != nil {
				return figures, fmt.Errorf("%s: %w", f.name, err)
			}
		}
		figures = append(figures, bench.Figure{
			Name: "control." + f.name, Value: bench.P50(took), Unit: "ms", N: len(took), Note: bench.Range(took) + "; " + f.note,
		})
	}
	return figures, nil
}

// holding asks for the lease until it has it, runs work, and releases it.
func (c *cloud) holding(ctx context.Context, controller string, work func(ctx context.Context, epoch int64) error) error {
	ctx, cancel := context.WithCancel(as(ctx, controller))
	defer cancel()
	for {
		got, err := c.leases.AcquireLease(ctx, &controlpb.AcquireLeaseRequest{})
		if status.Convert(err).Message() == fault.LeaseHeld.Name {
			time.Sleep(askEvery) // ctx ends the next call
			continue
		}
		if err == nil {
			err = work(ctx, got.GetLease().GetEpoch())
		}
		if err == nil {
			_, err = c.leases.ReleaseLease(ctx, &controlpb.ReleaseLeaseRequest{Epoch: got.GetLease().GetEpoch()})
		}
		return err
	}
}

func (c *cloud) succeed(ctx context.Context, since time.Time) (took time.Duration, err error) {
	err = c.holding(ctx, "successor", func(context.Context, int64) error {
		took = time.Since(since)
		return nil
	})
	return took, err
}

func (c *cloud) afterRelease(ctx context.Context) (time.Duration, error) {
	if err := c.holding(ctx, "leaving", func(context.Context, int64) error { return nil }); err != nil {
		return 0, err
	}
	return c.succeed(ctx, time.Now())
}

func (c *cloud) afterKill(ctx context.Context) (time.Duration, error) {
	holder := exec.CommandContext(ctx, "/proc/self/exe", "-hold", c.control, c.certs)
	holder.Stderr = os.Stderr
	renewed, err := holder.StdoutPipe()
	if err == nil {
		err = holder.Start()
	}
	if err != nil {
		return 0, err
	}
	_, err = renewed.Read(make([]byte, 1))
	err = errors.Join(err, holder.Process.Kill())
	killed := time.Now()
	_ = holder.Wait() // it says that it was killed
	if err != nil {
		return 0, err
	}
	return c.succeed(ctx, killed.Add(leaseTime))
}

// holdLease is a controller that prints a line after each renewal.
func holdLease(ctx context.Context, addr, certsDir string) error {
	conn, err := dial(addr, certsDir)
	if err != nil {
		return err
	}
	c := &cloud{leases: controlpb.NewControllerLeaseServiceClient(conn)}
	return c.holding(ctx, "doomed", func(ctx context.Context, epoch int64) error {
		for {
			if _, err := c.leases.RenewLease(ctx, &controlpb.RenewLeaseRequest{Epoch: epoch}); err != nil {
				return err
			}
			fmt.Println()
			time.Sleep(leaseTime / 3) // ctx ends the next call
		}
	})
}

func (c *cloud) request(ctx context.Context) (time.Duration, error) {
	began := time.Now()
	_, err := c.createProject(ctx)
	return time.Since(began), err
}

// signalOf measures how soon a Watch on c hears of a commit of writer.
func (c *cloud) signalOf(writer *cloud) func(context.Context) (time.Duration, error) {
	return func(ctx context.Context) (took time.Duration, err error) {
		err = c.holding(ctx, "watcher", func(ctx context.Context, epoch int64) error {
			watch, err := controlpb.NewControlSignalServiceClient(c.conn).Watch(ctx, &controlpb.WatchRequest{Epoch: epoch})
			if err != nil {
				return err
			}
			if _, err := watch.Header(); err != nil {
				return err
			}
			time.Sleep(300*time.Millisecond + rand.N(250*time.Millisecond)) // past the first poll, at any phase of the next
			began := time.Now()
			operation, err := writer.createProject(ctx)
			for heard := new(controlpb.WatchResponse); err == nil && heard.GetOperationAvailable().GetOperationId() != operation; {
				heard, err = watch.Recv()
			}
			took = time.Since(began)
			return err
		})
		return took, err
	}
}
