package control_test

import (
	"context"
	"errors"
	"io"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/paddock-dev/paddock/control/controlclient"
	pb "github.com/paddock-dev/paddock/control/controlpb"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/test/service"
)

// watch returns when the subscription exists.
func (c *cloud) watch(epoch int64) pb.ControlSignalService_WatchClient {
	stream, err := c.Watch(c.ctx, &pb.WatchRequest{Epoch: epoch})
	check(c.t, err)
	_, err = stream.Header()
	check(c.t, err)
	return stream
}

func TestSIGTERMGivesDrainThenEOFAndKeepsTheLease(t *testing.T) {
	c := newCloud(t)
	epoch := c.acquire()
	stream := c.watch(epoch)
	c.process.Signal(syscall.SIGTERM)
	if signal, err := stream.Recv(); signal.GetDrain() == nil {
		t.Fatalf("got %v, %v; want Drain", signal, err)
	}
	if signal, err := stream.Recv(); !errors.Is(err, io.EOF) {
		t.Fatalf("got %v, %v; want EOF", signal, err)
	}
	c.ended("exit status 0")
	c.restart("")
	_, err := c.RenewLease(c.ctx, &pb.RenewLeaseRequest{Epoch: epoch})
	check(t, err)
}

func TestTwoProcessesPassSignals(t *testing.T) {
	t.Run("polling", func(t *testing.T) {
		dsn := "PADDOCK_DATABASE_DSN=" + service.MariaDB(t)
		passSignals(t, newCloud(t, dsn), newCloud(t, dsn))
	})
	t.Run("redis", func(t *testing.T) {
		addr := service.Redis(t)
		env := []string{"PADDOCK_DATABASE_DSN=" + service.MariaDB(t), "PADDOCK_REDIS_ADDR=" + addr, "CLOUD_CONTROL_POLL_INTERVAL=1h"}
		written, watched := newCloud(t, env...), newCloud(t, env...)
		awaitSubscribers(watched.ctx, t, addr, 2)
		passSignals(t, written, watched)
	})
}

// awaitSubscribers is needed because an earlier signal is lost, and nothing polls for it.
func awaitSubscribers(ctx context.Context, t *testing.T, addr string, n int64) {
	const channel = "paddock:control:signals"
	server := redis.NewClient(&redis.Options{Addr: addr})
	defer server.Close()
	for tick := time.Tick(10 * time.Millisecond); server.PubSubNumSub(ctx, channel).Val()[channel] < n; <-tick {
		check(t, ctx.Err())
	}
}

func passSignals(t *testing.T, written, watched *cloud) {
	epoch := written.acquire()
	stream := watched.watch(epoch)
	for _, key := range []string{"one", "two", "three"} {
		want := written.createProject(key).Operation.ID
		for got := ""; got != want; { // an earlier one may be told again
			signal, err := stream.Recv()
			check(t, err)
			got = signal.GetOperationAvailable().GetOperationId()
		}
		claimed, err := watched.ClaimOperation(watched.ctx, &pb.ClaimOperationRequest{Epoch: epoch})
		if claimed.GetSnapshot().GetOperation().GetId() != want {
			t.Fatalf("signalled %s, claimed %v, %v", want, claimed, err)
		}
	}
	_, err := written.ReleaseLease(written.ctx, &pb.ReleaseLeaseRequest{Epoch: epoch})
	check(t, err)
	for err == nil {
		_, err = stream.Recv()
	}
	if !errors.Is(controlclient.DecodeError(err), fault.StaleController) {
		t.Errorf("after a release on the other process the stream ended with %v", err)
	}
}
