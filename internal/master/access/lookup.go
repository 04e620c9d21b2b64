package access

import (
	"context"

	"github.com/paddock-dev/paddock/internal/master/lifecycle"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
)

// runningHost returns the host client and the row of a running sandbox, which it wakes if need be. No idle
// pause begins until release is called.
func (svc *Service) runningHost(ctx context.Context, id string, check wakeCheck) (client hostpb.HostServiceClient, s sandbox.Sandbox, release func(), err error) {
	if err := spec.CheckSandboxID(id); err != nil {
		return nil, s, nil, err
	}
	if s, release, err = svc.Lifecycle.Hold(ctx, sandbox.ID(id), sandbox.ForUse, check); err != nil {
		return nil, s, nil, err
	}
	if err = lifecycle.CheckNotBuilding(ctx, s); err == nil {
		client, err = svc.Hosts.ClientByID(ctx, s.HostID)
	}
	if err != nil {
		release()
	}
	return client, s, release, err
}

// use is runningHost, and also keeps the sandbox from timing out until done is called.
func (svc *Service) use(ctx context.Context, id string) (_ hostpb.HostServiceClient, _ sandbox.Sandbox, done func(), _ error) {
	return svc.useIf(ctx, id, nil)
}

// wakeCheck can refuse a call before it wakes a sandbox.
type wakeCheck = func(*store.Tx, sandbox.Sandbox) error

func (svc *Service) useIf(ctx context.Context, id string, check wakeCheck) (_ hostpb.HostServiceClient, _ sandbox.Sandbox, done func(), _ error) {
	client, s, release, err := svc.runningHost(ctx, id, check)
	if err != nil {
		return nil, s, nil, err
	}
	stop := svc.Lifecycle.KeepAlive(ctx, s)
	return client, s, func() { stop(); release() }, nil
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
	if s.Evicted() { // its logs are in its copy
		if err := svc.Lifecycle.EnsureHost(ctx, s.ID); err != nil {
			return nil, "", err
		}
		if s, err = svc.DB.Sandbox(ctx, s.ID); err != nil {
			return nil, "", err
		}
	}
	if s.HostID == "" || s.State == sandbox.Terminating || s.State == sandbox.Terminated {
		return nil, "", lifecycle.StateError(s)
	}
	client, err := svc.Hosts.ClientByID(ctx, s.HostID)
	return client, s.HostID, err
}
