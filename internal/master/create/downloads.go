package create

import (
	"cmp"
	"context"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/installdb"
)

// checkDownloads rejects a recording while a master may still start that would not deliver the sandbox's CA.
func (p *plan) checkDownloads(ctx context.Context, tx *store.Tx) error {
	if p.spec.Downloads == nil {
		return nil
	}
	if i, err := installdb.Get(ctx, tx); err != nil || i.FinalizedStep < installdb.StepDownloads {
		return cmp.Or(err, fault.New(fault.UpgradeNotFinalized, "record or replay downloads"))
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
