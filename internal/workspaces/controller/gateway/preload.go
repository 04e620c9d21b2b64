package gateway

import (
	"archive/tar"
	"context"
	"encoding/json"
	"io"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/workspaces/nodelink"
	"github.com/paddock-dev/paddock/internal/workspaces/supportpb"
)

// Preload is the input of a checkpoint for runs. It comes from the object store, not from a sandbox.
type Preload struct {
	gateway *Gateway
	files   []preloadFile
}

type preloadFile struct {
	name    string
	granted grant
}

// HasSetup reports whether there is a cached setup besides the agent package.
func (p Preload) HasSetup() bool { return len(p.files) > 1 }

func (g *Gateway) servePreload(r *request) error {
	ctx, e := r.Context(), r.exec
	var ask nodelink.Preload
	if err := json.NewDecoder(io.LimitReader(r.Body, 4<<10)).Decode(&ask); err != nil {
		return fault.Wrap(fault.InvalidInput, err, "read the request for a checkpoint")
	}
	spec, err := call(ctx, g.support.GetWorkspaceSpec, &supportpb.GetWorkspaceSpecRequest{Epoch: e.Epoch, WorkspaceId: e.WorkspaceID})
	if err != nil || spec.GetPreloadKey() == "" || e.Preload == nil {
		return err
	}
	agent, err := call(ctx, g.support.GrantUploadedFile, &supportpb.GrantUploadedFileRequest{Epoch: e.Epoch, WorkspaceId: e.WorkspaceID, Sha256: spec.GetAgentSha256()})
	if err != nil {
		return err
	}
	p := Preload{g, []preloadFile{{nodelink.PreloadPackage + spec.GetAgentSha256(), agent}}}
	if ask.Inputs != "" {
		// Inputs other than the session's close the cache, so an entry cannot pose as another.
		if _, err := e.AdvanceSetup(ctx, e.id, nodelink.SetupProgress{Status: nodelink.SetupRunning, Inputs: ask.Inputs}); err != nil {
			return err
		}
		setup, err := call(ctx, g.setups.GrantSetupCache, &supportpb.GrantSetupCacheRequest{Epoch: e.Epoch, ExecutionId: e.id})
		if err != nil {
			return err
		}
		p.files = append(p.files, preloadFile{nodelink.PreloadSetup + ask.Inputs, setup})
	}
	e.Preload(p)
	return nil
}

// WriteArchive downloads the files into a tar archive.
func (p Preload) WriteArchive(ctx context.Context, w io.Writer) error {
	out := tar.NewWriter(w)
	for _, f := range p.files {
		resp, err := p.gateway.openGranted(ctx, f.granted, "a file to preload")
		if err != nil {
			return err
		}
		if err = out.WriteHeader(&tar.Header{Name: f.name, Size: resp.ContentLength}); err == nil {
			_, err = io.Copy(out, resp.Body)
		}
		if resp.Body.Close(); err != nil {
			return err
		}
	}
	return out.Close()
}
