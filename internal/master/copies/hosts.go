package copies

import (
	"context"
	"errors"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/platform/periodic"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// WhileRegistered runs a transfer with a host, and cancels it if an operator removes the host.
func (svc *Service) WhileRegistered(ctx context.Context, id host.ID, do func(context.Context, host.Record) error) error {
	f, err := svc.DB.Host(ctx, id)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer periodic.Start(ctx, svc.Interval, func(ctx context.Context) {
		if _, err := svc.DB.Host(ctx, id); errors.Is(err, fault.HostUnknown) {
			cancel(fault.New(fault.HostUnreachable, "host %s was removed", id))
		}
	})()
	if err = do(ctx, f); err != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// Responsive returns a host's row, unless the host has stopped sending heartbeats.
func (svc *Service) Responsive(ctx context.Context, id host.ID) (host.Record, error) {
	return store.Read(ctx, svc.DB, func(tx *store.Tx) (host.Record, error) {
		f, err := sandboxdb.GetHost(ctx, tx, id)
		if err == nil && host.HealthOf(f, tx.Now, svc.HostStaleAfter) == host.Unknown {
			err = fault.New(fault.HostUnreachable, "host %s sends no heartbeats", id)
		}
		return f, err
	})
}

// AskHost returns what a host reports of a sandbox. Any failure to get an answer is fault.HostUnreachable.
func (svc *Service) AskHost(ctx context.Context, on host.ID, id sandbox.ID) (*hostpb.Sandbox, error) {
	f, err := svc.Responsive(ctx, on)
	if err != nil {
		return nil, err
	}
	resp, err := hostconn.Call(ctx, svc.Hosts, f, hostpb.HostServiceClient.GetSandbox, &hostpb.GetSandboxRequest{SandboxId: string(id)})
	if err != nil && ctx.Err() == nil && !errors.Is(err, fault.SandboxNotFound) && !errors.Is(err, fault.HostUnreachable) {
		err = fault.Wrap(fault.HostUnreachable, err, "host %s", on)
	}
	return resp.GetSandbox(), err
}
