package cubelet

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"syscall"

	"github.com/paddock-dev/paddock/internal/fault"
)

// maxUpgradeResponse bounds the head of the guest's response to an upgrade.
const maxUpgradeResponse = 4 << 10

// sandboxPort is a TCP port of a running sandbox that callers may reach.
type sandboxPort struct {
	id, ip  string
	number  int
	exposed bool // it is in the sandbox's list of exposed ports
	guest   *guestClient
}

// dial connects to the port at the sandbox's address. If nothing listens there and
// loopback is set, it connects to the sandbox's loopback interface through the guest.
// Without loopback, a server there is reported as fault.LoopbackOnly.
func (p sandboxPort) dial(ctx context.Context, loopback bool) (*net.TCPConn, error) {
	ctx, cancel := context.WithTimeout(ctx, forwardTime)
	defer cancel()
	conn, err := dialTCP(ctx, p.ip, p.number)
	if errors.Is(err, syscall.ECONNREFUSED) && p.number != guestPort {
		if loopback {
			conn, err = p.dialLoopback(ctx)
		} else if p.listensOnLoopback(ctx) {
			return nil, fault.New(fault.LoopbackOnly, "port %d of sandbox %s", p.number, p.id)
		}
	}
	if err != nil {
		return nil, fault.Wrap(fault.PortClosed, err, "port %d of sandbox %s", p.number, p.id)
	}
	return conn, nil
}

func (p sandboxPort) loopbackPath() string { return "/loopback?port=" + strconv.Itoa(p.number) }

func (p sandboxPort) listensOnLoopback(ctx context.Context) bool {
	response, err := p.guest.do(ctx, http.MethodGet, p.loopbackPath(), nil, "")
	return err == nil && response.Body.Close() == nil && response.StatusCode == http.StatusNoContent
}

// dialLoopback opens a connection to the guest and upgrades it to one with the server.
func (p sandboxPort) dialLoopback(ctx context.Context) (*net.TCPConn, error) {
	conn, err := dialTCP(ctx, p.ip, guestPort)
	if err != nil {
		return nil, err
	}
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() }) // interrupts the upgrade
	err = p.upgrade(ctx, conn)
	if !stop() {
		return nil, ctx.Err()
	}
	if err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	return conn, nil
}

func (p sandboxPort) upgrade(ctx context.Context, conn net.Conn) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, p.guest.base+p.loopbackPath(), nil)
	if err != nil {
		return err
	}
	request.Header.Set("Connection", "Upgrade")
	request.Header.Set("Upgrade", "tcp")
	shows(p.guest.token).put(request.Header)
	if err := request.Write(conn); err != nil {
		return err
	}
	// The response has no body to close: after 101 the connection is the server's,
	// and after anything else the caller closes it.
	response, err := http.ReadResponse(bufio.NewReader(&byteReader{conn, maxUpgradeResponse}), request) //nolint:bodyclose // see above
	switch {
	case err != nil:
		return fmt.Errorf("invalid response from the guest: %s", words(err.Error()))
	case response.StatusCode == http.StatusSwitchingProtocols:
		return nil
	case response.Header.Get(headerCode) == fault.PortClosed.Name:
		return syscall.ECONNREFUSED
	}
	return errors.New("nothing listens on the sandbox's address, and this template's guest cannot reach servers on 127.0.0.1; " +
		"bind the server to 0.0.0.0, or build the template again with `paddock tpl create-from-image`")
}

// byteReader reads one byte at a time, up to a limit, so that a bufio.Reader over it
// takes nothing that a server sends right after the upgrade.
type byteReader struct {
	conn net.Conn
	left int
}

func (r *byteReader) Read(b []byte) (int, error) {
	if r.left--; r.left < 0 {
		return 0, errors.New("the header is too long")
	}
	return r.conn.Read(b[:1])
}

func dialTCP(ctx context.Context, ip string, port int) (*net.TCPConn, error) {
	address := net.JoinHostPort(ip, strconv.Itoa(port))
	conn, err := (&net.Dialer{}).DialContext(ctx, "tcp4", address)
	if err != nil {
		return nil, err
	}
	tcp, ok := conn.(*net.TCPConn)
	if !ok {
		return nil, errors.Join(fmt.Errorf("%s: a connection of type %T", address, conn), conn.Close())
	}
	return tcp, nil
}
