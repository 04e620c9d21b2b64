package dockerapi

import (
	"cmp"
	"context"
	"errors"
	"io"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/sandboxes/containerlink"
)

// portMap has the local addresses of a container's ports, by names such as "80/tcp".
type portMap map[string][]portBinding

type portBinding struct {
	HostIP   string `json:"HostIp"`
	HostPort string
}

func (b portBinding) address() string { return cmp.Or(b.HostIP, "127.0.0.1") }

// portNumber returns the number in a name such as "80/tcp", or 0 unless that is a TCP port.
func portNumber(name string) uint16 {
	n, err := strconv.ParseUint(strings.TrimSuffix(name, "/tcp"), 10, 16)
	if err != nil {
		return 0
	}
	return uint16(n)
}

// unsupported returns the bindings that cannot be honored.
func (m portMap) unsupported() (list []unsupported) {
	for name, bindings := range m {
		drop := func() { delete(m, name) }
		if n := portNumber(name); n == 0 || n == containerlink.Port {
			list = append(list, unsupported{"PortBindings", name, "publish a TCP port other than " + strconv.Itoa(containerlink.Port), drop})
		}
		for _, b := range bindings {
			if _, err := strconv.ParseUint(b.HostPort, 10, 16); b.HostPort != "" && err != nil {
				list = append(list, unsupported{"PortBindings", b.HostPort + ":" + name, "name one local port, or none to get a free one", drop})
			}
		}
	}
	return list
}

func (m portMap) check() error {
	for name, bindings := range m {
		for _, b := range bindings {
			if _, err := netip.ParseAddr(b.HostIP); b.HostIP != "" && err != nil {
				return invalid("invalid address for port %s: %.100q", name, b.HostIP)
			}
		}
	}
	return nil
}

// ports returns the container's own ports, in order.
func (m portMap) ports() (list []int32) {
	for name := range m {
		list = append(list, int32(portNumber(name)))
	}
	slices.Sort(list)
	return slices.Compact(list)
}

// publishedPorts are the listeners of one run of a container.
type publishedPorts struct {
	exits     int // the container's count of exits during the run
	bound     portMap
	listeners []net.Listener
}

// close stops listening. Connections that are open end when the container closes them. p may be nil.
func (p *publishedPorts) close() {
	if p == nil {
		return
	}
	for _, l := range p.listeners {
		_ = l.Close() // it may be closed already
	}
}

// publish listens on the container's local ports.
func (c *container) publish(exits int) (*publishedPorts, error) {
	p := &publishedPorts{exits: exits, bound: portMap{}}
	for _, name := range slices.Sorted(maps.Keys(c.Host.PortBindings)) {
		port := int(portNumber(name))
		name, bindings := strconv.Itoa(port)+"/tcp", c.Host.PortBindings[name]
		for _, b := range bindings {
			ip, network := b.address(), "tcp4"
			if strings.Contains(ip, ":") {
				network = "tcp6"
			}
			l, err := new(net.ListenConfig).Listen(c.ctx, network, net.JoinHostPort(ip, cmp.Or(b.HostPort, "0")))
			if err != nil {
				p.close()
				return nil, errorf(http.StatusInternalServerError, "cannot publish port %s of container %s: %v", name, c.name, err)
			}
			p.listeners = append(p.listeners, l)
			p.bound[name] = append(p.bound[name], portBinding{ip, strconv.Itoa(l.Addr().(*net.TCPAddr).Port)})
			go c.listen(l, port)
		}
	}
	return p, nil
}

// listen forwards the connections of a listener until that is closed.
func (c *container) listen(l net.Listener, port int) {
	defer context.AfterFunc(c.ctx, func() { _ = l.Close() })()
	for {
		conn, err := l.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil { // The process may have run out of descriptors.
			_ = backoff.Sleep(c.ctx, 100*time.Millisecond)
			continue
		}
		go func() {
			if err := c.forward(conn.(*net.TCPConn), port); transient(err) && c.ctx.Err() == nil && c.current().Running {
				c.s.Warn("a connection to port " + strconv.Itoa(port) + " of container " + c.name + " was reset: " + err.Error())
			}
		}()
	}
}

// forward connects a local connection to a port. If either side is cut short, the other sees a reset.
func (c *container) forward(local *net.TCPConn, port int) error {
	defer local.Close()
	ctx, cancel := context.WithCancel(c.ctx)
	defer cancel()
	_ = local.SetLinger(0) // fails only if it is closed already
	remote, err := retry(ctx, patience, func() (*client.PortConn, error) { return c.s.API.DialPort(ctx, c.sandbox.SandboxID, port) })
	if err != nil {
		return err
	}
	defer remote.Close()
	go func() {
		if _, err := io.Copy(remote, local); err == nil {
			_ = remote.CloseWrite() // never fails
		} else if !errors.Is(err, fault.PeerUnavailable) { // the other direction reports that
			cancel()
		}
	}()
	if _, err := io.Copy(local, remote); err != nil {
		return err
	}
	return local.SetLinger(-1)
}
