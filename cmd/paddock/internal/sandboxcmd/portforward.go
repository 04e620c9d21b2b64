package sandboxcmd

import (
	"context"
	"errors"
	"io"
	"net"
	"strconv"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/fault"
)

// maxForwarded limits the concurrent connections of one port-forward.
const maxForwarded = 256

func portForwardCommand(a *cli.App) *cobra.Command {
	var address string
	c := &cobra.Command{
		Use: "port-forward SANDBOX [LOCAL:]PORT...", Short: "Forward local TCP ports to a sandbox", Args: cli.Args(2, -1),
		Long: `Forward local TCP ports to a sandbox until interrupted, and print the local addresses. LOCAL
defaults to PORT; 0 picks a free port. The sandbox is not idle while a connection is open.`,
		Example: "  paddock sandbox port-forward $id 8080 15432:5432",
		RunE: func(c *cobra.Command, args []string) error {
			var pairs []portPair
			for _, s := range args[1:] {
				p, err := parsePortPair(s)
				if err != nil {
					return err
				}
				pairs = append(pairs, p)
			}
			return a.WithSandbox(c.Context(), args[0], func(api *client.Client, id string) error {
				return portForward(c.Context(), a, api, id, address, pairs)
			})
		},
	}
	c.Flags().StringVar(&address, "listen", "127.0.0.1", "local address to listen on; anyone who can reach it can reach the sandbox's ports")
	return c
}

// portPair maps a local port to a sandbox port.
type portPair struct{ local, remote int }

func parsePortPair(s string) (p portPair, err error) {
	local, remote, two := strings.Cut(s, ":")
	if !two {
		remote = local
	}
	bad := fault.New(fault.InvalidInput, "port %.40q: write it as PORT or LOCAL:PORT; ports are 1 to 65535, and LOCAL may be 0", s)
	if p.remote, err = strconv.Atoi(remote); err != nil || p.remote < 1 || p.remote > 65535 {
		return p, bad
	}
	if p.local, err = strconv.Atoi(local); err != nil || p.local < 0 || p.local > 65535 {
		return p, bad
	}
	return p, nil
}

// portForward serves until ctx ends. Every address is bound before any is
// served.
func portForward(ctx context.Context, a *cli.App, api *client.Client, id, address string, pairs []portPair) (err error) {
	if _, err := api.GetSandbox(ctx, id); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	var work sync.WaitGroup
	defer func() { cancel(); work.Wait() }()
	var listeners []net.Listener
	defer func() {
		for _, l := range listeners {
			_ = l.Close() // shutting down
		}
	}()
	for _, p := range pairs {
		l, err := new(net.ListenConfig).Listen(ctx, "tcp", net.JoinHostPort(address, strconv.Itoa(p.local)))
		if errors.Is(err, errAddressInUse) {
			return fault.Wrap(fault.PortInUse, err, "local port %d", p.local)
		} else if err != nil {
			return fault.Wrap(fault.BadConfig, err, "cannot listen on %q", address)
		}
		listeners = append(listeners, l)
	}
	ends := make(chan error, len(pairs))
	slots := make(chan struct{}, maxForwarded)
	for i, p := range pairs {
		cli.Printf(a.Stdout, "%s -> %s:%d\n", listeners[i].Addr(), id, p.remote)
		work.Go(func() { ends <- acceptLoop(ctx, a, api, id, p.remote, listeners[i], slots, &work) })
	}
	select {
	case <-ctx.Done():
		return nil
	case err := <-ends:
		return err
	}
}

// acceptLoop forwards a listener's connections, and closes it when ctx is done.
func acceptLoop(ctx context.Context, a *cli.App, api *client.Client, id string, port int, l net.Listener, slots chan struct{}, work *sync.WaitGroup) error {
	defer context.AfterFunc(ctx, func() { _ = l.Close() })()
	for {
		select {
		case slots <- struct{}{}: // more wait in the listener's queue
		case <-ctx.Done():
			return nil
		}
		conn, err := l.Accept()
		if err != nil {
			<-slots
			if ctx.Err() != nil {
				return nil
			}
			return fault.Wrap(fault.Internal, err, "port %s", l.Addr())
		}
		work.Go(func() {
			defer func() { <-slots }()
			if err := forwardConn(ctx, api, id, port, conn); err != nil && ctx.Err() == nil {
				cli.Printf(a.Stderr, "connection: %v\n", err) // the other connections continue
			}
		})
	}
}

func setLinger(conn net.Conn, seconds int) {
	if tcp, ok := conn.(*net.TCPConn); ok {
		_ = tcp.SetLinger(seconds) // fails only if it is closed already
	}
}

func forwardConn(ctx context.Context, api *client.Client, id string, port int, conn net.Conn) error {
	defer conn.Close()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	remote, err := api.DialPort(ctx, id, port)
	if err != nil {
		return err
	}
	defer remote.Close()
	setLinger(conn, 0) // until the data is complete, closing tells the local program so with a reset
	var up sync.WaitGroup
	defer up.Wait()
	up.Go(func() {
		if _, err := io.Copy(remote, conn); err == nil {
			_ = remote.CloseWrite() // never fails
		} else if !errors.Is(err, fault.PeerUnavailable) { // the other direction reports that
			cancel() // abort, so that the sandbox does not see a clean EOF
		}
	})
	if _, err = io.Copy(conn, remote); err == nil {
		setLinger(conn, -1)
	}
	cancel() // the sandbox closed the connection
	if errors.Is(err, net.ErrClosed) || errors.Is(err, context.Canceled) {
		return nil
	}
	return err
}
