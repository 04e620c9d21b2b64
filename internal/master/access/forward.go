package access

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strconv"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/platform/wsstream"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
)

// serveForward proxies one connection to a sandbox's port. Without a WebSocket, an error before it
// opens sets the HTTP status, and a later one aborts the response.
func (svc *Service) serveForward(w http.ResponseWriter, r *http.Request) error {
	q := r.URL.Query()
	port, err := strconv.Atoi(q.Get("port"))
	switch {
	case r.Method == http.MethodPost && r.Header.Get("Content-Type") != roleapi.ContentForward:
		return fault.New(fault.InvalidInput, "content type %.100q: must be %s", r.Header.Get("Content-Type"), roleapi.ContentForward)
	case err != nil || port < 1 || port > 65535:
		return fault.New(fault.InvalidInput, "port %.20q: must be 1 to 65535", q.Get("port"))
	}
	return svc.Forward(w, r, q.Get("sandbox_id"), int32(port)) // The port was checked above.
}

// Forward connects a request to a sandbox's port. It returns an error only if nothing was sent to w yet.
func (svc *Service) Forward(w http.ResponseWriter, r *http.Request, sandboxID string, port int32) error {
	if r.Method != http.MethodPost {
		return svc.serveSocket(w, r, sandboxID, func(s *socket) error { return svc.forwardSocket(s, sandboxID, port) })
	}
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	stream, _, done, err := svc.openPort(ctx, sandboxID, port)
	if err != nil {
		return err
	}
	defer done()
	w.Header().Set(headerBuffering, "no")
	w.Header().Set("Content-Type", "application/octet-stream")
	w.WriteHeader(http.StatusOK)
	flush := http.NewResponseController(w)
	if flush.Flush() != nil {
		return nil // The client disconnected.
	}
	serve.AllowIdle(r)
	sent := make(chan struct{})
	go func() { // The end of this function waits for this goroutine.
		defer close(sent)
		if !sendData(stream, r.Body) {
			cancel() // The client disconnected.
		}
	}()
	defer func() {
		cancel()
		_ = flush.SetReadDeadline(time.Unix(1, 0)) // This interrupts the read.
		<-sent
	}()
	for {
		e, err := stream.Recv()
		if err != nil {
			panic(http.ErrAbortHandler) // A broken connection must not look closed.
		}
		if e.GetClosed() {
			return nil
		}
		if _, err := w.Write(e.GetData()); err != nil || flush.Flush() != nil {
			return nil //nolint:nilerr // the caller went away
		}
	}
}

// openPort connects to a sandbox's port until ctx ends. The sandbox is in use until done is called.
func (svc *Service) openPort(
	ctx context.Context, sandboxID string, port int32,
) (_ hostpb.HostService_ForwardClient, _ host.ID, done func(), _ error) {
	hostClient, s, done, err := svc.use(ctx, sandboxID)
	if err != nil {
		return nil, "", nil, err
	}
	stream, err := hostClient.Forward(ctx)
	if err == nil {
		target := &hostpb.ForwardTarget{SandboxId: sandboxID, Port: port, Loopback: true, AnyPort: true}
		err = stream.Send(&hostpb.ForwardRequest{Message: &hostpb.ForwardRequest_Target{Target: target}})
	}
	if err == nil || errors.Is(err, io.EOF) { // After io.EOF, Recv returns the cause.
		_, err = stream.Recv()
	}
	if err != nil {
		done()
		return nil, "", nil, hostconn.Error(ctx, err, s.HostID)
	}
	return stream, s.HostID, done, nil
}

// forwardSocket proxies a WebSocket until the port closes its side.
func (svc *Service) forwardSocket(s *socket, sandboxID string, port int32) error {
	stream, at, done, err := svc.openPort(s.ctx, sandboxID, port)
	if err != nil {
		return err
	}
	defer done()
	go s.handle(func(m message) error { // The receiving side reports a port that stopped accepting data.
		if m.EOF {
			_ = stream.CloseSend()
			return errInputEnded
		} else if len(m.input) > 0 {
			_ = stream.Send(&hostpb.ForwardRequest{Message: &hostpb.ForwardRequest_Data{Data: m.input}})
		}
		return nil
	})
	for err = s.Send(client.StreamMessage{Ready: &client.StreamReady{}}); err == nil; {
		e, failed := stream.Recv()
		switch {
		case errors.Is(failed, io.EOF):
			return fault.New(fault.PortNotOpen, "the connection was interrupted")
		case failed != nil:
			return hostconn.Error(s.ctx, failed, at)
		case e.GetClosed():
			_ = s.Send(client.StreamMessage{EOF: true}) // The client may have disconnected.
			return nil
		}
		err = s.SendData(wsstream.Output, e.GetData())
	}
	return errDisconnected
}

// sendData copies from to the stream, and reports whether from reached its end.
func sendData(stream hostpb.HostService_ForwardClient, from io.Reader) (complete bool) {
	buffer := make([]byte, chunkSize)
	for accepted := true; ; {
		n, err := from.Read(buffer)
		if n > 0 && accepted {
			// The receiving side reports a port that stopped accepting data.
			accepted = stream.Send(&hostpb.ForwardRequest{Message: &hostpb.ForwardRequest_Data{Data: buffer[:n]}}) == nil
		}
		if err == io.EOF { //nolint:errorlint // a body cut short ends otherwise, and must not look whole
			_ = stream.CloseSend() // Errors appear on the receiving side.
			return true
		}
		if err != nil {
			return false
		}
	}
}
