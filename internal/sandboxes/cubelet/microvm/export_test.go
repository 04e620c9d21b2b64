package microvm

import (
	"context"

	"github.com/paddock-dev/paddock/internal/platform/config"
)

// ReplaceQEMU makes the driver that of another host.
func (d *Driver) ReplaceQEMU(ctx context.Context, cfg config.MicroVM) (err error) {
	d.cfg.QEMU = cfg.QEMU
	d.Host, err = Inspect(ctx, cfg)
	return err
}

// CPUProperty asks a machine's QEMU, because its kernel reports only what it saw at the boot.
func (d *Driver) CPUProperty(ctx context.Context, id, name string) (value any, err error) {
	err = d.use(ctx, id, func(m *machine) error {
		return m.withMonitor(ctx, func(q *monitor) error {
			return q.execute("qom-get", map[string]any{"path": "/machine/unattached/device[0]", "property": name}, &value)
		})
	})
	return value, err
}
