package access

import (
	"context"

	"github.com/paddock-dev/paddock/internal/master/lifecycle"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

// runningHost returns the host client and the row of a running sandbox.
func (svc *Service) runningHost(ctx context.Context, id string) (hostpb.HostServiceClient, sandbox.Sandbox, error) {
	if err := spec.CheckSandboxID(id); err != nil {
		return nil, sandbox.Sandbox{}, err
	}
	s, err := svc.DB.Sandbox(ctx, sandbox.ID(id))
	if err == nil && s.Moving() {
		s, err = svc.Lifecycle.AwaitMove(ctx, s.ID)
	}
	if err != nil {
		return nil, s, err
	}
	if s.State != sandbox.Running {
		return nil, s, lifecycle.StateError(s)
	}
	if err := lifecycle.CheckNotBuilding(ctx, s); err != nil {
		return nil, s, err
	}
	client, err := svc.Hosts.ClientByID(ctx, s.HostID)
	return client, s, err
}

// liveHost returns the host client of a sandbox that has not terminated.
func (svc *Service) liveHost(ctx context.Context, id string) (hostpb.HostServiceClient, host.ID, error) {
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
