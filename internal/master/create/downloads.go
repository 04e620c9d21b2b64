package create

import (
	"cmp"
	"context"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/store"
)

// checkDownloads rejects a recording while the key that protects the sandbox's CA is missing.
func (p *plan) checkDownloads(ctx context.Context, tx *store.Tx) error {
	if p.spec.Downloads == nil {
		return nil
	}
	return p.secrets.Keys.Check(ctx, tx)
}

// checkDownloadsOn rejects a host that cannot serve the sandbox's recording, or must not.
func (p *plan) checkDownloadsOn(f host.Record) error {
	switch {
	case p.spec.Downloads == nil:
		return nil
	case !f.CapabilitiesOf(p.spec.Driver).Downloads: // The scheduler may have used an older record of the host.
		return fault.New(fault.Unsupported, "host %s cannot record or replay downloads: %s", f.ID, host.UpgradeAdvice)
	case cmp.Or(p.spec.Driver, f.DefaultDriver) == host.DriverMicroVM && !p.caller.Grants.Drivers:
		// The host's kernel mounts a recording. Operators withhold this grant so that it mounts nothing that a microVM wrote.
		return p.caller.MissingGrant("recording or replaying downloads in a microVM", "drivers")
	}
	return nil
}
