package access

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strconv"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/platform/wsstream"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
)

const maxTail = 1 << 20 // lines

// serveSandboxLogs streams the output of a sandbox's start command. An error before the first byte
// sets the HTTP status; a later one aborts the response.
func (svc *Service) serveSandboxLogs(w http.ResponseWriter, r *http.Request) error {
	q := r.URL.Query()
	var tail int
	var err error
	if given := q.Get("tail"); given != "" {
		if tail, err = strconv.Atoi(given); err != nil || tail < 0 || tail > maxTail {
			return fault.New(fault.InvalidInput, "tail %.20q: must be 0 to %d lines", given, maxTail)
		}
	}
	follow, err := httpapi.ParseBool(q, "follow")
	if err != nil {
		return err
	}
	// tail is at most maxTail.
	request := &hostpb.ReadLogsRequest{SandboxId: q.Get("sandbox_id"), Tail: int32(tail), Follow: follow}
	if wsstream.Requested(r) {
		return svc.serveSocket(w, r, request.SandboxId, func(s *socket) error { return svc.logSocket(s, request) })
	}
	client, at, err := svc.liveHost(r.Context(), request.SandboxId)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	stream, err := client.ReadLogs(ctx, request)
	if err != nil {
		return hostconn.Error(ctx, err, at)
	}
	part, err := stream.Recv()
	if err != nil && !errors.Is(err, io.EOF) {
		return hostconn.Error(ctx, err, at)
	}
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.Header().Set(headerBuffering, "no")
	flush := http.NewResponseController(w)
	for err == nil {
		if _, gone := w.Write(part.GetData()); gone != nil || flush.Flush() != nil {
			return nil // The client disconnected.
		}
		part, err = stream.Recv()
	}
	if !errors.Is(err, io.EOF) {
		panic(http.ErrAbortHandler) // Truncated output must not look complete.
	}
	return nil
}

func (svc *Service) logSocket(s *socket, request *hostpb.ReadLogsRequest) error {
	hostClient, at, err := svc.liveHost(s.ctx, request.GetSandboxId())
	if err != nil {
		return err
	}
	stream, err := hostClient.ReadLogs(s.ctx, request)
	if err != nil {
		return hostconn.Error(s.ctx, err, at)
	}
	go s.handle(func(message) error { return errInputEnded })
	for err = s.Send(client.StreamMessage{Ready: &client.StreamReady{}}); err == nil; {
		part, failed := stream.Recv()
		if errors.Is(failed, io.EOF) {
			_ = s.Send(client.StreamMessage{EOF: true}) // The client may have disconnected.
			return nil
		} else if failed != nil {
			return hostconn.Error(s.ctx, failed, at)
		}
		err = s.SendData(wsstream.Output, part.GetData())
	}
	return errDisconnected
}
