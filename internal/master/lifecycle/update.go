package lifecycle

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/egress"
	"github.com/paddock-dev/paddock/internal/master/grants"
	"github.com/paddock-dev/paddock/internal/master/outbox"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

const (
	actionPause  = "pause"
	actionResume = "resume"
)

func (svc *Service) serveUpdate(r *http.Request, req client.SandboxUpdateRequest) (resp client.SandboxResponse, err error) {
	id, err := parseSandboxID(req.SandboxID, req.LegacySandboxID)
	if err != nil {
		return resp, err
	}
	if req.LegacyAction != "" {
		return svc.serveAction(r, id, req)
	}
	if err := checkUpdate(&req); err != nil {
		return resp, err
	}
	s, hostErr, err := svc.updateSandbox(r.Context(), id, req)
	if hostErr != nil {
		return svc.sandboxResponse(r, req.RequestID, s, err,
			"the host has not applied the change yet; it will be retried: "+hostErr.Error())
	}
	return svc.sandboxResponse(r, req.RequestID, s, err)
}

// serveAction handles pause and resume sent as the action of an update, as CubeSandbox's clients
// do.
func (svc *Service) serveAction(r *http.Request, id sandbox.ID, req client.SandboxUpdateRequest) (resp client.SandboxResponse, err error) {
	switch {
	case req.Network != nil || req.Ports != nil || req.AddPort != 0 || req.Labels != nil:
		return resp, fault.New(fault.InvalidInput, "action %.64q cannot be combined with other changes", req.LegacyAction)
	case req.LegacyAction == actionPause:
		return svc.servePause(r, client.PauseRequest{RequestID: req.RequestID, SandboxID: string(id)})
	case req.LegacyAction == actionResume:
		return svc.serveResume(r, client.ResumeRequest{RequestID: req.RequestID, SandboxID: string(id)})
	}
	return resp, fault.New(fault.InvalidInput, "action %.64q: must be %s or %s", req.LegacyAction, actionPause, actionResume)
}

func checkUpdate(r *client.SandboxUpdateRequest) (err error) {
	if r.Network != nil {
		if r.Network, err = netpolicy.Normalize(r.Network); err != nil {
			return err
		}
		if p := r.Network.AllowPublicTraffic; p != nil {
			return fault.New(fault.Unsupported, "cube_network_config.allowPublicTraffic can be set only at creation")
		}
	}
	if r.AddPort < 0 || r.AddPort > 65535 || r.AddPort != 0 && r.Ports != nil {
		return fault.New(fault.InvalidInput, "add_exposed_port %d: must be 1 to 65535, and excludes exposed_ports", r.AddPort)
	}
	if r.Ports != nil {
		for _, p := range *r.Ports {
			if p < 1 || p > 65535 || len(*r.Ports) > spec.MaxPorts {
				return fault.New(fault.InvalidInput, "exposed_ports: at most %d ports, each 1 to 65535", spec.MaxPorts)
			}
		}
		slices.Sort(*r.Ports)
		*r.Ports = slices.Compact(*r.Ports)
	}
	if r.Labels != nil {
		return spec.CheckMetadata(&client.SandboxCreateRequest{Labels: *r.Labels})
	}
	if r.Network == nil && r.Ports == nil && r.AddPort == 0 {
		return fault.New(fault.InvalidInput, "nothing to update: set cube_network_config, exposed_ports, labels or action")
	}
	return nil
}

// updateSandbox updates the row and then the host. If the host cannot apply the change now, hostErr
// is the cause and the outbox retries. A change that the host rejects as invalid is reverted.
func (svc *Service) updateSandbox(
	ctx context.Context, id sandbox.ID, req client.SandboxUpdateRequest,
) (s sandbox.Sandbox, hostErr, err error) {
	networkChanged := req.Network != nil || req.Ports != nil || req.AddPort != 0
	if req.Network, err = svc.sealPolicy(ctx, id, req.Network); err != nil {
		return s, nil, err
	}
	var before []byte
	err = svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) (err error) {
		if s, err = sandboxdb.GetSandbox(ctx, tx, id); err != nil {
			return err
		}
		if !acceptsChanges(s.State) {
			return StateError(s)
		}
		if err := CheckNotBuilding(ctx, s); err != nil {
			return err
		}
		if req.Network != nil {
			if err := svc.checkPolicy(ctx, tx, s, req.Network); err != nil {
				return err
			}
		}
		before = s.Lifecycle.Network
		if networkChanged {
			if err := svc.changeNetwork(&s, req); err != nil {
				return err
			}
		}
		if req.Network != nil {
			if err := grants.CheckNetwork(ctx, tx, s); err != nil {
				return err
			}
		}
		if req.Labels != nil {
			caller := s.Metadata[spec.LabelCaller]
			s.Metadata = maps.Clone(*req.Labels)
			if caller != "" { // An update cannot remove the label of the caller.
				if s.Metadata == nil {
					s.Metadata = map[string]string{}
				}
				s.Metadata[spec.LabelCaller] = caller
			}
		}
		if err := audit.Record(audit.For(ctx, s.Tenant), tx, audit.ActionSandboxUpdate, string(id),
			"network_revision", strconv.FormatInt(s.Lifecycle.Revision, 10), "network", strconv.FormatBool(networkChanged),
			"labels", strconv.FormatBool(req.Labels != nil)); err != nil {
			return err
		}
		return svc.saveUpdate(ctx, tx, &s, networkChanged, outboxDelay)
	})
	if err != nil || !networkChanged {
		return s, nil, err
	}
	svc.Outbox.Notify(outbox.TopicRoute)
	if err := svc.Failpoint("master.update.after_commit"); err != nil {
		return s, nil, err
	}
	err = svc.Egress.SendNetwork(ctx, s)
	switch {
	case err == nil:
		return s, nil, nil
	case fault.Of(err).Class == fault.ClassInvalid:
		return s, nil, errors.Join(err, svc.revertNetwork(ctx, s, before))
	}
	return s, err, nil
}

