package cubelet

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"slices"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/platform/textfile"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/egress"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/egressproxy"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/guestclient"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/hostpolicy"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/trust"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
)

// trustTimeout bounds how long a guest that does not respond delays the operation that installs the CA.
const trustTimeout = 30 * time.Second

// labelBuildJob is the label that the master gives the sandbox of a build.
const labelBuildJob = "paddock.build-job"

func (c *Cubelet) openEgress(subnet netip.Prefix, ports []uint16, plane []netip.AddrPort) (err error) {
	o := egressproxy.Options{Subnet: subnet, ControlPorts: ports, Plane: plane, Upstream: c.cfg.Cubelet.EgressUpstream.Reveal(), Log: c.log}
	if file := c.cfg.Cubelet.EgressCAFile; file != "" {
		if o.ExtraRoots, err = textfile.ReadPEM(file); err != nil {
			return fault.Wrap(fault.BadConfig, err, "cubelet.egress_ca_file")
		}
	}
	if o.Exit, err = c.cfg.Outbound.Exit(); err != nil {
		return err
	}
	c.companyCA = o.Exit.CA
	if c.companyCA == nil && c.cfg.Cubelet.EgressCAFile == c.cfg.TemplateCenter.EgressCA {
		c.companyCA = o.ExtraRoots // the operator wants both hosts and templates to trust it
	}
	c.hostNet = hostpolicy.Network{HostConf: c.cfg.Cubelet.ResolvConf, Upstream: netpolicy.UpstreamOf(o.Exit)}
	c.egress, err = egress.New(c.nets, &c.incidents, o)
	return err
}

// attach gives the egress proxy and the egress log the policy of e, whose volumes are mounted.
func (env *environment) attach(ctx context.Context, e journal.Entry) error {
	return env.attachWith(ctx, e, env.recordingOf(e))
}

func (env *environment) attachWith(ctx context.Context, e journal.Entry, recording egressproxy.Recording) error {
	return env.egress.Attach(ctx, egress.Sandbox{
		ID: e.ID, Network: e.Network, Dir: env.journal.Path(e.BoxID()), Policy: env.egressPolicies(e)[e.Network], Secrets: e.Secrets, Recording: recording,
	})
}

// permit opens the network of a sandbox that is starting.
func (env *environment) permit(ctx context.Context, e journal.Entry) error {
	if err := env.attachWith(ctx, e, egressproxy.Recording{}); err != nil {
		return err
	}
	return env.nets.Permit(ctx, env.egressPolicies(e))
}

// setSecrets replaces the secrets of a sandbox in any state, if they belong to its current policy. It
// waits for no other operation, so a slow snapshot cannot delay a revocation.
func (c *Cubelet) setSecrets(ctx context.Context, id string, revision int64, secrets *hostpb.EgressSecrets) (done bool, _ error) {
	s, err := c.Find(id)
	if err != nil || secrets == nil {
		return false, err
	}
	if e, _, _ := s.observe(); revision != e.NetworkRevision {
		return false, nil
	}
	s.spec.Secrets.Offer(revision, secrets)
	if err := c.egress.Refresh(ctx, s.spec.Secrets); err != nil {
		return false, fault.Wrap(fault.RuntimeFailed, err, "secrets of sandbox %s", id)
	}
	s.trustSoon() // it may have started without them
	return true, nil
}

// PrepareSecrets stores the secrets for the resume of a sandbox.
func (c *Cubelet) PrepareSecrets(id string, secrets *hostpb.EgressSecrets) {
	c.ledger.Lock()
	defer c.ledger.Unlock()
	if s := c.ledger.sandboxes[id]; s != nil && s.state == paused {
		s.spec.Secrets.Offer(s.status.NetworkRevision, secrets)
	}
}

