package hostgrpc

import (
	"context"
	"errors"
	"io"
	"net"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/readbuf"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
)

// Forward proxies one connection to a TCP port of a sandbox.
func (s *Server) Forward(stream hostpb.HostService_ForwardServer) error {
	return serve.GRPCError(s.forward(stream))
}

func (s *Server) forward(stream hostpb.HostService_ForwardServer) error {
	first, err := stream.Recv()
	if err != nil {
		return fault.Wrap(fault.Cancelled, err, "forward")
	}
	to := first.GetTarget()
	if to == nil || to.GetPort() < 1 || to.GetPort() > 65535 {
		return fault.New(fault.InvalidInput, "forward: the first message must specify a sandbox and a port between 1 and 65535")
	}
	i, port, err := s.c.ExposedPort(to)
	if err != nil {
		return err
	}
	end, err := i.BeginForward()
	if err != nil {
		return err
	}
	defer end()
	ctx, cancel := i.Use(stream.Context())
	defer cancel()
	if err := i.CheckRunning(); err != nil { // an idle pause may have begun before the use
		return err
	}
	conn, err := port.Dial(ctx, port.Exposed || to.GetLoopback())
	if err != nil {
		return i.Explain(err)
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })() // interrupts the reads and writes below
	if err := stream.Send(&hostpb.ForwardResponse{Message: &hostpb.ForwardResponse_Opened{Opened: &hostpb.ForwardOpened{}}}); err != nil {
		return fault.Wrap(fault.Cancelled, err, "forward")
	}
	inputDone := make(chan error, 1)
	go func() { inputDone <- copyToSandbox(stream, conn) }() // ends with the stream, which ends with this call
	if err := copyToClient(stream, conn, i); err != nil {
		return i.Explain(err)
	}
	select {
	case err := <-inputDone:
		return i.Explain(err)
	case <-ctx.Done():
		return i.Explain(fault.Wrap(fault.Cancelled, ctx.Err(), "forward to sandbox %s", port.SandboxID))
	}
}

// copyToSandbox copies the client's data to conn until the client half-closes.
func copyToSandbox(stream hostpb.HostService_ForwardServer, conn *net.TCPConn) error {
	for {
		m, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			_ = conn.CloseWrite() // the server may have closed already
			return nil
		}
		if err != nil {
			// Reset the connection, so the server does not mistake the error for EOF.
			_ = conn.SetLinger(0) // never fails on an open connection
			_ = conn.Close()      // sends the reset
			return fault.Wrap(fault.Cancelled, err, "forward")
		}
		if _, err := conn.Write(m.GetData()); err != nil {
			return nil //nolint:nilerr // copyToClient reports why the server stopped reading
		}
	}
}

// copyToClient copies from conn to the client until EOF.
func copyToClient(stream hostpb.HostService_ForwardServer, conn *net.TCPConn, i *cubelet.Runner) error {
	var buffer readbuf.Buffer
	for {
		data, err := buffer.Read(conn, readbuf.Max)
		if len(data) > 0 {
			if err := stream.Send(&hostpb.ForwardResponse{Message: &hostpb.ForwardResponse_Data{Data: data}}); err != nil {
				return fault.Wrap(fault.Cancelled, err, "forward")
			}
		}
		// A killed server also closes its connections, which is not an orderly end.
		if errors.Is(err, io.EOF) && !i.Stopped() {
			if err := stream.Send(&hostpb.ForwardResponse{Message: &hostpb.ForwardResponse_Closed{Closed: true}}); err != nil {
				return fault.Wrap(fault.Cancelled, err, "forward")
			}
			return nil
		}
		if err != nil {
			return fault.Wrap(fault.PortNotOpen, err, "the connection was interrupted")
		}
	}
}
