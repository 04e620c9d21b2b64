//go:build !linux

package dockerapi

import (
	"net"
	"time"
)

// awaitRead gives the peer of a socket time to read all that was sent. Only Linux can tell whether it has.
func awaitRead(net.Conn) { time.Sleep(100 * time.Millisecond) }
