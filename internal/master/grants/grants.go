// Package grants checks that a tenant may start a sandbox with the host, driver, host mounts,
// capabilities, GPUs and private networks that its request and its template ask for.
package grants

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/sandboxes/scheduler"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/installdb"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/store/tenantdb"
	"github.com/paddock-dev/paddock/internal/templates/template"
	"github.com/paddock-dev/paddock/internal/tenant"
)

// CheckCreate returns fault.PermissionDenied unless the caller may create a sandbox. r includes what
// it has inherited from a snapshot, at is that snapshot's host, if any, and e is the merged policy.
func CheckCreate(ctx context.Context, tx *store.Tx, r client.SandboxCreateRequest, d template.Definition, at host.ID, e *hostpb.Egress) error {
	if err := checkGPUsKnown(ctx, tx, nil, r.Containers); err != nil {
		return err
	}
	p := auth.PrincipalOf(ctx)
	if p.IsOperator() {
		return nil
	}
	t, err := chargedSpec(p, d)
	if err != nil {
		return err
	}
	annotations := r.Annotations
	if t.Overrides != nil {
		annotations = spec.MergeAnnotations(r.Annotations, t.Overrides.Annotations)
	}
	if strings.EqualFold(annotations[client.AnnotationForce], "true") {
		return fault.New(fault.PermissionDenied, "annotation %s needs an operator key", client.AnnotationForce)
	}
	if what := hostChoice(r, annotations); what != "" && !p.Grants.Hosts {
		return p.MissingGrant(what, "hosts")
	}
	return cmp.Or(checkEgress(p, e, d), checkRuntime(ctx, tx, p, r, t, at))
}

// CheckBuild is CheckCreate for the settings of a template, with which its build already runs a
// trial sandbox.
func CheckBuild(ctx context.Context, tx *store.Tx, r client.FromImageRequest) error {
	if err := checkGPUsKnown(ctx, tx, r.Overrides, nil); err != nil {
		return err
	}
	switch p := auth.PrincipalOf(ctx); {
	case p.IsOperator():
		return nil
	case r.Priority > 0: // all tenants share the queue
		return fault.New(fault.PermissionDenied, "a priority above 0 needs an operator key")
	case len(r.DistributionScope) > 0 && !p.Grants.Hosts:
		return p.MissingGrant("distribution_scope", "hosts")
	default:
		if r.Build != nil {
			if err := netpolicy.Authorize(p, r.Build.Network, nil); err != nil {
				return err
			}
		}
		return cmp.Or(netpolicy.Authorize(p, r.Network, nil), checkRuntime(ctx, tx, p, client.SandboxCreateRequest{}, spec.StoredTemplate{FromImageRequest: r}, ""))
	}
}

// CheckRestart is CheckCreate for a sandbox that is resumed or rolled back, and so stays on its host.
// Traffic has no caller, and is checked against the grants of the sandbox's tenant.
func CheckRestart(ctx context.Context, tx *store.Tx, s sandbox.Sandbox, traffic bool) error {
	p := auth.PrincipalOf(ctx)
	if traffic && s.Tenant != tenant.OperatorOwner {
		t, err := tenantdb.OfOwner(ctx, tx, s.Tenant)
		if err != nil && !errors.Is(err, fault.TenantNotFound) {
			return err
		}
		p = auth.Principal{Tenant: s.Tenant, TenantName: cmp.Or(t.Slug, s.Tenant), Role: tenant.RoleMember, Grants: t.Grants}
	}
	if p.IsOperator() {
		return nil
	}
	var r client.SandboxCreateRequest
	if err := json.Unmarshal(s.Request, &r); err != nil {
		return fault.Wrap(fault.Internal, err, "stored request of sandbox %s", s.ID)
	}
	d, err := templatedb.GetDefinition(ctx, tx, s.TemplateID)
	if err != nil {
		return err
	}
	t, err := chargedSpec(p, d)
	if err != nil {
		return err
	}
	return cmp.Or(checkStoredEgress(p, s, d), checkRuntime(ctx, tx, p, r, t, s.HostID))
}

// checkGPUsKnown refuses cards, even to an operator, while a master of the previous release may run. That master would
// start sandboxes from the stored request without them.
func checkGPUsKnown(ctx context.Context, tx *store.Tx, t *client.ContainerOverride, requested []client.Container) error {
	if spec.GPU(t, requested).Count == 0 {
		return nil
	}
	return installdb.RequireCurrent(ctx, tx, "GPUs")
}

// chargedSpec returns the template's settings that need p's grants. Those of the operator's own
// templates need none when the controller starts a run from one.
func chargedSpec(p auth.Principal, d template.Definition) (spec.StoredTemplate, error) {
	if p.OperatorTemplates && d.Tenant == tenant.OperatorOwner {
		return spec.StoredTemplate{}, nil
	}
	return spec.DecodeTemplate(d.Request)
}

// hostChoice names the first setting that steers a sandbox to certain hosts, or returns "".
func hostChoice(r client.SandboxCreateRequest, annotations map[string]string) string {
	switch {
	case r.InsID != "" || r.InsIP != "":
		return "ins_id or ins_ip"
	case len(r.Scope) > 0:
		return "distribution_scope"
	case r.Affinity != nil && len(r.Affinity.Required)+len(r.Affinity.Preferred) > 0:
		return "affinity to host labels"
	}
	for _, name := range []string{scheduler.AnnotationCluster, scheduler.AnnotationInstanceType, scheduler.AnnotationSelector} {
		if annotations[name] != "" {
			return "annotation " + name
		}
	}
	return ""
}

func checkRuntime(ctx context.Context, tx *store.Tx, p auth.Principal, r client.SandboxCreateRequest, t spec.StoredTemplate, at host.ID) error {
	if len(spec.Mounts(t.Overrides, r.Containers)) > 0 && !p.Grants.HostMounts {
		return p.MissingGrant("mounting a host directory", "host_mounts")
	}
	if spec.GPU(t.Overrides, r.Containers).Count > 0 && !p.Grants.GPUs {
		return p.MissingGrant("a GPU", "gpus")
	}
	security, err := spec.Security(t.Overrides, r.Containers)
	if err != nil {
		return err
	}
	privileges, err := spec.Privileges(security)
	if err != nil {
		return err
	}
	if added := sandbox.ExtraCapabilities(privileges.GetCapabilities()); len(added) > 0 && !p.Grants.Capabilities {
		return p.MissingGrant("adding "+strings.Join(added, ", "), "capabilities")
	}
	driver, err := spec.Driver(cmp.Or(r.Driver, t.Driver), security)
	if err != nil || driver == "" || p.Grants.Drivers {
		return err
	}
	if ok, err := isDefault(ctx, tx, driver, at); err != nil || ok {
		return err
	}
	return p.MissingGrant("driver "+driver, "drivers")
}

// isDefault reports whether a driver is the default of the given host, or without one, of every host
// that offers it.
func isDefault(ctx context.Context, tx *store.Tx, driver string, at host.ID) (bool, error) {
	other := func(f host.Record) bool { return cmp.Or(f.DefaultDriver, host.DriverRunsc) != driver }
	if at != "" {
		f, err := sandboxdb.GetHost(ctx, tx, at)
		return !other(f), err
	}
	hosts, err := sandboxdb.ListHosts(ctx, tx)
	hosts = slices.DeleteFunc(hosts, func(f host.Record) bool { return !f.Offers(driver) })
	return len(hosts) > 0 && !slices.ContainsFunc(hosts, other), err
}
