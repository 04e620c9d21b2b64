package access

import (
	"context"
	"fmt"
	"net/http"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
)

func (svc *Service) serveDirectory(r *http.Request) (resp client.DirectoryResponse, err error) {
	page, err := svc.listDirectory(r)
	if err != nil {
		return resp, err
	}
	resp = client.DirectoryResponse{Envelope: httpapi.OK(r, ""), Data: []client.DirectoryEntry{}}
	for _, e := range page.GetEntries() {
		entry := directoryEntry(e)
		resp.Data = append(resp.Data, entry)
		if page.GetMore() {
			resp.Next = entry.Name
		}
	}
	return resp, nil
}

func directoryEntry(e *hostpb.DirectoryEntry) client.DirectoryEntry {
	entry := client.DirectoryEntry{
		Name: e.GetName(), Type: e.GetType(), SizeBytes: e.GetSizeBytes(), Mode: fmt.Sprintf("%03o", e.GetMode()),
		Owner: e.GetOwner(), LinkTarget: e.GetLinkTarget(),
	}
	if e.GetModifiedAt() != nil {
		entry.ModifiedAt = httpapi.Timestamp(e.GetModifiedAt().AsTime())
	}
	return entry
}

func (svc *Service) listDirectory(r *http.Request) (*hostpb.ListDirectoryResponse, error) {
	q := r.URL.Query()
	if err := checkFileQuery(q); err != nil {
		return nil, err
	}
	limit, err := httpapi.ParseLimit(r)
	if err != nil {
		return nil, err
	}
	host, s, done, err := svc.use(r.Context(), q.Get("sandbox_id"))
	if err != nil {
		return nil, err
	}
	defer done()
	svc.Audit.RecordAccess(audit.For(r.Context(), s.Tenant), audit.ActionFileRead,
		q.Get("sandbox_id"), "path", q.Get("path"), "user", q.Get("user"))
	ctx, cancel := context.WithTimeout(r.Context(), queryTimeout)
	defer cancel()
	page, err := host.ListDirectory(ctx, &hostpb.ListDirectoryRequest{
		SandboxId: q.Get("sandbox_id"), Path: q.Get("path"), User: q.Get("user"), After: q.Get("cursor"),
		Limit: uint32(limit), // ParseLimit bounds it
	})
	return page, svc.Hosts.HintRetry(r.Context(), string(s.ID), hostconn.Error(ctx, err, s.HostID))
}
