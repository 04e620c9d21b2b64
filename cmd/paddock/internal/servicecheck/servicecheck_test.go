package servicecheck

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
)

func TestSilentServersOfTenantsDelayNoCheckOfTheOperator(t *testing.T) {
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	silent := Check{Tenant: "acme", TenantRemedy: "ask the tenant", Try: func(ctx context.Context) (string, error) {
		<-ctx.Done()
		if errors.Is(ctx.Err(), context.DeadlineExceeded) {
			t.Error("the operator's check waited for this one")
		}
		return "", errors.New("please open my address")
	}}
	own := Check{Try: func(context.Context) (string, error) {
		stop()
		return "it works", nil
	}}
	results := Run(ctx, append(slices.Repeat([]Check{silent}, 3*maxParallel), own))
	for _, r := range results[:len(results)-1] {
		if r.Needed() || !strings.Contains(r.Detail, "acme") || strings.Contains(r.Detail, "please") || r.Remedy != silent.TenantRemedy {
			t.Errorf("a tenant's check gave %q and %q", r.Detail, r.Remedy)
		}
	}
}
