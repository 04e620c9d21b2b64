package gateway

import (
	"encoding/json"
	"io"
	"net/http"

	"github.com/paddock-dev/paddock/control/controlclient"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/workspaces/nodelink"
	"github.com/paddock-dev/paddock/internal/workspaces/supportpb"
)

func (g *Gateway) serveCheck(r *request) error {
	if r.Method != http.MethodPost || r.rest != "" || r.exec.input.GetDeliverRevision() == nil {
		return r.noRoute()
	}
	var saved nodelink.Result
	if err := json.NewDecoder(io.LimitReader(r.Body, 64<<10)).Decode(&saved); err != nil {
		return fault.Wrap(fault.InvalidInput, err, "read the Revision to check")
	}
	// Verifying a large Revision may take longer than callTimeout. The cloud role bounds it.
	permit, err := g.support.BeginCheck(r.Context(), &supportpb.BeginCheckRequest{
		Epoch: r.exec.Epoch, ExecutionId: r.exec.id, FinalCommit: saved.Commit, Bundle: encodeSaved(saved.Bundle), History: encodeSaved(saved.History),
	})
	if err != nil {
		return controlclient.DecodeError(err)
	}
	writeJSON(r.w, http.StatusOK, nodelink.CheckPermit{Run: permit.GetRun()})
	return nil
}
