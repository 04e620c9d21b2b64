package dockerapi

import (
	"net"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/platform/backoff"
)

// awaitRead returns when the peer of a Unix socket has read all that was sent, or has closed the socket.
func awaitRead(conn net.Conn) {
	socket, ok := conn.(syscall.Conn)
	if !ok {
		return
	}
	raw, err := socket.SyscallConn()
	for delays, start := backoff.New(50*time.Microsecond, 20*time.Millisecond), time.Now(); err == nil && time.Since(start) < patience; {
		var unread int
		err = raw.Control(func(fd uintptr) {
			unread, _ = unix.IoctlGetInt(int(fd), unix.SIOCOUTQ) // after an error, there is nothing to wait for
		})
		if unread <= 0 {
			return
		}
		time.Sleep(delays.Next())
	}
}
