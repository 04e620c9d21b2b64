package access

import (
	"context"

	"github.com/paddock-dev/paddock/internal/host"
	"github.com/paddock-dev/paddock/internal/hostpb"
	"github.com/paddock-dev/paddock/internal/master/lifecycle"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/sandbox"
)

// reach returns the host client of a sandbox that runs.
func (svc *Service) reach(ctx context.Context, id string) (hostpb.HostServiceClient, host.ID, error) {
	client, s, err := svc.find(ctx, id)
	return client, s.HostID, err
}

// find is reach with what the rows say of the sandbox.
func (svc *Service) find(ctx context.Context, id string) (hostpb.HostServiceClient, sandbox.Sandbox, error) {
	if err := spec.CheckSandboxID(id); err != nil {
		return nil, sandbox.Sandbox{}, err
	}
	s, err := svc.DB.Sandbox(ctx, sandbox.ID(id))
	if err != nil {
		return nil, s, err
	}
	if s.State != sandbox.Running {
		return nil, s, lifecycle.StateError(s)
	}
	f, err := svc.DB.Host(ctx, s.HostID)
	if err != nil {
		return nil, s, err
	}
	client, err := svc.Hosts.Client(f)
	return client, s, err
}

// holder returns the host client of a sandbox that has not ended.
func (svc *Service) holder(ctx context.Context, id string) (hostpb.HostServiceClient, host.ID, error) {
	if err := spec.CheckSandboxID(id); err != nil {
		return nil, "", err
	}
	s, err := svc.DB.Sandbox(ctx, sandbox.ID(id))
	if err != nil {
		return nil, "", err
	}
	if s.HostID == "" || s.State == sandbox.Terminating || s.State == sandbox.Terminated {
		return nil, "", lifecycle.StateError(s)
	}
	client, err := svc.Hosts.ClientByID(ctx, s.HostID)
	return client, s.HostID, err
}
