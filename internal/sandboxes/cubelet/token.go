package cubelet

import (
	"context"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
)

// rotateTimeout bounds how long a guest that does not respond delays other operations.
const rotateTimeout = 10 * time.Second

// RotateToken replaces the token of a sandbox's guest, unless a newer revision is in effect. A
// paused guest gets it when it resumes. After a crash between the guest's change and the journal's,
// the master repeats the call, which the guest accepts because it names its current token.
func (c *Cubelet) RotateToken(ctx context.Context, id string, revision int64, token string) error {
	if s, err := c.Find(id); err == nil {
		if e, _, _ := s.observe(); token == e.AccessToken {
			return nil // a delivery of secrets repeats the token, and must not wait for other operations
		}
	}
	return c.reconfigure(id, func(s *Runner) error {
		e, current, replaced := s.observe()
		switch {
		case token == e.AccessToken || revision < e.NetworkRevision:
			return nil
		case replaced || current != running && current != paused:
			return fault.New(fault.SandboxNotReady, "sandbox %s is %s or has moved to a newer generation", s.id, current)
		case current == running:
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), rotateTimeout)
			defer cancel()
			if err := s.guest.Rotate(ctx, token); err != nil {
				return fault.Wrap(fault.GuestUnreachable, err, "replacing the token of sandbox %s", s.id)
			}
		}
		return s.updateStatus(func(e *journal.Status) { e.AccessToken = token })
	})
}
