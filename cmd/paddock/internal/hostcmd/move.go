package hostcmd

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
)

// masterPatience is how long --wait tolerates a master that does not respond, as during its restart.
const masterPatience = 5 * time.Minute

// waitForMove prints the progress of a drain that moves, and keeps d up to date until it has an outcome.
func waitForMove(ctx context.Context, a *cli.App, api *client.Client, d *client.HostDrain) error {
	shown, named, responded := formatDrain(d), map[string]bool{}, time.Now()
	for {
		current, err := api.GetHostDrain(ctx, d.NodeID)
		switch failure, coded := errors.AsType[*client.Error](err); {
		case coded && failure.Retryable && time.Since(responded) < masterPatience:
		case err != nil:
			return err
		case current.Move == nil:
			return fault.New(fault.StateConflict, "the drain of host %s was canceled or replaced", d.NodeID)
		default:
			*d, responded = *current, time.Now()
		}
		if line := formatDrain(d); line != shown {
			cli.Printf(a.Stderr, "host %s: %s\n", d.NodeID, line)
			shown = line
		}
		for _, item := range d.Move.Blocked {
			if !named[item.ID] {
				cli.Printf(a.Stderr, "  cannot move %s\n", formatItem(item))
				named[item.ID] = true
			}
		}
		stuck := d.Move.Pending == 0 && len(d.Move.Blocked)+d.Quarantined > 0
		if d.State != string(host.Draining) || stuck && d.DeadlineAt == "" {
			return moveOutcome(a, d)
		}
		if err := backoff.Sleep(ctx, drainPollInterval); err != nil {
			return err
		}
	}
}

func moveOutcome(a *cli.App, d *client.HostDrain) error {
	reportItems(a, "  failed to resume", d.Move.NotResumed)
	if d.State != string(host.Drained) {
		return &fault.Error{
			Code: fault.StateConflict, Message: "host " + d.NodeID + " is not drained: " + d.Left(),
			Remedy: "the drain continues, and `paddock host info` shows what blocks it: remove that cause, such as a full object store or the lack of a suitable host, and repeat the command",
		}
	}
	cli.Printf(a.Stderr, "host drained: %s\n", d.NodeID)
	if n := len(d.Move.NotResumed); n > 0 {
		return &fault.Error{
			Code: fault.StateConflict, Message: fmt.Sprintf("host %s is empty, but %d of its running sandboxes stayed paused", d.NodeID, n),
			Remedy: "resume them with `paddock sandbox resume`",
		}
	}
	return nil
}
