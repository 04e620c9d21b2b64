package cubelet

import (
	"context"
	"io"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
)

// preloadInput is where the guest finds the input of a preload. It removes the file.
const preloadInput = "/.paddock/preload"

// Preload has the guest of a temporary sandbox unpack input, and keeps a checkpoint of it for creates
// like that of sandbox id. It does not touch that sandbox. It does nothing if the checkpoint is
// impossible or not worth its cost now.
func (c *Cubelet) Preload(ctx context.Context, id string, input io.Reader, onlyIfShared bool) error {
	var done <-chan error
	c.ledger.Lock()
	s, ok := c.ledger.sandboxes[id]
	if ok && (!onlyIfShared || c.ledger.sharesPreloadLocked(s)) && c.checkpoints.WantPreloadLocked(s.entry(), s.source) {
		done = c.beginCheckpointLocked(s.entry(), func(ctx context.Context, w *Runner) error {
			if _, err := w.guest.WriteFile(ctx, &hostpb.WriteFileTarget{Path: preloadInput}, "", input); err != nil {
				return err
			}
			return w.guest.Check(ctx, []string{guestPath, "preload", preloadInput})
		})
	}
	c.ledger.Unlock()
	if done == nil {
		return nil
	}
	select {
	case <-ctx.Done():
		return ctx.Err()
	case err := <-done:
		if err != nil {
			return fault.Wrap(fault.SnapshotFailed, err, "checkpoint for sandboxes like %s", id)
		}
		return nil
	}
}
