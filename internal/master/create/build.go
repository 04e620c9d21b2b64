package create

import (
	"cmp"
	"context"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/sandbox"
)

// CreateForBuild creates a sandbox for the principal of ctx, with a writable layer of the given
// size in place of the template's.
func (svc *Service) CreateForBuild(ctx context.Context, req client.SandboxCreateRequest, writable int64) (sandbox.Sandbox, error) {
	start := time.Now()
	s, _, _, err := svc.create(ctx, cmp.Or(auth.PrincipalOf(ctx).TenantName, "default"), req, writable)
	svc.observeCreate(start, err)
	return s, err
}