// authorities returns the CAs that s must trust under a policy: the tenant's, if the host has it, and the company's.
func (s *Runner) authorities(policy *netpolicy.Policy) []byte {
	ca := s.spec.Secrets.Current().GetCaCert()
	if policy == nil || policy.DeniesAll() || s.env.companyCA == nil {
		return ca
	}
	return slices.Concat(ca, []byte("\n"), s.env.companyCA)
}

// installCA makes the guest of s trust the certificates in ca. That is needed once in each
// generation, because a guest then resets its variables. The caller holds s.opMu.
func (s *Runner) installCA(ctx context.Context, ca []byte, fresh bool) error {
	if len(ca) == 0 || bytes.Equal(ca, s.trusted) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, trustTimeout)
	defer cancel()
	box := trust.Sandbox{Files: s.guest, Envs: s.spec.Envs, Fresh: fresh, Build: s.spec.Metadata[labelBuildJob] != ""}
	for _, m := range s.spec.HostMounts {
		box.Mounts = append(box.Mounts, m.Target)
	}
	for _, m := range s.spec.Volumes {
		box.Mounts = append(box.Mounts, m.Target)
	}
	for _, m := range s.spec.ReadOnlyVolumes {
		box.Mounts = append(box.Mounts, m.Target)
	}
	box.Mounts = slices.DeleteFunc(box.Mounts, func(target string) bool { return target == "" }) // A recording has no target.
	box.HasRecording, box.Replays = s.spec.Downloads != nil, s.env.recordingOf(s.entry()).Version != ""
	envs, err := box.Install(ctx, ca)
	if err == nil {
		err = s.guest.Init(ctx, guestclient.Settings{EnvVars: envs})
	}
	if err == nil {
		s.trusted = ca
	} else if !errors.Is(err, context.Canceled) {
		s.env.log.WarnContext(ctx, "failed to install the egress proxy's CA in the sandbox",
			slog.String("sandbox_id", s.id), slog.String("error", err.Error()))
	}
	return err
}

// trustAtStart is installCA for a sandbox that is starting. A failure ends a create, but must not keep
// a user from the files of a paused sandbox.
func (s *Runner) trustAtStart(ctx context.Context) error {
	ca := s.authorities(s.status.Egress)
	if !s.entry().NeedsCA() && (s.env.companyCA == nil || len(ca) == 0) {
		return nil
	}
	if err := s.timed(ctx, "trust", func() error { return s.installCA(ctx, ca, s.source == nil) }); err != nil {
		if s.source == nil || !s.source.Paused {
			return fault.Wrap(fault.RuntimeFailed, err, "installing the egress proxy's CA in sandbox %s", s.id)
		}
		s.trustSoon()
	}
	return nil
}

// trustSoon repeats installCA in the background, until it succeeds or s stops.
func (s *Runner) trustSoon() {
	s.ledger.Lock()
	defer s.ledger.Unlock()
	if s.ledger.closing || s.trusting {
		return
	}
	s.trusting = true
	try := func(ctx context.Context) (finished bool) {
		s.opMu.Lock()
		defer s.opMu.Unlock()
		e, current, _ := s.observe()
		finished = current == paused || current == running && s.installCA(ctx, s.authorities(e.Egress), false) == nil
		s.ledger.Lock()
		defer s.ledger.Unlock()
		s.trusting = !finished
		return finished
	}
	s.env.wg.Go(func() {
		ctx, cancel := context.WithCancel(s.alive)
		defer cancel()
		defer context.AfterFunc(s.env.baseCtx, cancel)()
		for delays := backoff.New(time.Second, 10*time.Minute); !try(ctx); {
			if delays.Wait(ctx) != nil {
				return
			}
		}
	})
}

// EgressLog returns the egress log of a sandbox in any state.
func (c *Cubelet) EgressLog(ctx context.Context, id string) (*hostpb.GetEgressLogResponse, error) {
	s, err := c.Find(id)
	if err != nil {
		return nil, err
	}
	e, _, _ := s.observe()
	return c.egress.Log(ctx, e.Network, c.journal.Path(e.BoxID())), nil
}
