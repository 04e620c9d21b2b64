package access

import (
	"context"
	"errors"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

// holdInput counts the input of a call that may have to wait for its sandbox, until release is called. It
// never refuses a call to a sandbox that runs.
func (svc *Service) holdInput(ctx context.Context, id string, input ...any) (release func(), _ error) {
	release, refusal := httpapi.Calls.Borrow(ctx, httpapi.FootprintOf(input...).Heap)
	if refusal == nil {
		return release, nil
	}
	if err := spec.CheckSandboxID(id); err != nil {
		return release, err
	}
	if s, err := svc.DB.Sandbox(ctx, sandbox.ID(id)); err != nil || s.State == sandbox.Running {
		return release, err
	}
	return release, refusal
}

// holdPatience is short because the caller meanwhile has memory that commands for running sandboxes need.
const holdPatience = 10 * time.Second

// awaitHold is holdInput that gives the tenant's earlier wake-ups time to finish.
func (svc *Service) awaitHold(ctx context.Context, id string, input any) (release func(), err error) {
	deadline := time.Now().Add(holdPatience)
	for delays := backoff.New(10*time.Millisecond, 250*time.Millisecond); ; {
		release, err = svc.holdInput(ctx, id, input)
		if !errors.Is(err, fault.QueueFull) || time.Now().After(deadline) || delays.Wait(ctx) != nil {
			return release, err
		}
	}
}
