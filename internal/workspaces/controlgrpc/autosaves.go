package controlgrpc

import (
	"context"

	"github.com/paddock-dev/paddock/internal/workspaces/cloud"
	"github.com/paddock-dev/paddock/internal/workspaces/supportpb"
	ws "github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

func (s *server) BeginAutosave(ctx context.Context, r *supportpb.BeginAutosaveRequest) (*supportpb.BeginAutosaveResponse, error) {
	a, err := do(ctx, s, r, cloud.BeginAutosave{Execution: ws.ExecutionID(r.ExecutionId)})
	return &supportpb.BeginAutosaveResponse{Number: a.Number, BaseCommit: a.BaseCommit, Ref: a.Ref, BundleKey: a.BundleKey, HistoryKey: a.HistoryKey}, err
}

func (s *server) GrantAutosave(ctx context.Context, r *supportpb.GrantAutosaveRequest) (*supportpb.GrantAutosaveResponse, error) {
	grants, err := do(ctx, s, r, cloud.GrantAutosave{Execution: ws.ExecutionID(r.ExecutionId), Object: ws.StoredObject{Key: r.Key, SHA256: r.Sha256}})
	if err != nil {
		return nil, err
	}
	return &supportpb.GrantAutosaveResponse{Url: grants.List[0].URL, Headers: grants.List[0].Headers}, nil
}

func (s *server) FinishAutosave(ctx context.Context, r *supportpb.FinishAutosaveRequest) (*supportpb.FinishAutosaveResponse, error) {
	result := ws.AutosaveResult{Number: r.Number, Failure: r.Failure}
	if r.FinalCommit != "" {
		result.Work = &ws.Declaration{FinalCommit: r.FinalCommit, Bundle: decodeSaved(r.Bundle), History: decodeSaved(r.History)}
	}
	_, err := do(ctx, s, r, cloud.FinishAutosave{Execution: ws.ExecutionID(r.ExecutionId), AutosaveResult: result})
	return &supportpb.FinishAutosaveResponse{}, err
}

func decodeSaved(o *supportpb.AutosavedObject) ws.StoredObject {
	return ws.StoredObject{Key: o.GetKey(), Size: o.GetSize(), SHA256: o.GetSha256()}
}