// SetNetwork replaces a sandbox's policy with a normalized one, and fails unless its host has applied it.
func (svc *Service) SetNetwork(ctx context.Context, id sandbox.ID, policy *client.NetworkConfig) error {
	_, hostErr, err := svc.updateSandbox(ctx, id, client.SandboxUpdateRequest{Network: policy})
	return errors.Join(err, hostErr)
}

// saveUpdate writes a changed row and, if its network changed, enqueues the update of its host.
func (svc *Service) saveUpdate(
	ctx context.Context, tx *store.Tx, s *sandbox.Sandbox, networkChanged bool, after time.Duration,
) (err error) {
	if *s, err = sandboxdb.ChangeSandbox(ctx, tx, *s); err != nil || !networkChanged {
		return err
	}
	if err := svc.Routing.Enqueue(ctx, tx, s.ID); err != nil {
		return err
	}
	return outbox.Enqueue(ctx, tx, outbox.TopicNetwork, s.ID, after)
}

// stable are the states in which a sandbox is on a host and not in transition.
var stable = []sandbox.State{sandbox.Running, sandbox.Paused}

// acceptsChanges reports whether a request may change the row of a sandbox in that state. During a create it must
// not, because the create takes any new version of the row for a delete.
func acceptsChanges(state sandbox.State) bool {
	return slices.Contains(stable, state) || state.InTransition()
}

func (svc *Service) changeNetwork(s *sandbox.Sandbox, req client.SandboxUpdateRequest) error {
	n, err := spec.DecodeNetwork(*s)
	if err != nil {
		return err
	}
	if req.Ports != nil {
		n.Ports = *req.Ports
		if !slices.Contains(n.Ports, spec.GuestPort) {
			n.Ports = append(n.Ports, spec.GuestPort)
		}
	}
	if req.AddPort != 0 && len(n.Ports) > 0 && !slices.Contains(n.Ports, req.AddPort) { // An empty list exposes every port.
		n.Ports = append(n.Ports, req.AddPort)
		if len(slices.DeleteFunc(slices.Clone(n.Ports), func(p int32) bool { return p == spec.GuestPort })) > spec.MaxPorts {
			return fault.New(fault.InvalidInput, "sandbox %s already exposes %d ports, which is the limit", s.ID, spec.MaxPorts)
		}
	}
	e, err := n.DecodeEgress()
	if err != nil {
		return err
	}
	if req.Network != nil {
		var public *bool // This option is fixed when the sandbox is created.
		if n.Config != nil {
			public = n.Config.AllowPublicTraffic
		}
		n.Config = req.Network
		e = egress.WithFilter(netpolicy.WithOverrides(netpolicy.ToProto(req.Network), e.GetOverride()), svc.Egress.CheckNames)
		n.Config.AllowPublicTraffic = public
	}
	s.Lifecycle.Revision++
	s.Lifecycle.Network, err = spec.EncodeNetwork(n.Config, e, n.Ports)
	return err
}

// revertNetwork undoes a network change that the host rejected, unless a newer one followed.
func (svc *Service) revertNetwork(ctx context.Context, s sandbox.Sandbox, before []byte) error {
	err := svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		now, err := sandboxdb.GetSandbox(ctx, tx, s.ID)
		if err != nil || now.Lifecycle.Revision != s.Lifecycle.Revision {
			return err
		}
		now.Lifecycle.Network = before
		now.Lifecycle.Revision++
		return svc.saveUpdate(ctx, tx, &now, true, 0)
	})
	svc.Outbox.Notify(outbox.TopicNetwork)
	return err
}

// handleNetwork sends a live sandbox's current network policy to its host, regardless of why the
// message was sent.
func (svc *Service) handleNetwork(ctx context.Context, msg store.Message) error {
	s, err := svc.DB.Sandbox(ctx, sandbox.ID(msg.Key))
	if errors.Is(err, fault.SandboxNotFound) {
		return nil
	}
	if err != nil || !slices.Contains(stable, s.State) && !s.State.InTransition() {
		return err
	}
	return svc.Egress.SendNetwork(ctx, s)
}

// resendNetwork enqueues an update for a host that reports an old network revision.
func (svc *Service) resendNetwork(ctx context.Context, s sandbox.Sandbox) error {
	svc.Log.WarnContext(ctx, "the host has an outdated network policy for a sandbox; sending it again",
		slog.String("sandbox_id", string(s.ID)), slog.String("host_id", string(s.HostID)))
	err := svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		return outbox.EnqueueOnce(ctx, tx, outbox.TopicNetwork, s.ID)
	})
	svc.Outbox.Notify(outbox.TopicNetwork)
	return err
}
