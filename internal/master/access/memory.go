package access

import (
	"context"

	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

// holdInput counts the first message of a socket, which may have to wait for its sandbox, until release is called. It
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
