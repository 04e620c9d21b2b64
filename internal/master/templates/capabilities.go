package templates

import (
	"context"
	"slices"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// confinedCapabilities returns the capabilities that a template adds with runsc_only or microvm_only.
func confinedCapabilities(req client.FromImageRequest) []string {
	security := spec.TemplateSecurity(req.Overrides)
	if spec.OnlyDriver(security) == "" {
		return nil
	}
	privileges, _ := spec.Privileges(security) // normalizeSpec has validated it
	return sandbox.ExtraCapabilities(privileges.GetCapabilities())
}

// canRun reports whether a host offers a template's driver and allows its confined capabilities.
func canRun(req client.FromImageRequest, f host.Record) bool {
	return f.Offers(req.Driver) && sandbox.HasCapabilities(f.AllowedCapabilities(req.Driver), confinedCapabilities(req))
}

// checkCapabilities rejects a template whose confined capabilities no host allows, or that a host
// in its scope does not.
func checkCapabilities(ctx context.Context, tx *store.Tx, req client.FromImageRequest) error {
	needed := confinedCapabilities(req)
	if len(needed) == 0 {
		return nil
	}
	hosts, err := sandboxdb.ListHosts(ctx, tx)
	hosts = slices.DeleteFunc(hosts, func(f host.Record) bool { return !selects(req, f) })
	if err != nil || len(hosts) == 0 {
		return err
	}
	for _, f := range hosts {
		if len(req.DistributionScope) > 0 && !canRun(req, f) {
			return sandbox.CapabilitiesDenied(req.Driver, "host "+string(f.ID)+" does not allow", needed)
		}
	}
	if !slices.ContainsFunc(hosts, func(f host.Record) bool { return canRun(req, f) }) {
		return sandbox.CapabilitiesDenied(req.Driver, "no host allows", needed)
	}
	return nil
}

// inheritCapabilities gives a build the confined capabilities of its base, whose start command
// needs them, and the base's memory. The build's own settings take precedence.
func inheritCapabilities(req *client.FromImageRequest, base *client.ContainerOverride) {
	if spec.OnlyDriver(spec.TemplateSecurity(base)) == "" {
		return
	}
	o := copyOf(req.Overrides)
	if o.Security = copyOf(o.Security); o.Security.Capabilities != nil {
		return
	}
	o.Security.Capabilities = base.Security.Capabilities
	if o.Resources = copyOf(o.Resources); o.Resources.Mem == "" && base.Resources != nil {
		o.Resources.Mem = base.Resources.Mem
	}
	req.Overrides = o
}

// copyOf returns a shallow copy, or a zero value for nil.
func copyOf[T any](p *T) *T {
	if p == nil {
		return new(T)
	}
	return new(*p)
}
