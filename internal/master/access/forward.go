package access

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strconv"
	"time"

	"github.com/paddock-dev/paddock/internal/cubeapi"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/hostpb"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/platform/serve"
)

// serveForward carries one connection to a port of a sandbox. A refusal has its
// HTTP status; what breaks off later ends the answer unfinished.
func (svc *Service) serveForward(w http.ResponseWriter, r *http.Request) {
	q := r.URL.Query()
	port, err := strconv.Atoi(q.Get("port"))
	switch {
	case r.Header.Get("Content-Type") != cubeapi.ContentForward:
		err = fault.New(fault.InvalidInput, "content type %.100q: must be %s", r.Header.Get("Content-Type"), cubeapi.ContentForward)
	case err != nil || port < 1 || port > 65535:
		err = fault.New(fault.InvalidInput, "port %.20q: must be 1 to 65535", q.Get("port"))
	default:
		err = svc.forward(w, r, q.Get("sandbox_id"), int32(port)) //nolint:gosec // it was checked
	}
	if err != nil {
		serve.WriteError(w, r, err)
	}
}

// forward carries one connection. An error means that nothing was sent to w yet.
func (svc *Service) forward(w http.ResponseWriter, r *http.Request, sandboxID string, port int32) error {
	client, id, done, err := svc.use(r.Context(), sandboxID)
	if err != nil {
		return err
	}
	defer done()
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	stream, err := client.Forward(ctx)
	if err != nil {
		return hostconn.Error(ctx, err, id)
	}
	target := &hostpb.ForwardTarget{SandboxId: sandboxID, Port: port, Loopback: true}
	if err := stream.Send(&hostpb.ForwardRequest{Message: &hostpb.ForwardRequest_Target{Target: target}}); err != nil && !errors.Is(err, io.EOF) {
		return hostconn.Error(ctx, err, id) // else the answer says why
	}
	if _, err := stream.Recv(); err != nil {
		return hostconn.Error(ctx, err, id)
	}
	w.Header().Set("Content-Type", "application/octet-stream")
	w.WriteHeader(http.StatusOK)
	flush := http.NewResponseController(w)
	if flush.Flush() != nil {
		return nil // the caller went away
	}
	serve.AllowIdle(r)
	sent := make(chan struct{})
	go func() { // waited for below
		defer close(sent)
		if !carry(stream, r.Body) {
			cancel() // who sends went away, and so does who reads
		}
	}()
	defer func() {
		cancel()
		_ = flush.SetReadDeadline(time.Unix(1, 0)) // wakes the read of what nobody takes any more
		<-sent
	}()
	for {
		e, err := stream.Recv()
		if err != nil {
			panic(http.ErrAbortHandler) // a connection that broke off must not look closed
		}
		if e.GetClosed() {
			return nil
		}
		if _, err := w.Write(e.GetData()); err != nil || flush.Flush() != nil {
			return nil //nolint:nilerr // the caller went away
		}
	}
}

// carry sends what comes on; whole is false when that broke off.
func carry(stream hostpb.HostService_ForwardClient, from io.Reader) (whole bool) {
	buffer := make([]byte, chunk)
	for taken := true; ; {
		n, err := from.Read(buffer)
		if n > 0 && taken {
			// A port that takes no more is told by the answers.
			taken = stream.Send(&hostpb.ForwardRequest{Message: &hostpb.ForwardRequest_Data{Data: buffer[:n]}}) == nil
		}
		if err == io.EOF { //nolint:errorlint // a body cut short ends otherwise, and must not look whole
			_ = stream.CloseSend() // it only says that no more comes
			return true
		}
		if err != nil {
			return false
		}
	}
}
