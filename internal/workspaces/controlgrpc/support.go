package controlgrpc

import (
	"cmp"
	"context"
	"encoding/json"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/workspaces/cloud"
	"github.com/paddock-dev/paddock/internal/workspaces/forge"
	"github.com/paddock-dev/paddock/internal/workspaces/supportpb"
	ws "github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

// SupportService

func (s *server) GetDemand(ctx context.Context, r *supportpb.GetDemandRequest) (*supportpb.GetDemandResponse, error) {
	added, err := do(ctx, s, r, cloud.GetDemand{})
	return &supportpb.GetDemandResponse{AgentAdded: added}, err
}

func (s *server) GetWorkspaceSpec(ctx context.Context, r *supportpb.GetWorkspaceSpecRequest) (*supportpb.GetWorkspaceSpecResponse, error) {
	w, err := do(ctx, s, r, cloud.GetWorkspaceSpec{Workspace: ws.ID(r.WorkspaceId)})
	return &supportpb.GetWorkspaceSpecResponse{
		TenantId: string(w.Tenant), RunId: string(w.Run), Template: w.Template, CpuMillis: w.CPUMillis, MemoryBytes: w.MemoryBytes, Network: w.Network,
		DiskBytes: w.DiskBytes, AgentSha256: w.AgentSHA256, PreloadKey: s.Store.PreloadKey(ctx, w), TaskKey: w.TaskKey,
	}, err
}

func (s *server) GetRepository(ctx context.Context, r *supportpb.GetRepositoryRequest) (*supportpb.GetRepositoryResponse, error) {
	repo, err := do(ctx, s, r, cloud.GetRepository{Workspace: ws.ID(r.WorkspaceId)})
	out := &supportpb.GetRepositoryResponse{Url: repo.URL, Username: repo.Username, Password: repo.Password.Reveal()}
	if err == nil && repo.AppID != "" { // the private key stays in this role
		if out.Password, err = s.AppTokens.Get(ctx, forge.App{ID: repo.AppID, Key: out.Password}, repo.URL); out.Password == "" {
			out.Username = ""
		}
	}
	return out, err
}

func (s *server) GrantUploadedFile(ctx context.Context, r *supportpb.GrantUploadedFileRequest) (*supportpb.GrantUploadedFileResponse, error) {
	w, err := do(ctx, s, r, cloud.GetWorkspaceSpec{Workspace: ws.ID(r.WorkspaceId)})
	if err != nil {
		return nil, err
	}
	grant, err := s.Store.GrantUploadedFile(ctx, w.Tenant, r.Sha256)
	return &supportpb.GrantUploadedFileResponse{Url: grant.URL, Headers: grant.Headers}, err
}

func (s *server) GetModel(ctx context.Context, r *supportpb.GetModelRequest) (*supportpb.GetModelResponse, error) {
	m, err := do(ctx, s, r, cloud.GetSessionModel{Execution: ws.ExecutionID(r.ExecutionId)})
	return EncodeModel(m), err
}

// EncodeModel converts a model, including its key, to the message that the gateway uses.
func EncodeModel(m cloud.SessionModel) *supportpb.GetModelResponse {
	m.ModelSpec = m.Effective()
	return &supportpb.GetModelResponse{
		Protocol: string(m.Protocol), Url: m.URL, Model: m.Model, Key: m.Key.Reveal(),
		OperatorAdded: m.OperatorAdded, TokenBudget: m.TokenBudget, TokensUsed: m.TokensUsed,
		Provider: m.Provider, Api: m.API, BaseUrl: m.BaseURL, KeyHeader: m.KeyHeader,
		ContextSize: m.ContextSize, OutputLimit: m.OutputLimit, ImageInput: *m.ImageInput, AllowProviderTools: m.AllowProviderTools,
		Drop: m.Drop, Pass: m.Pass,
	}
}

func (s *server) RecordPassed(ctx context.Context, r *supportpb.RecordPassedRequest) (*supportpb.RecordPassedResponse, error) {
	_, err := do(ctx, s, r, cloud.RecordPassed{Execution: ws.ExecutionID(r.ExecutionId), Elements: r.Elements})
	return &supportpb.RecordPassedResponse{}, err
}

func (s *server) RecordModelUsage(ctx context.Context, r *supportpb.RecordModelUsageRequest) (*supportpb.RecordModelUsageResponse, error) {
	used, err := do(ctx, s, r, cloud.RecordModelUsage{
		Execution: ws.ExecutionID(r.ExecutionId), InputTokens: r.InputTokens, OutputTokens: r.OutputTokens, EstimatedTokens: r.EstimatedTokens,
	})
	return &supportpb.RecordModelUsageResponse{TokensUsed: used.Tokens()}, err
}

func (s *server) ReportFailure(ctx context.Context, r *supportpb.ReportFailureRequest) (*supportpb.ReportFailureResponse, error) {
	_, err := do(ctx, s, r, cloud.ReportFailure{Workspace: ws.ID(r.WorkspaceId), FailureReport: ws.FailureReport{
		Failure: ws.Failure{Code: r.Code, Message: r.Message, Remedy: r.Remedy}, Permanent: r.Permanent, LostSandbox: ws.SandboxID(r.LostSandboxId),
	}})
	return &supportpb.ReportFailureResponse{}, err
}

func (s *server) RecordEgress(ctx context.Context, r *supportpb.RecordEgressRequest) (*supportpb.RecordEgressResponse, error) {
	from, err := s.envelope(ctx, r)
	if err != nil {
		return nil, err
	}
	var log client.EgressLog
	if err := json.Unmarshal([]byte(cmp.Or(r.Log, "{}")), &log); err != nil {
		return nil, fault.Wrap(fault.InvalidInput, err, "the egress log")
	}
	return &supportpb.RecordEgressResponse{}, s.Store.RecordEgress(ctx, from, ws.ID(r.WorkspaceId), log)
}
