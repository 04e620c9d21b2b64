package server

import (
	"context"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/cmd/paddock/internal/clitest"
)

func TestSystemdIsNotified(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "s")
	systemd, err := net.ListenPacket("unixgram", socket)
	clitest.Must(t, err)
	defer systemd.Close()
	clitest.Must(t, systemd.SetDeadline(time.Now().Add(5*time.Minute)))
	expect := func(want string) {
		t.Helper()
		b := make([]byte, 256)
		n, _, err := systemd.ReadFrom(b)
		if err != nil || string(b[:n]) != want {
			t.Fatalf("got %q, %v; want %q", b[:n], err, want)
		}
	}
	t.Setenv("NOTIFY_SOCKET", socket)
	p := &process{log: slog.New(slog.DiscardHandler), announced: make(chan struct{})}
	notify := p.notifySystemd(takeNotifySocket(), true)
	if _, set := os.LookupEnv("NOTIFY_SOCKET"); set {
		t.Error("child processes would inherit the socket")
	}

	ctx, stop := context.WithCancel(t.Context())
	stop()
	clitest.Must(t, notify(ctx))
	expect("STOPPING=1\nSTATUS=Stopping") // never ready before the banner

	close(p.announced)
	go func() { _ = notify(t.Context()) }()
	expect("READY=1\nSTATUS=" + StatusRunning)
}
