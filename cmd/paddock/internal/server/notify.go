package server

import (
	"context"
	"log/slog"
	"net"
	"os"
	"time"

	"github.com/paddock-dev/paddock/internal/platform/logs"
	"github.com/paddock-dev/paddock/internal/platform/serve"
)

// StatusRunning is the status text of a unit whose roles all work. With a cubelet, that includes
// a heartbeat that the master has accepted.
const StatusRunning = "Running"

// takeNotifySocket returns systemd's notification socket, if any, and hides it from child
// processes: runsc and runc would offer it to their containers.
func takeNotifySocket() string {
	const variable = "NOTIFY_SOCKET"
	defer func() { _ = os.Unsetenv(variable) }() // the name is valid
	return os.Getenv(variable)
}

// notifySystemd is the last part of a process. A cubelet is ready without its master, so that an
// outage of the master cannot fail the boot of a host.
func (p *process) notifySystemd(socket string, up bool) serve.Func {
	send := func(ctx context.Context, message string) {
		if err := sendDatagram(ctx, socket, message); err != nil {
			p.log.WarnContext(ctx, "failed to notify systemd", slog.String("message", message), logs.Err(err))
		}
	}
	return func(ctx context.Context) error {
		defer send(context.WithoutCancel(ctx), "STOPPING=1\nSTATUS=Stopping")
		if up && !await(ctx, p.announced) {
			return nil
		}
		if p.cubelet != nil {
			send(ctx, "READY=1\nSTATUS=Waiting for the master to accept this host")
			if !await(ctx, p.cubelet.Reported()) {
				return nil
			}
		}
		send(ctx, "READY=1\nSTATUS="+StatusRunning)
		<-ctx.Done()
		return nil
	}
}

// await reports whether event happens before ctx ends.
func await(ctx context.Context, event <-chan struct{}) bool {
	select {
	case <-event:
		return true
	case <-ctx.Done():
		return false
	}
}

func sendDatagram(ctx context.Context, socket, message string) error {
	conn, err := new(net.Dialer).DialContext(ctx, "unixgram", socket)
	if err != nil {
		return err
	}
	defer conn.Close()
	if err := conn.SetWriteDeadline(time.Now().Add(10 * time.Second)); err != nil {
		return err
	}
	_, err = conn.Write([]byte(message))
	return err
}
