package access

import (
	"context"
	"net/http"
	"net/url"
	"path"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

// removeTimeout is long because a tree may have millions of files.
const removeTimeout = 15 * time.Minute

func (svc *Service) serveFileInfo(r *http.Request) (client.FileInfoResponse, error) {
	resp, q := client.FileInfoResponse{Envelope: httpapi.OK(r, "")}, r.URL.Query()
	if err := checkFileQuery(q); err != nil {
		return resp, err
	}
	err := svc.callHost(r.Context(), q.Get("sandbox_id"), queryTimeout,
		func(ctx context.Context, host hostpb.HostServiceClient, s sandbox.Sandbox) error {
			svc.auditPath(ctx, s, audit.ActionFileRead, q, "operation", "info")
			found, err := host.StatFile(ctx, &hostpb.StatFileRequest{SandboxId: string(s.ID), Path: q.Get("path"), User: q.Get("user")})
			resp.Entry = directoryEntry(found.GetEntry())
			return err
		})
	return resp, err
}

func (svc *Service) serveRemove(r *http.Request) (client.Envelope, error) {
	resp, q := httpapi.OK(r, ""), r.URL.Query()
	recursive, err := httpapi.ParseBool(q, "recursive")
	if err != nil {
		return resp, err
	}
	if err := checkFileQuery(q); err != nil {
		return resp, err
	}
	// Paddock's guest refuses these too, but a custom envd would remove the directory that they lead to.
	switch name := path.Base(q.Get("path")); name {
	case "/":
		return resp, fault.New(fault.InvalidInput, "path '/' cannot be removed")
	case ".", "..":
		return resp, fault.New(fault.InvalidInput, "path %.200q ends in '%s': give the directory's own name", q.Get("path"), name)
	}
	operation := "remove"
	if recursive {
		operation = "remove_tree"
	}
	return resp, svc.callHost(r.Context(), q.Get("sandbox_id"), removeTimeout,
		func(ctx context.Context, host hostpb.HostServiceClient, s sandbox.Sandbox) error {
			svc.auditPath(ctx, s, audit.ActionFileWrite, q, "operation", operation)
			_, err := host.RemoveFile(ctx, &hostpb.RemoveFileRequest{
				SandboxId: string(s.ID), Path: q.Get("path"), User: q.Get("user"), Recursive: recursive,
			})
			return err
		})
}

func (svc *Service) serveMakeDirectory(r *http.Request) (client.Envelope, error) {
	resp, q := httpapi.OK(r, ""), r.URL.Query()
	if err := checkFileQuery(q); err != nil {
		return resp, err
	}
	return resp, svc.callHost(r.Context(), q.Get("sandbox_id"), queryTimeout,
		func(ctx context.Context, host hostpb.HostServiceClient, s sandbox.Sandbox) error {
			svc.auditPath(ctx, s, audit.ActionFileWrite, q, "operation", "mkdir")
			_, err := host.MakeDirectory(ctx, &hostpb.MakeDirectoryRequest{
				SandboxId: string(s.ID), Path: q.Get("path"), User: q.Get("user"),
			})
			return err
		})
}

func (svc *Service) auditPath(ctx context.Context, s sandbox.Sandbox, action string, q url.Values, detail ...string) {
	svc.Audit.RecordAccess(audit.For(ctx, s.Tenant), action, string(s.ID), append(detail, "path", q.Get("path"), "user", q.Get("user"))...)
}

func (svc *Service) servePaths(r *http.Request) (client.PathsResponse, error) {
	resp, q := client.PathsResponse{Envelope: httpapi.OK(r, "")}, r.URL.Query()
	if err := checkText(q, "user"); err != nil {
		return resp, err
	}
	err := svc.callHost(r.Context(), q.Get("sandbox_id"), queryTimeout,
		func(ctx context.Context, host hostpb.HostServiceClient, s sandbox.Sandbox) error {
			paths, err := host.GetPaths(ctx, &hostpb.GetPathsRequest{SandboxId: string(s.ID), User: q.Get("user")})
			resp.Home = paths.GetHome()
			resp.WorkingDir = paths.GetWorkingDir()
			return err
		})
	return resp, err
}
