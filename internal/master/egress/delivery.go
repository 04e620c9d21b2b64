package egress

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
	"github.com/paddock-dev/paddock/internal/store/secretdb"
	"github.com/paddock-dev/paddock/internal/tenant"
)

const (
	pageSize     = 1000 // sandboxes
	hostsAtOnce  = 16
	callsPerHost = 8
	untilRefresh = "; they get the change with their host's next heartbeat"
)

// withSecrets are the states in which a host has a sandbox's secrets and accepts new ones.
var withSecrets = []sandbox.State{sandbox.Running, sandbox.Pausing, sandbox.Paused, sandbox.Resuming, sandbox.RollingBack}

// push updates the sandboxes that use a changed secret, and returns a warning for each host where that
// failed. Refresh catches up with those, and with sandboxes that were starting.
func (svc *Service) push(ctx context.Context, changed tenant.Secret) []string {
	byHost := map[host.ID][]sandbox.Sandbox{}
	err := svc.DB.View(ctx, func(tx *store.Tx) error {
		clear(byHost)
		for f := (sandboxdb.Filter{Owners: sandboxdb.OwnedBy(changed.Owner), States: withSecrets, Limit: pageSize}); ; {
			page, err := sandboxdb.ListSandboxes(ctx, tx, f)
			for _, s := range page {
				if s.HostID != "" && slices.Contains(netpolicy.SecretNames(rulesOf(s)...), changed.Name) {
					byHost[s.HostID] = append(byHost[s.HostID], s)
				}
				f.After = sandboxdb.Cursor{At: s.CreatedAt, ID: s.ID}
			}
			if err != nil || len(page) < pageSize {
				return err
			}
		}
	})
	if err != nil {
		return []string{fmt.Sprintf("running sandboxes were not updated (%s)%s", fault.Of(err).Name, untilRefresh)}
	}
	warnings := make([]string, len(byHost))
	hostconn.Each(slices.Sorted(maps.Keys(byHost)), hostsAtOnce, func(i int, id host.ID) {
		if err := svc.sendAll(ctx, byHost[id]); err != nil {
			warnings[i] = fmt.Sprintf("sandboxes on host %s were not updated (%s)%s", id, fault.Of(err).Name, untilRefresh)
		}
	})
	return slices.DeleteFunc(warnings, func(w string) bool { return w == "" })
}

// sendAll updates sandboxes of one host and returns the first error. A slow one does not delay the
// others, and a dead host takes no longer than two calls.
func (svc *Service) sendAll(ctx context.Context, list []sandbox.Sandbox) error {
	ctx, cancel := context.WithTimeout(ctx, 2*hostconn.CallTimeout)
	defer cancel()
	errs := make([]error, len(list))
	hostconn.Each(list, callsPerHost, func(i int, s sandbox.Sandbox) {
		if err := svc.SendNetwork(ctx, s); !errors.Is(err, fault.SandboxNotFound) && !errors.Is(err, fault.HostUnknown) {
			errs[i] = err
		}
	})
	return cmp.Or(errs...)
}

// Refresh updates, in the background, the sandboxes for which a heartbeat reports outdated secrets
// or none. onHost has their versions by sandbox ID. Only sandboxes that the database places on that host count.
func (svc *Service) Refresh(ctx context.Context, id host.ID, onHost map[string]int64) {
	if len(onHost) == 0 {
		return
	}
	if _, busy := svc.refreshing.LoadOrStore(id, true); busy {
		return
	}
	svc.Tasks.Go(ctx, func(ctx context.Context) {
		defer svc.refreshing.Delete(id)
		stale, err := store.Read(ctx, svc.DB, func(tx *store.Tx) ([]sandbox.Sandbox, error) { return outdated(ctx, tx, id, onHost) })
		if err = cmp.Or(err, svc.sendAll(ctx, stale)); err != nil && ctx.Err() == nil {
			svc.Log.WarnContext(ctx, "failed to deliver secrets; will retry",
				slog.String("host_id", string(id)), slog.String("error", err.Error()))
		}
	})
}

func outdated(ctx context.Context, tx *store.Tx, id host.ID, onHost map[string]int64) (stale []sandbox.Sandbox, _ error) {
	list, err := sandboxdb.ListSandboxes(ctx, tx, sandboxdb.Filter{
		HostID: id, States: []sandbox.State{sandbox.Running}, Limit: sandboxdb.NoLimit,
	})
	needed := map[string]int64{} // Most sandboxes of a tenant use the same secrets.
	for _, s := range list {
		version, reported := onHost[string(s.ID)]
		if !reported {
			continue
		}
		names := netpolicy.SecretNames(rulesOf(s)...)
		key := fmt.Sprint(s.Tenant, names)
		if needed[key] == 0 {
			if needed[key], err = neededVersion(ctx, tx, s.Tenant, names); err != nil {
				return nil, err
			}
		}
		if version < needed[key] {
			stale = append(stale, s)
		}
	}
	return stale, err
}

// neededVersion returns the lowest version of a delivery that has the named secrets as they are now.
// Changes to other secrets thus cause no calls to hosts.
func neededVersion(ctx context.Context, tx *store.Tx, owner string, names []string) (int64, error) {
	list, err := secretdb.Named(ctx, tx, owner, names)
	if err == nil && len(list) < len(names) { // A deletion leaves no time behind.
		a, err := secretdb.GetAuthority(ctx, tx, owner)
		return max(a.SecretsVersion, 1), err
	}
	version := int64(1)
	for _, s := range list {
		version = max(version, s.UpdatedAt.UnixMicro())
	}
	return version, err
}

// SendNetwork sends a sandbox's network policy, ports and guest token to its host.
func (svc *Service) SendNetwork(ctx context.Context, s sandbox.Sandbox) error {
	if s.HostID == "" { // Its next host gets them before it becomes the holder.
		return nil
	}
	n, err := spec.DecodeNetwork(s)
	if err != nil {
		return err
	}
	e, err := n.DecodeEgress()
	if err != nil {
		return err
	}
	secrets, err := svc.SecretsFor(ctx, s)
	if err != nil {
		return err
	}
	_, err = hostconn.CallByID(ctx, svc.Hosts, s.HostID, hostpb.HostServiceClient.UpdateSandbox,
		&hostpb.UpdateSandboxRequest{
			SandboxId: string(s.ID), Revision: s.Lifecycle.Revision, Egress: e,
			Secrets: secrets, ExposedPorts: spec.HostPorts(n.Ports), AccessToken: s.Lifecycle.AccessToken,
		})
	return err
}
