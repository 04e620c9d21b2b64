package access

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strconv"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/hostpb"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/platform/serve"
)

const maxTail = 1 << 20 // lines

// serveLogs streams what a sandbox's first program wrote. A refusal before the
// first byte has its HTTP status; a stream that breaks off later is cut.
func (svc *Service) serveSandboxLogs(w http.ResponseWriter, r *http.Request) {
	if err := svc.sandboxLogs(w, r); err != nil {
		serve.WriteError(w, r, err)
	}
}

func (svc *Service) sandboxLogs(w http.ResponseWriter, r *http.Request) error {
	q := r.URL.Query()
	tail, follow := 0, false
	var err error
	if given := q.Get("tail"); given != "" {
		if tail, err = strconv.Atoi(given); err != nil || tail < 0 || tail > maxTail {
			return fault.New(fault.InvalidInput, "tail %.20q: 0 to %d lines", given, maxTail)
		}
	}
	if given := q.Get("follow"); given != "" {
		if follow, err = strconv.ParseBool(given); err != nil {
			return fault.New(fault.InvalidInput, "follow %.20q: must be true or false", given)
		}
	}
	client, at, err := svc.holder(r.Context(), q.Get("sandbox_id"))
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	stream, err := client.ReadLogs(ctx, &hostpb.ReadLogsRequest{SandboxId: q.Get("sandbox_id"), Tail: int32(tail), Follow: follow}) //nolint:gosec // checked: at most maxTail
	if err != nil {
		return hostconn.Error(ctx, err, at)
	}
	part, err := stream.Recv()
	if err != nil && !errors.Is(err, io.EOF) {
		return hostconn.Error(ctx, err, at)
	}
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	flush := http.NewResponseController(w)
	for err == nil {
		if _, gone := w.Write(part.GetData()); gone != nil || flush.Flush() != nil {
			return nil // the caller went away
		}
		part, err = stream.Recv()
	}
	if !errors.Is(err, io.EOF) {
		panic(http.ErrAbortHandler) // so that nobody takes what came for the whole
	}
	return nil
}
