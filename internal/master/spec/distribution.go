package spec

import (
	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
)

// NormalizeDistribution validates a template's distribution. Eager is stored as "", as it is in the
// requests of older templates.
func NormalizeDistribution(r *client.FromImageRequest) error {
	switch r.Distribution {
	case client.DistributionEager:
		r.Distribution = ""
	case client.DistributionAuto:
		r.Distribution = client.DistributionOnDemand
	case "", client.DistributionOnDemand:
	default:
		return fault.New(fault.InvalidInput, "distribution %.64q: must be eager, on_demand or auto", r.Distribution)
	}
	return nil
}

// OnDemand reports whether hosts fetch a template at first use.
func OnDemand(r client.FromImageRequest) bool { return r.Distribution == client.DistributionOnDemand }
