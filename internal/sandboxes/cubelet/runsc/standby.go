package runsc

import (
	"context"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
)

// CreateStandby implements runtime.Driver. The sandbox's kernel keeps the global flags and the
// bundle of this command, and never sees those of the restore.
func (d *Driver) CreateStandby(ctx context.Context, s runtime.Sandbox) (runtime.Process, error) {
	p, err := d.run(ctx, d.installed(), s, "--restore-spec-validation=ignore", "create", "-bundle", bundle(s), "-pid-file", pidFile(s), s.ID)
	if err == nil {
		_ = d.call(ctx, s.ID, "PrepareRestore", struct{}{}, &struct{}{}) // without it, the restore only takes longer
	}
	return p, err
}

// Assign implements runtime.Driver.
func (d *Driver) Assign(ctx context.Context, s runtime.Sandbox) error {
	return d.call(ctx, s.ID, "Assign", map[string]any{"Limits": encodeLimits(s), "Hostname": s.Hostname}, &struct{}{})
}
