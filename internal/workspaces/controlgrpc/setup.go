package controlgrpc

import (
	"context"

	"github.com/paddock-dev/paddock/internal/workspaces/cloud"
	"github.com/paddock-dev/paddock/internal/workspaces/supportpb"
	ws "github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

// SetupService

func (s *server) GetSessionOptions(ctx context.Context, r *supportpb.GetSessionOptionsRequest) (*supportpb.GetSessionOptionsResponse, error) {
	run, err := do(ctx, s, r, cloud.GetSessionRun{Execution: ws.ExecutionID(r.ExecutionId)})
	if err != nil {
		return nil, err
	}
	start := run.Options.Start
	servers, err := s.Store.OpenMCP(ctx, run)
	if err != nil {
		return nil, err
	}
	o := run.Options.Setup
	setup := &supportpb.Setup{
		Command: o.Command, Disabled: o.Disabled, NoCache: o.NoCache, Network: o.Network, NetworkInherited: o.NetworkInherited,
		CacheBytes: s.Store.SetupCacheBytes, Status: string(run.Setup.Status), AgentNetwork: run.Setup.AgentNetwork,
	}
	return &supportpb.GetSessionOptionsResponse{
		CommitterName: run.Options.Committer.Name, CommitterEmail: run.Options.Committer.Email,

		Start:      &supportpb.Start{Command: start.Command, Optional: start.Optional, OptionalSeconds: run.Options.OptionalStartSeconds()},
		McpServers: servers,
		Check:      encodeCheck(run.Options.CheckOptions), Earlier: encodeEarlier(run.Earlier),
		TenantId: string(run.Tenant), SilenceTimeoutSeconds: run.Options.SilenceSeconds, Setup: setup, Autosaves: s.Store.Objects != nil, KeepOpen: run.KeepsOpen(),
	}, nil
}

func (s *server) SkipStart(ctx context.Context, r *supportpb.SkipStartRequest) (*supportpb.SkipStartResponse, error) {
	_, err := do(ctx, s, r, cloud.SkipStart{Execution: ws.ExecutionID(r.ExecutionId)})
	return &supportpb.SkipStartResponse{}, err
}

func (s *server) RecordSetup(ctx context.Context, r *supportpb.RecordSetupRequest) (*supportpb.RecordSetupResponse, error) {
	_, err := do(ctx, s, r, cloud.RecordSetup{
		Execution: ws.ExecutionID(r.ExecutionId), Setup: ws.Setup{Status: ws.SetupStatus(r.Status), CacheKey: r.CacheKey, AgentNetwork: r.AgentNetwork},
	})
	return &supportpb.RecordSetupResponse{}, err
}

func (s *server) GrantSetupCache(ctx context.Context, r *supportpb.GrantSetupCacheRequest) (*supportpb.GrantSetupCacheResponse, error) {
	var grant ws.Grant
	run, err := do(ctx, s, r, cloud.GetSessionRun{Execution: ws.ExecutionID(r.ExecutionId)})
	switch {
	case err != nil:
	case r.Size == 0:
		grant, err = s.Store.GrantSetupDownload(ctx, run)
	default:
		grant, err = s.Store.GrantSetupUpload(ctx, run, r.Sha256, r.Size)
	}
	return &supportpb.GrantSetupCacheResponse{Url: grant.URL, Headers: grant.Headers}, err
}

func (s *server) RemoveSetupCache(ctx context.Context, r *supportpb.RemoveSetupCacheRequest) (*supportpb.RemoveSetupCacheResponse, error) {
	run, err := do(ctx, s, r, cloud.GetSessionRun{Execution: ws.ExecutionID(r.ExecutionId)})
	if err != nil {
		return nil, err
	}
	return &supportpb.RemoveSetupCacheResponse{}, s.Store.RemoveSetup(ctx, run)
}
