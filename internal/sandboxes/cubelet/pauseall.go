package cubelet

import (
	"context"
	"log/slog"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/child"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/diskbudget"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
)

const (
	// pauseAllTimeout bounds the pausing of all sandboxes at shutdown.
	pauseAllTimeout = 5 * time.Minute
	// pauseAllMemoryTime is the part of it in which pauses with memory begin; later ones save only
	// files. It is no deadline, because an interrupted checkpoint may end its sandbox.
	pauseAllMemoryTime = time.Minute
)

// machineIsStopping reports whether systemd is shutting the machine down.
func machineIsStopping() bool {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	// The command fails in every state but "running", and where there is no systemd.
	state, _ := child.Command(ctx, "systemctl", "is-system-running").Output()
	return strings.TrimSpace(string(state)) == "stopping"
}

// pauseAll pauses the running sandboxes. Those that cannot be paused keep running.
func (c *Cubelet) pauseAll() {
	ctx, cancel := context.WithTimeout(context.Background(), pauseAllTimeout)
	defer cancel()
	began := time.Now()
	var group errgroup.Group
	group.SetLimit(4)
	all := c.ledger.runners()
	budget := &diskbudget.Pauses{Dir: c.dir, Needs: map[string]int64{}}
	memory := map[string]int64{}
	for _, s := range all {
		size := s.footprintIfRunning()
		budget.Needs[s.id] = size.files
		memory[s.id] = size.image()
	}
	for _, s := range all {
		group.Go(func() error {
			defer budget.Done(s.id)
			if s.can.SavesMemory && time.Since(began) < pauseAllMemoryTime &&
				budget.Add(s.id, memory[s.id]) && c.pauseForStop(ctx, s.id, true) == nil {
				return nil
			}
			if err := c.pauseForStop(ctx, s.id, false); err != nil {
				c.log.ErrorContext(ctx, "failed to pause a sandbox at shutdown; a reboot will crash it",
					slog.String("sandbox_id", s.id), slog.String("error", err.Error()))
			}
			return nil
		})
	}
	_ = group.Wait() // failures are logged above
}

// footprintIfRunning returns zero unless s runs. It does not wait for the sandbox.
func (s *Runner) footprintIfRunning() footprint {
	// It does not take s.opMu, because a slow transition would delay every other pause.
	s.ledger.Lock()
	if s.state != running {
		s.ledger.Unlock()
		return footprint{}
	}
	view := &Runner{immutable: s.immutable, guarded: s.guarded}
	view.spec = s.currentSpec()
	view.box = s.box
	view.group = s.group
	s.ledger.Unlock()
	return view.footprint(0)
}

func (c *Cubelet) pauseForStop(ctx context.Context, id string, withMemory bool) error {
	return c.pauseUnasked(ctx, id, withMemory, "the host shut down")
}

// pauseUnasked waits for a transition in progress, then pauses the sandbox if it runs. It keeps the
// generation, which only the master may raise; the master's reconciler follows the new state.
func (c *Cubelet) pauseUnasked(ctx context.Context, id string, withMemory bool, reason string) error {
	for ctx.Err() == nil {
		c.ledger.Lock()
		s, t := c.ledger.sandboxes[id], c.ledger.transitions[id]
		if t != nil {
			c.ledger.Unlock()
			_ = t.wait(ctx) // its caller gets the result
			continue
		}
		if s == nil || s.state != running {
			c.ledger.Unlock()
			return nil
		}
		t = c.ledger.beginTransitionLocked(s, journal.Pausing, s.status.Generation)
		s.stepLocked(onPause)
		s.reason = reason
		c.ledger.Unlock()
		deadline, _ := ctx.Deadline()
		c.runTransition(ctx, s, t, time.Until(deadline), func(ctx context.Context) error {
			return s.pause(ctx, t.generation, withMemory, reason)
		})
		return t.wait(ctx)
	}
	return ctx.Err()
}
