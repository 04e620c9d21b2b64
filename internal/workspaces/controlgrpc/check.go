package controlgrpc

import (
	"cmp"
	"context"

	"github.com/paddock-dev/paddock/internal/workspaces/cloud"
	"github.com/paddock-dev/paddock/internal/workspaces/supportpb"
	ws "github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

func encodeCheck(o ws.CheckOptions) *supportpb.Check {
	if o.Command == "" {
		return nil
	}
	return &supportpb.Check{Command: o.Command, TimeoutSeconds: cmp.Or(o.TimeoutSeconds, ws.DefaultCheckSeconds)}
}

func (s *server) BeginCheck(ctx context.Context, r *supportpb.BeginCheckRequest) (*supportpb.BeginCheckResponse, error) {
	run, err := do(ctx, s, r, cloud.BeginCheck{Execution: ws.ExecutionID(r.ExecutionId), Declaration: ws.Declaration{
		FinalCommit: r.FinalCommit, Bundle: decodeSaved(r.Bundle), History: decodeSaved(r.History),
	}})
	return &supportpb.BeginCheckResponse{Run: run}, err
}

func (s *server) FinishCheck(ctx context.Context, r *supportpb.FinishCheckRequest) (*supportpb.FinishCheckResponse, error) {
	_, err := do(ctx, s, r, cloud.FinishCheck{Execution: ws.ExecutionID(r.ExecutionId), CheckResult: ws.CheckResult{
		State: ws.CheckState(r.State), ExitCode: int(r.ExitCode), Milliseconds: r.Milliseconds, Output: r.Output,
	}})
	return &supportpb.FinishCheckResponse{}, err
}
