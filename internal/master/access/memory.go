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

// reserveInputMemory counts the input of a call that may have to wait for its sandbox against its tenant's share of the
// master's memory, until release is called. It never refuses a call to a sandbox that runs.
func (svc *Service) reserveInputMemory(ctx context.Context, id string, input ...any) (release func(), _ error) {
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

// inputMemoryWait is short, because the waiting caller already uses memory that commands for running sandboxes need.
const inputMemoryWait = 10 * time.Second

// awaitInputMemory counts a waiting command against its tenant's share of the master's memory. If that share is used
// up, it retries for inputMemoryWait, because earlier wake-ups free theirs as they finish.
func (svc *Service) awaitInputMemory(ctx context.Context, id string, input any) (release func(), err error) {
	deadline := time.Now().Add(inputMemoryWait)
	for delays := backoff.New(10*time.Millisecond, 250*time.Millisecond); ; {
		release, err = svc.reserveInputMemory(ctx, id, input)
		if !errors.Is(err, fault.QueueFull) || time.Now().After(deadline) || delays.Wait(ctx) != nil {
			return release, err
		}
	}
}
