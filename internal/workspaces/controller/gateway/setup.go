package gateway

import (
	"encoding/json"
	"io"
	"net/http"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/workspaces/nodelink"
	"github.com/paddock-dev/paddock/internal/workspaces/supportpb"
)

const cachedSetup = "the cached setup"

func (g *Gateway) serveSetup(r *request) error {
	e := r.exec
	if e.input.GetAgentSession() == nil || e.AdvanceSetup == nil {
		return r.noRoute()
	}
	ask := &supportpb.GrantSetupCacheRequest{Epoch: e.Epoch, ExecutionId: e.id}
	switch r.Method + " /" + r.rest {
	case "POST /":
		var step nodelink.SetupProgress
		if err := json.NewDecoder(io.LimitReader(r.Body, 4<<10)).Decode(&step); err != nil {
			return fault.Wrap(fault.InvalidInput, err, "read the progress of the setup")
		}
		access, err := e.AdvanceSetup(r.Context(), e.id, step)
		if err == nil {
			writeJSON(r.w, http.StatusOK, access)
		}
		return err
	case "POST /" + nodelink.SetupPreload:
		return g.servePreload(r)
	case "GET /cache":
		granted, err := call(r.Context(), g.setups.GrantSetupCache, ask)
		if err != nil {
			return err
		}
		return g.download(r, granted, cachedSetup)
	case "PUT /cache":
		if ask.Sha256, ask.Size = r.Header.Get(nodelink.HeaderSHA256), r.ContentLength; ask.Size <= 0 || ask.Size > maxObject {
			return fault.New(fault.ObjectTooLarge, "%s must have a size of at most %d GiB", cachedSetup, maxObject>>30)
		}
		granted, err := call(r.Context(), g.setups.GrantSetupCache, ask)
		if err != nil {
			return err
		}
		return g.put(r, granted, cachedSetup)
	case "DELETE /cache":
		_, err := call(r.Context(), g.setups.RemoveSetupCache, &supportpb.RemoveSetupCacheRequest{Epoch: e.Epoch, ExecutionId: e.id})
		return err
	}
	return r.noRoute()
}

// afterSetup denies a session access to a route while its setup runs.
func afterSetup(serve func(*request) error) func(*request) error {
	return func(r *request) error {
		if e := r.exec; e.AdmitModel != nil && e.input.GetAgentSession() != nil {
			if err := e.AdmitModel(r.Context(), e.id); err != nil {
				return err
			}
		}
		return serve(r)
	}
}
