package cubelet

import (
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/hostpb"
	"github.com/paddock-dev/paddock/internal/platform/serve"
)

const (
	forwardTime = 3 * time.Second // to open one connection
	// maxForwards bounds the connections of one sandbox that are carried at once.
	maxForwards = 1024
)

// Forward carries one connection to a TCP port of a sandbox.
func (s *Server) Forward(stream hostpb.HostService_ForwardServer) error {
	return serve.GRPCError(s.forward(stream))
}

func (s *Server) forward(stream hostpb.HostService_ForwardServer) error {
	first, err := stream.Recv()
	if err != nil {
		return fault.Wrap(fault.CallCancelled, err, "forward")
	}
	to := first.GetTarget()
	if to == nil || to.GetPort() < 1 || to.GetPort() > 65535 {
		return fault.New(fault.InvalidInput, "forward: the first message must name a sandbox and a port of 1 to 65535")
	}
	i, port, err := s.c.portOf(to.GetSandboxId(), to.GetGeneration(), to.GetPort())
	if err != nil {
		return err
	}
	if i.carried.Add(1) > maxForwards {
		i.carried.Add(-1)
		return fault.New(fault.ProxyBusy, "sandbox %s: %d connections are carried to it already", i.id, maxForwards)
	}
	defer i.carried.Add(-1)
	ctx, cancel := i.during(stream.Context())
	defer cancel()
	conn, err := port.dial(ctx, port.exposed || to.GetLoopback())
	if err != nil {
		return s.c.explain(i, err)
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })() // wakes the reads and writes below
	if err := stream.Send(&hostpb.ForwardResponse{Message: &hostpb.ForwardResponse_Opened{Opened: &hostpb.ForwardOpened{}}}); err != nil {
		return fault.Wrap(fault.CallCancelled, err, "forward")
	}
	said := make(chan error, 1)
	go func() { said <- takeIn(stream, conn) }() // ends with the stream, which ends with this call
	if err := giveOut(stream, conn); err != nil {
		return s.c.explain(i, err)
	}
	select {
	case err := <-said:
		return s.c.explain(i, err)
	case <-ctx.Done():
		return s.c.explain(i, fault.Wrap(fault.CallCancelled, ctx.Err(), "forward to sandbox %s", i.id))
	}
}

// portOf returns where a port of a sandbox is that others may reach.
func (c *Cubelet) portOf(id string, generation int64, port int32) (*instance, sandboxPort, error) {
	i, err := c.usable(id)
	if err != nil {
		return nil, sandboxPort{}, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	switch e := i.entry; {
	case generation != 0 && max(e.Generation, 1) != generation: // 0 is the first
		return nil, sandboxPort{}, fault.New(fault.StaleGeneration, "sandbox %s: life %d is meant, and it is in life %d", id, generation, e.Generation)
	case len(e.Ports) > 0 && port != guestPort && !slices.Contains(e.Ports, port):
		return nil, sandboxPort{}, fault.New(fault.PortClosed, "port %d of sandbox %s is not exposed", port, id)
	default:
		return i, sandboxPort{id: id, ip: e.Network.IP, number: int(port), exposed: slices.Contains(e.Ports, port), guest: i.guest}, nil
	}
}

// takeIn carries what the client sends into the sandbox until it sends no more.
func takeIn(stream hostpb.HostService_ForwardServer, conn *net.TCPConn) error {
	for {
		m, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			_ = conn.CloseWrite() // a port that is gone needs to hear it no more
			return nil
		}
		if err != nil {
			// Not the end of what it sends: the port must not take it for that.
			_ = conn.SetLinger(0) // never fails on an open connection
			_ = conn.Close()      // that is meant
			return fault.Wrap(fault.CallCancelled, err, "forward")
		}
		if _, err := conn.Write(m.GetData()); err != nil {
			return nil //nolint:nilerr // it takes no more: the other way tells why
		}
	}
}

// giveOut carries what the sandbox sends to the client until it sends no more.
func giveOut(stream hostpb.HostService_ForwardServer, conn *net.TCPConn) error {
	buffer := make([]byte, chunk)
	for {
		n, err := conn.Read(buffer)
		if n > 0 {
			if err := stream.Send(&hostpb.ForwardResponse{Message: &hostpb.ForwardResponse_Data{Data: buffer[:n]}}); err != nil {
				return fault.Wrap(fault.CallCancelled, err, "forward")
			}
		}
		if errors.Is(err, io.EOF) {
			if err := stream.Send(&hostpb.ForwardResponse{Message: &hostpb.ForwardResponse_Closed{Closed: true}}); err != nil {
				return fault.Wrap(fault.CallCancelled, err, "forward")
			}
			return nil
		}
		if err != nil {
			return fault.Wrap(fault.PortClosed, err, "the connection broke off")
		}
	}
}
