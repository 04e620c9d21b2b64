package main

import (
	"context"
	"errors"
	"io"
	"net"
	"strconv"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/internal/cubeapi"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/serve"
)

// maxForwarded bounds the connections of one port-forward at once.
const maxForwarded = 256

func (a *app) portForwardCommand() *cobra.Command {
	var address string
	c := &cobra.Command{
		Use: "port-forward SANDBOX [LOCAL:]PORT...", Short: "Reach TCP ports of a sandbox at ports of this machine", Args: args(2, -1),
		Long: "Reach TCP ports of a sandbox at ports of this machine, until it is interrupted. LOCAL is the port here, by default the same;\n" +
			"0 takes any that is free. The addresses are printed. While a connection is open the sandbox counts as used.",
		RunE: func(c *cobra.Command, given []string) error {
			var pairs []portPair
			for _, s := range given[1:] {
				p, err := portPairOf(s)
				if err != nil {
					return err
				}
				pairs = append(pairs, p)
			}
			return a.with(func(api *cubeapi.Client) error { return a.portForward(c.Context(), api, given[0], address, pairs) })
		},
	}
	c.Flags().StringVar(&address, "listen", "127.0.0.1", "address of this machine to listen on; who reaches it reaches the sandbox")
	return c
}

// portPair is a port of this machine and the port of the sandbox behind it.
type portPair struct{ local, remote int }

func portPairOf(s string) (p portPair, err error) {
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
func (a *app) portForward(ctx context.Context, api *cubeapi.Client, id, address string, pairs []portPair) (err error) {
	if _, err := api.Sandbox(ctx, id); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	var work sync.WaitGroup
	defer func() { cancel(); work.Wait() }()
	var listeners []net.Listener
	defer func() {
		for _, l := range listeners {
			_ = l.Close() // nobody is served by it any more
		}
	}()
	for _, p := range pairs {
		l, err := serve.Listen(ctx, "", net.JoinHostPort(address, strconv.Itoa(p.local)))
		if err != nil {
			return err
		}
		listeners = append(listeners, l)
	}
	ends := make(chan error, len(pairs))
	slots := make(chan struct{}, maxForwarded)
	for i, p := range pairs {
		printf(a.stdout, "%s -> %s:%d\n", listeners[i].Addr(), id, p.remote)
		work.Go(func() { ends <- a.carryAll(ctx, api, id, p.remote, listeners[i], slots, &work) })
	}
	select {
	case <-ctx.Done():
		return nil
	case err := <-ends:
		return err
	}
}

// carryAll carries the connections of one listener, which it closes with ctx.
func (a *app) carryAll(ctx context.Context, api *cubeapi.Client, id string, port int, l net.Listener, slots chan struct{}, work *sync.WaitGroup) error {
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
			return fault.Wrap(fault.Bug, err, "port %s", l.Addr())
		}
		work.Go(func() {
			defer func() { <-slots }()
			if err := carryOne(ctx, api, id, port, conn); err != nil && ctx.Err() == nil {
				a.complain(err)
			}
		})
	}
}

// complain tells of one connection that failed; the others go on.
func (a *app) complain(err error) { printf(a.stderr, "connection: %v\n", err) }

func carryOne(ctx context.Context, api *cubeapi.Client, id string, port int, conn net.Conn) error {
	defer conn.Close()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	far, err := api.Forward(ctx, id, port)
	if err != nil {
		return err
	}
	defer far.Close()
	var up sync.WaitGroup
	defer up.Wait()
	up.Go(func() {
		if _, err := io.Copy(far, conn); err != nil {
			cancel() // it broke off: the port must not take it for an end
			return
		}
		_ = far.CloseWrite() // never fails
	})
	_, err = io.Copy(conn, far)
	cancel() // the port has closed it, and takes no more
	if errors.Is(err, net.ErrClosed) || errors.Is(err, context.Canceled) {
		return nil
	}
	return err
}
