package service

import (
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"sync"
	"testing"
)

// The range lies below the kernel's ephemeral ports, any of which an outgoing
// connection or a listener on port 0 may take at any moment, and above that of the
// cubelet's resolvers.
const firstPort, portCount = 21_000, 11_000

// reservations keeps the sockets from the garbage collector, which would close them.
var reservations sync.Map

// FreeAddr returns a host:port of the loopback on which nobody listens. No test
// process gets it again while this one lives, so a server may start there late,
// restart there, or never come.
func FreeAddr(tb testing.TB) string {
	tb.Helper()
	port, err := freePort()
	must(tb, err)
	return address(port)
}

func address(port int) string { return "127.0.0.1:" + strconv.Itoa(port) }

func freePort() (port int, err error) {
	for range 100 {
		port = firstPort + rand.IntN(portCount)
		if err = reserve(port); err == nil {
			return port, nil
		}
	}
	return 0, fmt.Errorf("no port is free: %w", err)
}

// reserve locks a port by an abstract socket, which ends with the process.
func reserve(port int) error {
	lock, err := net.Listen("unix", "@paddock-test-port-"+strconv.Itoa(port))
	if err != nil {
		return err
	}
	reservations.Store(port, lock)
	// Not tried by listening: a child that is forked meanwhile would hold the
	// port until its exec.
	conn, err := net.DialTimeout("tcp", address(port), readyWithin)
	if err == nil {
		_ = conn.Close() // nothing was written
		return fmt.Errorf("port %d is in use", port)
	}
	return nil
}
