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

	"github.com/paddock-dev/paddock/internal/cubeapi"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/hostpb"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/outbox"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

const (
	actionPause  = "pause"
	actionResume = "resume"
)

func (svc *Service) serveUpdate(w http.ResponseWriter, r *http.Request) {
	var req cubeapi.SandboxUpdateRequest
	unknown, err := serve.ReadJSONWarn(r, httpapi.MaxBodyBytes, &req)
	var id sandbox.ID
	if err == nil {
		id, err = namedEither(req.SandboxID, req.SandboxID2)
	}
	if err == nil && req.Action != "" {
		svc.serveAction(w, r, id, req, unknown)
		return
	}
	if err == nil {
		err = checkUpdate(&req)
	}
	var s sandbox.Sandbox
	said := httpapi.UnknownFieldWarnings(unknown)
	if err == nil {
		var late error
		if s, late, err = svc.changeSandbox(r.Context(), id, req); late != nil {
			said = append(said, "its host does not follow it yet, and is told again: "+late.Error())
		}
	}
	answerSandbox(w, r, req.RequestID, s, err, said...)
}

// serveAction is pause and resume in the form of older tools.
func (svc *Service) serveAction(w http.ResponseWriter, r *http.Request, id sandbox.ID, req cubeapi.SandboxUpdateRequest, unknown []string) {
	if req.Network != nil || req.Ports != nil || req.Labels != nil {
		serve.WriteError(w, r, fault.New(fault.InvalidInput, "action %.64q: nothing else goes with it", req.Action))
		return
	}
	switch req.Action {
	case actionPause:
		svc.answerPause(w, r, cubeapi.PauseRequest{RequestID: req.RequestID, SandboxID: string(id)}, unknown, nil)
	case actionResume:
		svc.answerResume(w, r, cubeapi.ResumeRequest{RequestID: req.RequestID, SandboxID: string(id)}, unknown, nil)
	default:
		serve.WriteError(w, r, fault.New(fault.InvalidInput, "action %.64q: %s or %s", req.Action, actionPause, actionResume))
	}
}

func checkUpdate(r *cubeapi.SandboxUpdateRequest) (err error) {
	if r.Network != nil {
		if r.Network, _, err = spec.NormalizeNetwork(r.Network, nil); err != nil {
			return err
		}
		if p := r.Network.AllowPublicTraffic; p != nil {
			return fault.New(fault.Unsupported, "cube_network_config.allowPublicTraffic: a create's own; it does not change")
		}
	}
	if r.Ports != nil {
		for _, p := range *r.Ports {
			if p < 1 || p > 65535 || len(*r.Ports) > spec.MaxPorts {
				return fault.New(fault.InvalidInput, "exposed_ports: at most %d ports of 1 to 65535", spec.MaxPorts)
			}
		}
		slices.Sort(*r.Ports)
		*r.Ports = slices.Compact(*r.Ports)
	}
	if r.Labels != nil {
		return spec.CheckMetadata(&cubeapi.SandboxCreateRequest{Labels: *r.Labels})
	}
	if r.Network == nil && r.Ports == nil {
		return fault.New(fault.InvalidInput, "nothing to change: cube_network_config, exposed_ports, labels, or an action")
	}
	return nil
}

// changeSandbox changes the row and tells the host. late is why the host does
// not follow yet: it is told again until it does. What the host refuses is taken
// back.
func (svc *Service) changeSandbox(ctx context.Context, id sandbox.ID, req cubeapi.SandboxUpdateRequest) (s sandbox.Sandbox, late, err error) {
	reach := req.Network != nil || req.Ports != nil
	var before []byte
	err = svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) (err error) {
		if s, err = sandboxdb.GetSandbox(ctx, tx, id); err != nil {
			return err
		}
		if !slices.Contains(holdsStill, s.State) && !isPassing(s.State) {
			return StateError(s)
		}
		if before = s.Life.Network; reach {
			if err := changeNetwork(&s, req); err != nil {
				return err
			}
		}
		if req.Labels != nil {
			caller := s.Metadata[spec.LabelCaller]
			if s.Metadata = maps.Clone(*req.Labels); caller != "" { // for whom it was made
				if s.Metadata == nil {
					s.Metadata = map[string]string{}
				}
				s.Metadata[spec.LabelCaller] = caller
			}
		}
		if err := audit.Record(ctx, tx, audit.ActionSandboxUpdate, string(id), "network_revision", strconv.FormatInt(s.Life.Revision, 10), "network", strconv.FormatBool(reach), "labels", strconv.FormatBool(req.Labels != nil)); err != nil {
			return err
		}
		return svc.changeIn(ctx, tx, &s, reach, followUp)
	})
	if err != nil || !reach {
		return s, nil, err
	}
	svc.Outbox.Notify(outbox.TopicRoute)
	if err := svc.Failpoint("master.update.after_commit"); err != nil {
		return s, nil, err
	}
	bounded, cancel := context.WithTimeout(ctx, hostconn.CallTimeout)
	defer cancel()
	err = svc.pushTo(bounded, s)
	switch {
	case err == nil:
		return s, nil, nil
	case fault.Of(err).Class == fault.Invalid:
		return s, nil, errors.Join(err, svc.takeBack(ctx, s, before))
	}
	return s, err, nil
}

