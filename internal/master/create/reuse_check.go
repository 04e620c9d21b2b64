package create

import (
	"cmp"
	"context"
	"encoding/json"
	"reflect"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

// checkReusable rejects a sandbox that differs from what a request states about its access, privileges, mounts or deletion.
func (svc *Service) checkReusable(ctx context.Context, s sandbox.Sandbox, req client.SandboxCreateRequest) error {
	req, err := svc.withSnapshot(ctx, s, req)
	if err != nil {
		return err
	}
	d, err := store.Read(ctx, svc.DB, func(tx *store.Tx) (template.Definition, error) {
		return templatedb.GetDefinition(ctx, tx, s.TemplateID)
	})
	if err != nil {
		return err
	}
	h := holder{row: s}
	h.template, err = spec.DecodeTemplate(d.Request)
	if err := cmp.Or(err, json.Unmarshal(s.Request, &h.request)); err != nil {
		return err
	}
	if h.network, err = spec.DecodeNetwork(s); err != nil {
		return err
	}
	earlier, err := svc.Egress.SealEarlier(ctx, s.Tenant, req.Network)
	if err != nil {
		return err
	}
	if req.Network, err = svc.Egress.Seal(ctx, s.Tenant, req.Network); err != nil {
		return err
	}
	if at := slices.IndexFunc(earlier, h.hasInjections); at >= 0 {
		req.Network = earlier[at]
	}
	if h.named, err = svc.namedTemplate(ctx, req, h.template); err != nil {
		return err
	}
	what, err := h.difference(req)
	if what == "" || err != nil {
		return err
	}
	return &fault.Error{
		Code: fault.StateConflict, Message: "sandbox " + s.Name + " cannot be reused, because it differs from the request in " + what,
		Remedy: "update or delete that sandbox, or leave the option out",
	}
}

// withSnapshot returns req with the template and the settings of its snapshot, unless s has started from that one.
func (svc *Service) withSnapshot(ctx context.Context, s sandbox.Sandbox, req client.SandboxCreateRequest) (client.SandboxCreateRequest, error) {
	if req.SnapshotID == "" {
		return req, nil
	}
	p := svc.newPlan(ctx, req, nil)
	err := svc.DB.View(ctx, func(tx *store.Tx) error { return p.readSnapshot(ctx, tx) })
	if err != nil || p.from.ID == s.Options.Origin {
		return req, ignore.Error(err, fault.SnapshotNotFound)
	}
	p.req.TemplateID = string(p.template.ID)
	if now := p.networkFrom.current; req.Network == nil && now != nil {
		p.req.Network = cmp.Or(now.Config, &client.NetworkConfig{AllowInternetAccess: new(false)})
	}
	return p.req, nil
}

// namedTemplate returns the template that req names, or else otherwise.
func (svc *Service) namedTemplate(ctx context.Context, req client.SandboxCreateRequest, otherwise spec.StoredTemplate) (spec.StoredTemplate, error) {
	if req.TemplateID == "" {
		return otherwise, nil
	}
	d, err := store.Read(ctx, svc.DB, func(tx *store.Tx) (template.Definition, error) { return masterdb.Template(ctx, tx, req.TemplateID) })
	if err != nil {
		return otherwise, ignore.Error(err, fault.TemplateNotFound)
	}
	return spec.DecodeTemplate(d.Request)
}

// holder is the sandbox that has a request's name.
type holder struct {
	row      sandbox.Sandbox
	template spec.StoredTemplate
	named    spec.StoredTemplate // the one that the request names
	request  client.SandboxCreateRequest
	network  spec.StoredNetwork
}

// difference names the first setting that req states and the sandbox does not have, or returns "".
func (h holder) difference(req client.SandboxCreateRequest) (string, error) {
	samePrivileges, err := h.hasPrivileges(req)
	if err != nil {
		return "", err
	}
	sameEgress, err := h.hasEgress(req)
	stated, has := cmp.Or(req.Network, &client.NetworkConfig{}), cmp.Or(h.network.Config, &client.NetworkConfig{})
	mounts := spec.Mounts(h.template.Overrides, h.request.Containers)
	l := h.row.Lifecycle
	mustLast := req.OnTimeout == client.OnTimeoutPause || req.Timeout != nil && *req.Timeout == spec.NoTimeout
	for _, setting := range []struct {
		name string
		same bool
	}{
		{"its template's network policy", reflect.DeepEqual(h.named.Network, h.template.Network)},
		{"its template's privileges", reflect.DeepEqual(spec.TemplateSecurity(h.named.Overrides), spec.TemplateSecurity(h.template.Overrides))},
		{"its network policy", sameEgress},
		{"its injection rules", h.hasInjections(stated)},
		{"its timeout, which deletes it", !mustLast || l.OnTimeout == sandbox.Pause || l.Timeout == 0},
		{"being throwaway", req.Throwaway || !h.request.Throwaway},
		{"allowPublicTraffic", stated.AllowPublicTraffic == nil || *stated.AllowPublicTraffic == (l.TrafficToken == "")},
		{"maskRequestHost", stated.MaskRequestHost == "" || stated.MaskRequestHost == has.MaskRequestHost},
		{"its name servers", container(req).DNS == nil || reflect.DeepEqual(container(req).DNS, container(h.request).DNS)},
		{"secure", req.Secure == nil || !*req.Secure || l.AccessToken != ""},
		{"its driver", req.Driver == "" || req.Driver == l.Driver},
		{"its eligible hosts", len(req.Scope) == 0 || len(h.request.Scope) > 0 && subset(h.request.Scope, req.Scope, equal)},
		{"its user or privileges", samePrivileges},
		{"its host mounts", subset(spec.Mounts(nil, req.Containers), mounts, func(a, b *hostpb.HostMount) bool { return proto.Equal(a, b) })},
		{"its volumes", subset(req.NamedVolumes, h.request.NamedVolumes, sameVolume)},
	} {
		if !setting.same {
			return setting.name, err
		}
	}
	return "", err
}

func (h holder) hasInjections(stated *client.NetworkConfig) bool {
	return subset(stated.Inject, netpolicy.Injections(h.network.Config), func(a, b client.InjectRule) bool { return reflect.DeepEqual(a, b) })
}

// hasEgress reports whether the sandbox reaches what req allows, and nothing that a new sandbox of its template would not.
func (h holder) hasEgress(req client.SandboxCreateRequest) (bool, error) {
	stated := req.Network
	if stated == nil || stated.AllowInternetAccess == nil && len(stated.AllowOut)+len(stated.DenyOut) == 0 {
		return true, nil
	}
	base := applicablePolicy(h.template.Network, req)
	want := netpolicy.Merge(base, withDefaultInternet(base, req))
	has := cmp.Or(h.network.Config, &client.NetworkConfig{})
	egress, err := h.network.DecodeEgress()
	override := netpolicy.WithOverrides(netpolicy.ToProto(has), netpolicy.OverrideOf(base, stated)).GetOverride()
	return netpolicy.HasInternet(has) == netpolicy.HasInternet(want) &&
		subset(stated.AllowOut, has.AllowOut, equal) && subset(has.AllowOut, want.AllowOut, equal) &&
		(egress == nil || subset(stated.DenyOut, has.DenyOut, equal)) &&
		subset(override.GetDeny(), egress.GetOverride().GetDeny(), equal), err
}

// hasPrivileges compares the parts of the security context that req states.
func (h holder) hasPrivileges(req client.SandboxCreateRequest) (bool, error) {
	stated := container(req).Security
	if stated == nil {
		return true, nil
	}
	has, err := spec.Security(h.template.Overrides, h.request.Containers)
	if err != nil {
		return false, err
	}
	own := inheritSecurity(stated, container(h.request).Security)
	want, err := spec.Security(h.template.Overrides, []client.Container{{Security: own}})
	if err != nil {
		return false, err
	}
	// checkCreate and the sandbox's own create have validated both.
	hasUser, _ := spec.User(has)
	wantUser, _ := spec.User(want)
	hasPrivileges, _ := spec.Privileges(has)
	wantPrivileges, _ := spec.Privileges(want)
	return hasUser == wantUser && proto.Equal(hasPrivileges, wantPrivileges) && spec.OnlyDriver(has) == spec.OnlyDriver(want), nil
}

func container(r client.SandboxCreateRequest) client.Container {
	if len(r.Containers) == 0 {
		return client.Container{}
	}
	return r.Containers[0]
}

// sameVolume accepts any version for a mount that names none.
func sameVolume(stated, has client.NamedVolumeMount) bool {
	stated.Version = cmp.Or(stated.Version, has.Version)
	if stated.Downloads != nil && has.Downloads != nil && stated.Downloads.Task == has.Downloads.Task &&
		slices.Equal(stated.Downloads.Live, has.Downloads.Live) {
		stated.Downloads = has.Downloads
	}
	return stated == has
}

func equal(a, b string) bool { return a == b }

// subset reports whether each item of part is also in whole.
func subset[T any](part, whole []T, same func(inPart, inWhole T) bool) bool {
	return !slices.ContainsFunc(part, func(item T) bool {
		return !slices.ContainsFunc(whole, func(other T) bool { return same(item, other) })
	})
}
