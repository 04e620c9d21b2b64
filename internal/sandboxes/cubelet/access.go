package cubelet

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/guestclient"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

// maxForwards caps the concurrent forwarded connections of one sandbox.
const maxForwards = 1024

// FindRunning is Find, but returns fault.SandboxNotReady unless the sandbox is running, and
// fault.DiskFull while the host's full disk keeps it stopped.
func (c *Cubelet) FindRunning(id string) (*Runner, error) {
	s, err := c.Find(id)
	if err != nil {
		return nil, err
	}
	return s, s.CheckRunning()
}

// CheckRunning is the check of FindRunning.
func (s *Runner) CheckRunning() error {
	s.ledger.Lock()
	defer s.ledger.Unlock()
	if s.state != running {
		return fault.New(fault.SandboxNotReady, "sandbox %s is %s", s.id, sandbox.Describe(s.state, s.reason))
	}
	return s.driver.Stalled(s.box.ID)
}

// Guest returns the client for the guest of a running sandbox.
func (s *Runner) Guest() *guestclient.Client { return s.guest }

// WithLifetime returns a context that is also canceled when the sandbox stops running, so that a
// call to its guest cannot hang.
func (s *Runner) WithLifetime(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	stopAfter := context.AfterFunc(s.alive, cancel)
	return ctx, func() {
		stopAfter()
		cancel()
	}
}

// Stopped reports whether the sandbox has stopped running. It is true before a delete kills any
// process, whereas a context from WithLifetime may be canceled later.
func (s *Runner) Stopped() bool { return s.alive.Err() != nil }

// Explain adds the sandbox's state to the error of a guest call if the sandbox has stopped running.
func (s *Runner) Explain(err error) error {
	if err == nil || s.alive.Err() == nil && !errors.Is(err, fault.GuestUnreachable) {
		return err
	}
	s.ledger.Lock()
	defer s.ledger.Unlock()
	switch {
	case s.state == running && s.status.Kernel.Alive():
		return err
	case s.state == running:
		_, reason := exitCause(s, s.size().MemBytes)
		return fault.Wrap(fault.SandboxNotReady, err, "sandbox %s exited: %s", s.id, reason)
	}
	return fault.Wrap(fault.SandboxNotReady, err, "sandbox %s is %s: %s", s.id, s.state, s.reason)
}

// UploadUser returns the owner for an upload. For an archive it names the sandbox's default user
// unless that is root, because the guest would otherwise keep the archive's owners.
func (s *Runner) UploadUser(target *hostpb.WriteFileTarget) string {
	if target.GetUser() != "" || !target.GetArchive() {
		return target.GetUser()
	}
	s.ledger.Lock()
	defer s.ledger.Unlock()
	if user, _, _ := strings.Cut(s.spec.User, ":"); user == "" || user == "root" || user == "0" {
		return ""
	}
	return s.spec.User
}

// ExposedPort returns a port of a running sandbox if the caller may reach it.
func (c *Cubelet) ExposedPort(to *hostpb.ForwardTarget) (*Runner, guestclient.Port, error) {
	id, generation, port := to.GetSandboxId(), to.GetGeneration(), to.GetPort()
	i, err := c.FindRunning(id)
	if err != nil {
		return nil, guestclient.Port{}, err
	}
	c.ledger.Lock()
	defer c.ledger.Unlock()
	switch e := i.entry(); {
	case generation != 0 && max(e.Generation, 1) != generation: // a stored 0 is the first generation
		return nil, guestclient.Port{}, fault.New(fault.StaleGeneration,
			"sandbox %s: requested generation %d does not match its current generation %d", id, generation, e.Generation)
	case !to.GetAnyPort() && len(e.Ports) > 0 && port != guestclient.GuestPort && !slices.Contains(e.Ports, port):
		return nil, guestclient.Port{}, fault.New(fault.PortNotOpen, "port %d of sandbox %s is not exposed", port, id)
	default:
		return i, guestclient.Port{
			SandboxID: id, IP: e.Network.IP, Number: int(port), Exposed: slices.Contains(e.Ports, port), Guest: i.guest,
		}, nil
	}
}

// BeginForward counts a forwarded connection against the sandbox's limit until end is called.
func (s *Runner) BeginForward() (end func(), err error) {
	if s.forwards.Add(1) > maxForwards {
		s.forwards.Add(-1)
		return nil, fault.New(fault.TooManyRequests, "sandbox %s has reached its limit of %d forwarded connections", s.id, maxForwards)
	}
	return func() { s.forwards.Add(-1) }, nil
}