// changeIn writes a changed row, and has its host told if what it reaches
// changed.
func (svc *Service) changeIn(ctx context.Context, tx *store.Tx, s *sandbox.Sandbox, reach bool, after time.Duration) (err error) {
	if *s, err = sandboxdb.ChangeSandbox(ctx, tx, *s); err != nil || !reach {
		return err
	}
	if err := svc.Routing.Enqueue(ctx, tx, s.ID); err != nil {
		return err
	}
	return tx.Enqueue(ctx, store.Message{Topic: outbox.TopicNetwork, Key: string(s.ID), Trace: outbox.TraceParent(ctx)}, after)
}

// holdsStill are the states in which a host has a sandbox and is not at work on
// it.
var holdsStill = []sandbox.State{sandbox.Running, sandbox.Paused}

func changeNetwork(s *sandbox.Sandbox, req cubeapi.SandboxUpdateRequest) error {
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
	e, err := n.DecodeEgress()
	if err != nil {
		return err
	}
	if req.Network != nil {
		var public *bool // stays as it was created
		if n.Config != nil {
			public = n.Config.AllowPublicTraffic
		}
		n.Config, e = req.Network, spec.Egress(nil, req.Network)
		n.Config.AllowPublicTraffic = public
	}
	s.Life.Revision++
	s.Life.Network, err = spec.EncodeNetwork(n.Config, e, n.Ports)
	return err
}

// takeBack gives a sandbox the network that it had before a change that its host
// refused, unless another came after it.
func (svc *Service) takeBack(ctx context.Context, s sandbox.Sandbox, before []byte) error {
	err := svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		now, err := sandboxdb.GetSandbox(ctx, tx, s.ID)
		if err != nil || now.Life.Revision != s.Life.Revision {
			return err
		}
		now.Life.Network, now.Life.Revision = before, now.Life.Revision+1
		return svc.changeIn(ctx, tx, &now, true, 0)
	})
	svc.Outbox.Notify(outbox.TopicNetwork)
	return err
}

// pushNetwork makes the host of a sandbox follow its row, whatever the message
// was sent for. A sandbox that has ended follows nothing.
func (svc *Service) pushNetwork(ctx context.Context, msg store.Message) error {
	s, err := svc.DB.Sandbox(ctx, sandbox.ID(msg.Key))
	if errors.Is(err, fault.SandboxNotFound) {
		return nil
	}
	if err != nil || !slices.Contains(holdsStill, s.State) && !isPassing(s.State) {
		return err
	}
	bounded, cancel := context.WithTimeout(ctx, hostconn.CallTimeout)
	defer cancel()
	return svc.pushTo(bounded, s)
}

func (svc *Service) pushTo(ctx context.Context, s sandbox.Sandbox) error {
	n, err := spec.DecodeNetwork(s)
	if err != nil {
		return err
	}
	e, err := n.DecodeEgress()
	if err != nil {
		return err
	}
	client, err := svc.Hosts.ClientByID(ctx, s.HostID)
	if err != nil {
		return err
	}
	_, err = client.UpdateSandbox(ctx, &hostpb.UpdateSandboxRequest{SandboxId: string(s.ID), Revision: s.Life.Revision, Egress: e, ExposedPorts: n.Ports})
	return hostconn.Error(ctx, err, s.HostID)
}

// followsNot has a host told again that shows an older revision of a sandbox's
// network than its row has.
func (svc *Service) followsNot(ctx context.Context, s sandbox.Sandbox) error {
	svc.Log.WarnContext(ctx, "host does not follow the network of a sandbox; it is told again", slog.String("sandbox_id", string(s.ID)), slog.String("host_id", string(s.HostID)))
	err := svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		waits, err := tx.Waits(ctx, outbox.TopicNetwork, string(s.ID))
		if err != nil || waits {
			return err
		}
		return tx.Enqueue(ctx, store.Message{Topic: outbox.TopicNetwork, Key: string(s.ID), Trace: outbox.TraceParent(ctx)}, 0)
	})
	svc.Outbox.Notify(outbox.TopicNetwork)
	return err
}
