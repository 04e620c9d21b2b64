package access

import (
	"context"
	"net/http"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
)

func (svc *Service) serveEgress(r *http.Request) (resp client.EgressLogResponse, err error) {
	id := r.URL.Query().Get("sandbox_id")
	host, at, err := svc.liveHost(r.Context(), id)
	if err != nil {
		return resp, err
	}
	ctx, cancel := context.WithTimeout(r.Context(), hostconn.CallTimeout)
	defer cancel()
	log, err := host.GetEgressLog(ctx, &hostpb.GetEgressLogRequest{SandboxId: id})
	resp.Envelope = httpapi.OK(r, "")
	resp.Entries = []client.EgressEntry{}
	resp.Dropped = log.GetDropped()
	for _, e := range log.GetEntries() {
		entry := client.EgressEntry{
			Name: e.GetName(), Port: e.GetPort(), Protocol: e.GetProtocol(), Verdict: e.GetVerdict(), Reason: e.GetReason(),
			Count: e.GetConnections(), SentBytes: e.GetSentBytes(), ReceivedBytes: e.GetReceivedBytes(), Secrets: e.GetSecrets(),
			Download: e.GetDownload(), URL: e.GetUrl(),
			FirstAt: httpapi.Timestamp(e.GetFirstAt().AsTime()), LastAt: httpapi.Timestamp(e.GetLastAt().AsTime()),
		}
		if netpolicy.IsDestination(e.GetAllowOut()) { // Users paste it into a shell.
			entry.AllowOut = e.GetAllowOut()
		}
		resp.Entries = append(resp.Entries, entry)
	}
	return resp, hostconn.Error(r.Context(), err, at)
}
