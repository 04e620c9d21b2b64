package controlgrpc

import (
	"context"

	"github.com/paddock-dev/paddock/internal/workspaces/cloud"
	"github.com/paddock-dev/paddock/internal/workspaces/supportpb"
	ws "github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

func encodeEarlier(e ws.Earlier) *supportpb.Earlier {
	if e.HistoryKey == "" {
		return nil
	}
	return &supportpb.Earlier{Task: e.Task, Outcome: e.Outcome}
}

func (s *server) GrantHistory(ctx context.Context, r *supportpb.GrantHistoryRequest) (*supportpb.GrantHistoryResponse, error) {
	grants, err := do(ctx, s, r, cloud.GrantHistory{Execution: ws.ExecutionID(r.ExecutionId), Index: r.Index})
	if err != nil {
		return nil, err
	}
	return &supportpb.GrantHistoryResponse{Url: grants.List[0].URL, Headers: grants.List[0].Headers}, nil
}

func (s *server) SkipEarlier(ctx context.Context, r *supportpb.SkipEarlierRequest) (*supportpb.SkipEarlierResponse, error) {
	_, err := do(ctx, s, r, cloud.SkipEarlier{Execution: ws.ExecutionID(r.ExecutionId)})
	return &supportpb.SkipEarlierResponse{}, err
}
