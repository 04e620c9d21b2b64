package lifecycle

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
)

// serveFind describes the sandbox that an ID, the end of an ID, or a name stands for.
func (svc *Service) serveFind(r *http.Request) (client.SandboxResponse, error) {
	ctx, ref := r.Context(), r.URL.Query().Get("ref")
	s, err := store.Read(ctx, svc.DB, func(tx *store.Tx) (sandbox.Sandbox, error) { return masterdb.FindSandbox(ctx, tx, ref) })
	return svc.sandboxResponse(r, "", s, err)
}

// Reuse makes a sandbox that has started usable, and restarts its idle timer. It resumes a paused one, and waits for
// room until deadline. An idle one stays asleep, since any use wakes it.
func (svc *Service) Reuse(ctx context.Context, s sandbox.Sandbox, deadline time.Time) (warnings []string, err error) {
	if !s.Idle() {
		r := resumer{svc: svc, id: s.ID, call: sandbox.Call{Purpose: sandbox.ForResume}}
		err = r.run(ctx)
		if (errors.Is(err, fault.NoCapacity) || errors.Is(err, fault.QuotaExceeded)) && !deadline.IsZero() {
			r = resumer{svc: svc, id: s.ID, call: sandbox.Call{Purpose: sandbox.ForResume, Patient: true}, deadline: deadline}
			err = r.run(ctx)
		}
		warnings = r.warnings
	}
	if err == nil && s.Lifecycle.Timeout > 0 {
		svc.recordActivity(ctx, s.ID)
	}
	return warnings, err
}
