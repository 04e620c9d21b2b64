package access

import (
	"context"
	"net/http"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
)

func (svc *Service) servePreload(r *http.Request) (resp client.Envelope, _ error) {
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel() // An interrupted upload must not look complete.
	q := r.URL.Query()
	host, s, done, err := svc.use(ctx, q.Get("sandbox_id"))
	if err != nil {
		return resp, err
	}
	done() // The sandbox only selects the host and the kind of checkpoint.
	stream, err := host.Preload(ctx)
	if err != nil {
		return resp, hostconn.Error(ctx, err, s.HostID)
	}
	if stream.Send(&hostpb.PreloadRequest{SandboxId: string(s.ID), OnlyIfShared: q.Get("only_if_shared") == "true"}) == nil {
		if err := sendChunks(r.Body, func(b []byte) bool { return stream.Send(&hostpb.PreloadRequest{Data: b}) == nil }); err != nil {
			return resp, fault.Wrap(fault.Cancelled, err, "upload of the files to preload")
		}
	}
	_, err = stream.CloseAndRecv() // This returns the cause of a failed send.
	return httpapi.OK(r, ""), hostconn.Error(ctx, err, s.HostID)
}
