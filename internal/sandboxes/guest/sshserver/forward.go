package sshserver

import (
	"context"
	"io"
	"net"
	"net/netip"
	"os"
	"strconv"
	"time"

	"golang.org/x/crypto/ssh"
)

const dialTimeout = 10 * time.Second

// tcpChannel describes a forwarded TCP connection (RFC 4254, section 7).
type tcpChannel struct {
	Host       string
	Port       uint32
	OriginHost string
	OriginPort uint32
}

// tcpBinding is the address of a remote forward.
type tcpBinding struct {
	Host string
	Port uint32
}

// socketPath starts each of OpenSSH's messages about Unix sockets.
type socketPath struct {
	Path     string
	Reserved []byte `ssh:"rest"`
}

func joinPort(host string, port uint32) string {
	return net.JoinHostPort(host, strconv.FormatUint(uint64(port), 10))
}

// serveLocalForward connects a channel of -L, -D or -W to its destination, as any process of the sandbox could.
func serveLocalForward(c ssh.NewChannel) {
	conn, err := dial(c)
	if err != nil {
		_ = c.Reject(ssh.ConnectionFailed, err.Error()) // the client may be gone
		return
	}
	defer conn.Close()
	if channel, requests, err := c.Accept(); err == nil {
		relay(conn, channel, requests)
	}
}

func dial(c ssh.NewChannel) (net.Conn, error) {
	dialer := net.Dialer{Timeout: dialTimeout}
	if c.ChannelType() == "direct-tcpip" {
		var to tcpChannel
		if err := ssh.Unmarshal(c.ExtraData(), &to); err != nil {
			return nil, err
		}
		return dialer.DialContext(context.Background(), "tcp", joinPort(to.Host, to.Port))
	}
	var to socketPath
	if err := ssh.Unmarshal(c.ExtraData(), &to); err != nil {
		return nil, err
	}
	return dialer.DialContext(context.Background(), "unix", to.Path)
}

// relay copies in both directions, with half-closes, until both have ended.
func relay(conn net.Conn, channel ssh.Channel, requests <-chan *ssh.Request) {
	defer channel.Close()
	sent := make(chan struct{})
	go func() {
		defer close(sent)
		_, _ = io.Copy(conn, channel) // the peer may stop reading and still respond
		if half, ok := conn.(interface{ CloseWrite() error }); ok {
			_ = half.CloseWrite() // the peer may be gone
		}
	}()
	go func() {
		ssh.DiscardRequests(requests) // returns when the channel is closed
		<-sent
		_ = conn.Close() // interrupts the copy below
	}()
	if _, err := io.Copy(channel, conn); err == nil && channel.CloseWrite() == nil {
		<-sent
	}
}

// remoteForwards has the listeners of -R, by the address that the client knows them by.
type remoteForwards struct {
	conn      ssh.Conn
	listeners map[string]net.Listener
}

// serveRemoteForwards responds to a connection's global requests until it ends. It refuses the unknown ones,
// which is also the response that a keepalive expects.
func serveRemoteForwards(conn ssh.Conn, requests <-chan *ssh.Request) {
	f := remoteForwards{conn, map[string]net.Listener{}}
	for r := range requests {
		_ = r.Reply(f.handle(r)) // the client may be gone
	}
	for address := range f.listeners {
		f.cancel(address)
	}
}

func (f remoteForwards) handle(r *ssh.Request) (ok bool, reply []byte) {
	var port tcpBinding
	var socket socketPath
	switch {
	case r.Type == "tcpip-forward" && ssh.Unmarshal(r.Payload, &port) == nil:
		return f.listenTCP(port)
	case r.Type == "cancel-tcpip-forward" && ssh.Unmarshal(r.Payload, &port) == nil:
		return f.cancel(joinPort(port.Host, port.Port)), nil
	case r.Type == "streamlocal-forward@openssh.com" && ssh.Unmarshal(r.Payload, &socket) == nil:
		return f.listenUnix(socket.Path), nil
	case r.Type == "cancel-streamlocal-forward@openssh.com" && ssh.Unmarshal(r.Payload, &socket) == nil:
		return f.cancel(socket.Path), nil
	}
	return false, nil
}

// listenTCP listens on loopback, whatever host the client requests: the public proxy reaches the
// sandbox's own address, and would lead to the client's machine.
func (f remoteForwards) listenTCP(b tcpBinding) (ok bool, reply []byte) {
	l, err := new(net.ListenConfig).Listen(context.Background(), "tcp4", joinPort("127.0.0.1", b.Port))
	if err != nil {
		return false, nil
	}
	if b.Port == 0 {
		b.Port = portOf(l.Addr())
		reply = ssh.Marshal(struct{ Port uint32 }{b.Port})
	}
	f.listeners[joinPort(b.Host, b.Port)] = l
	go f.accept(l, "forwarded-tcpip", func(c net.Conn) any { return tcpChannel{b.Host, b.Port, "127.0.0.1", portOf(c.RemoteAddr())} })
	return true, reply
}

func portOf(a net.Addr) uint32 {
	address, _ := netip.ParseAddrPort(a.String()) // it is a TCP socket's
	return uint32(address.Port())
}

// listenUnix creates a socket that only its user can connect to.
func (f remoteForwards) listenUnix(path string) bool {
	l, err := new(net.ListenConfig).Listen(context.Background(), "unix", path)
	if err != nil {
		return false
	}
	f.listeners[path] = l
	if os.Chmod(path, 0o600) != nil {
		f.cancel(path)
		return false
	}
	go f.accept(l, "forwarded-streamlocal@openssh.com", func(net.Conn) any { return struct{ Path, Reserved string }{Path: path} })
	return true
}

func (f remoteForwards) cancel(address string) bool {
	l, ok := f.listeners[address]
	delete(f.listeners, address)
	return ok && l.Close() == nil
}

// accept opens a channel to the client for each connection, until l is closed.
func (f remoteForwards) accept(l net.Listener, channelType string, describe func(net.Conn) any) {
	defer l.Close()
	for {
		conn, err := l.Accept()
		if err != nil {
			return
		}
		go func() {
			defer conn.Close()
			if channel, requests, err := f.conn.OpenChannel(channelType, ssh.Marshal(describe(conn))); err == nil {
				relay(conn, channel, requests)
			}
		}()
	}
}
