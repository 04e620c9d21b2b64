package gateway

import (
	"encoding/json"
	"io"
	"net/http"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/workspaces/nodelink"
	"github.com/paddock-dev/paddock/internal/workspaces/supportpb"
)

func (g *Gateway) serveAutosave(r *request) error {
	switch post := r.Method == http.MethodPost; {
	case r.exec.input.GetAgentSession() == nil:
	case post && r.rest == nodelink.AutosaveBegin:
		return g.beginAutosave(r)
	case post && r.rest == nodelink.AutosaveFinish:
		return g.finishAutosave(r)
	case r.Method == http.MethodPut:
		return g.putAutosaved(r)
	}
	return r.noRoute()
}

func (g *Gateway) beginAutosave(r *request) error {
	a, err := call(r.Context(), g.support.BeginAutosave, &supportpb.BeginAutosaveRequest{Epoch: r.exec.Epoch, ExecutionId: r.exec.id})
	if err == nil {
		writeJSON(r.w, http.StatusOK, nodelink.AutosaveTicket{Number: a.GetNumber(), Deliver: nodelink.Deliver{
			SessionID: r.exec.id, BaseCommit: a.GetBaseCommit(), Ref: a.GetRef(), BundleKey: a.GetBundleKey(), HistoryKey: a.GetHistoryKey(),
		}})
	}
	return err
}

func (g *Gateway) putAutosaved(r *request) error {
	if r.ContentLength < 0 || r.ContentLength > maxObject {
		return fault.New(fault.ObjectTooLarge, "an autosave must have a size of at most %d GiB", maxObject>>30)
	}
	granted, err := call(r.Context(), g.support.GrantAutosave, &supportpb.GrantAutosaveRequest{
		Epoch: r.exec.Epoch, ExecutionId: r.exec.id, Key: r.rest, Sha256: r.Header.Get(nodelink.HeaderSHA256),
	})
	if err != nil {
		return err
	}
	return g.put(r, granted, "the autosave")
}

func (g *Gateway) finishAutosave(r *request) error {
	var result nodelink.AutosaveResult
	if err := json.NewDecoder(io.LimitReader(r.Body, 64<<10)).Decode(&result); err != nil {
		return fault.Wrap(fault.InvalidInput, err, "read the result of the autosave")
	}
	_, err := call(r.Context(), g.support.FinishAutosave, &supportpb.FinishAutosaveRequest{
		Epoch: r.exec.Epoch, ExecutionId: r.exec.id, Number: result.Number, Failure: result.Failure,
		FinalCommit: result.Commit, Bundle: encodeSaved(result.Bundle), History: encodeSaved(result.History),
	})
	return err
}

func encodeSaved(o *nodelink.Object) *supportpb.AutosavedObject {
	if o == nil {
		return nil
	}
	return &supportpb.AutosavedObject{Key: o.Key, Size: o.Size, Sha256: o.SHA256}
}
