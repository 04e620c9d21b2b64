package access

import (
	"context"
	"time"

	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/lifecycle"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

// runningHost returns the host client and the row of a running sandbox, which it wakes if need be. No idle
// pause begins until release is called.
func (svc *Service) runningHost(
	ctx context.Context, id string,
) (client hostpb.HostServiceClient, s sandbox.Sandbox, release func(), err error) {
	if err := spec.CheckSandboxID(id); err != nil {
		return nil, s, nil, err
	}
	if s, release, err = svc.Lifecycle.KeepAwake(ctx, sandbox.ID(id), sandbox.ForUse, nil); err != nil {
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
	client, s, release, err := svc.runningHost(ctx, id)
	if err != nil {
		return nil, s, nil, err
	}
	stop := svc.Lifecycle.KeepAlive(ctx, s)
	return client, s, func() {
		stop()
		release()
	}, nil
}

// queryTimeout bounds a call that a guest answers at once.
const queryTimeout = 30 * time.Second

// callHost wakes a sandbox if need be, and then gives call the time limit for a request to its host.
// call returns that request's error as it is.
func (svc *Service) callHost(
	ctx context.Context, id string, limit time.Duration, call func(context.Context, hostpb.HostServiceClient, sandbox.Sandbox) error,
) error {
	client, s, done, err := svc.use(ctx, id)
	if err == nil {
		defer done()
		limited, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		err = hostconn.Error(limited, call(limited, client, s), s.HostID)
	}
	return svc.Hosts.HintRetry(ctx, id, err)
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
	if s.Evicted() { // An evicted sandbox has its logs in its copy, so it must first return to a host.
		err := svc.Lifecycle.WithHost(ctx, s.ID, func(installed sandbox.Sandbox) error {
			s = installed
			return nil
		})
		if err != nil {
			return nil, "", err
		}
	}
	if s.HostID == "" || s.State == sandbox.Terminating || s.State == sandbox.Terminated {
		return nil, "", lifecycle.StateError(s)
	}
	client, err := svc.Hosts.ClientByID(ctx, s.HostID)
	return client, s.HostID, err
}
