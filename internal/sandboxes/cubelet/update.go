package cubelet

import (
	"context"
	"errors"
	"log/slog"
	"path/filepath"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/guestclient"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/network"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
)

// Update changes a sandbox's egress policy and exposed ports, unless the same or a newer revision
// is in effect. Connections that the new policy forbids are closed before it returns. It changes
// the rules before the journal: after a crash in between, recovery restores and reports the old
// revision, and the master repeats the update.
func (c *Cubelet) Update(
	ctx context.Context, id string, revision int64, egress *network.Policy, ports []int32, secrets *hostpb.EgressSecrets,
) error {
	if done, err := c.setSecrets(ctx, id, revision, secrets); done || err != nil {
		return err
	}
	return c.reconfigure(id, func(s *Runner) error {
		e, current, replaced := s.observe()
		switch {
		case replaced || current == exited:
			return fault.New(fault.SandboxGone, "sandbox %s is %s or has moved to a newer generation", s.id, current)
		case current != running && current != paused:
			return fault.New(fault.SandboxNotReady, "sandbox %s is %s", s.id, current)
		case revision <= e.NetworkRevision: // a concurrent update may have brought this revision with older secrets
			_, err := c.setSecrets(ctx, id, revision, secrets)
			return err
		}
		s.spec.Secrets.Offer(revision, secrets)
		next := e
		next.Egress = egress
		next.Ports = ports
		next.NetworkRevision = revision
		if current == running {
			if err := s.applyEgress(ctx, e, next); errors.Is(err, network.ErrRulesLost) {
				return fault.Wrap(fault.NetworkRulesLost, err, "network of sandbox %s", s.id)
			} else if err != nil {
				return fault.Wrap(fault.RuntimeFailed, err, "network of sandbox %s", s.id)
			}
			// This precedes the new revision, so that a repeated call waits for it too.
			if s.installCA(s.alive, s.authorities(egress), false) != nil {
				s.trustSoon() // the rules apply even if the guest does not respond
			}
		}
		return s.updateStatus(func(e *journal.Status) {
			e.Egress = egress
			e.Ports = ports
			e.NetworkRevision = revision
		})
	})
}

// reconfigure runs change with the opMu of a sandbox held. It reports a concurrent delete as
// fault.SandboxGone.
func (c *Cubelet) reconfigure(id string, change func(*Runner) error) error {
	s, err := c.Find(id)
	if err != nil {
		return err
	}
	s.opMu.Lock()
	defer s.opMu.Unlock()
	if err = change(s); errors.Is(err, errDeleted) {
		return fault.Wrap(fault.SandboxGone, errDeleted, "sandbox %s", s.id)
	}
	return err
}

// applyEgress installs the rules of next for a running sandbox and updates its DNS configuration if
// that differs from before.
func (s *Runner) applyEgress(ctx context.Context, before, next journal.Entry) error {
	err := errors.Join(s.env.attach(ctx, next), s.env.nets.Change(ctx, next.Network, s.env.egressPolicies(next)[next.Network]))
	if err != nil {
		return err
	}
	resolvConf := s.env.hostNet.ResolvConf(next.Policy(), next.Resolver)
	if resolvConf == s.env.hostNet.ResolvConf(before.Policy(), before.Resolver) {
		return nil
	}
	guestCtx, cancel := s.WithLifetime(ctx)
	defer cancel()
	// The rules apply even if the guest does not respond.
	if err := s.guest.Init(guestCtx, guestclient.Settings{Resolver: resolvConf}); err != nil {
		s.env.log.WarnContext(ctx, "failed to update the sandbox's DNS configuration",
			slog.String("sandbox_id", s.id), slog.String("error", err.Error()))
	}
	return nil
}

// egressPolicies returns the egress policy of e in the form that network.Pool.Permit takes. The map
// is empty if e has no egress.
func (env *environment) egressPolicies(e journal.Entry) map[network.Network]network.Policy {
	if e.Egress == nil {
		return nil
	}
	policy := env.hostNet.Complete(e.Policy(), e.Resolver)
	policy.DNS.StateFile = filepath.Join(env.journal.Path(e.BoxID()), "resolved.json")
	return map[network.Network]network.Policy{e.Network: policy}
}
