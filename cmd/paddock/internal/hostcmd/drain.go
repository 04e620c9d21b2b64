package hostcmd

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
)

func drainCommand(a *cli.App) *cobra.Command {
	var timeout time.Duration
	var force, move, wait bool
	c := &cobra.Command{
		Use: "drain HOST...", Short: "Empty hosts for maintenance", Args: cli.Args(1, -1),
		Long: `Empty hosts for maintenance: place nothing new on them, and wait for their sandboxes to
terminate. With --force, the master deletes the sandboxes that remain after --timeout, even if
this command has exited. That includes paused ones, and the command lists them all. A host is
drained only when it also has no snapshots, volumes or quarantined data, which no drain deletes,
and when it is not the last host that can resume an evicted sandbox.

With --move, the master moves sandboxes, snapshots and volumes to other hosts instead. A running
sandbox is paused with its memory, and resumed on its new host. The command names anything that
cannot move, and that stays usable. In that case --wait fails at once, unless you give a --timeout
for it to keep waiting.

"paddock host info" shows the progress, and "paddock host uncordon" cancels the drain.`,
		Example: "  paddock host drain $host --move --wait\n  paddock host drain $host --timeout 10m --force --wait",
		RunE: func(c *cobra.Command, args []string) error {
			if timeout < 0 || timeout%time.Second != 0 {
				return fault.New(fault.InvalidInput, "--timeout %s: must be whole seconds, such as 10m", timeout)
			}
			if move && force {
				return fault.New(fault.InvalidInput, "--move and --force exclude each other: move first, then drain with --force to delete what remains")
			}
			await := waitForDrain
			if move {
				await = waitForMove
			}
			return a.WithClient(func(api *client.Client) error {
				var drains []*client.HostDrain
				err := cli.ForEach(args, func(id string) error {
					d, err := api.DrainHost(c.Context(), id, client.HostDrainRequest{DeadlineSeconds: int64(timeout / time.Second), Force: force, Move: move})
					if err == nil {
						cli.Printf(a.Stderr, "host %s: %s\n", id, formatDrain(d))
						reportItems(a, "  deletes", d.Deletes)
						drains = append(drains, d)
					}
					return err
				})
				if err == nil && wait {
					for _, d := range drains {
						err = errors.Join(err, await(c.Context(), a, api, d))
					}
				}
				if len(drains) == 0 {
					return err
				}
				return cmp.Or(err, a.ShowData(drains))
			})
		},
	}
	c.Flags().DurationVar(&timeout, "timeout", 0, "how long to wait for sandboxes to terminate or move; 0 means no limit, or no wait with --force")
	c.Flags().BoolVar(&force, "force", false, "delete the sandboxes that remain after --timeout")
	c.Flags().BoolVar(&move, "move", false, "move sandboxes, snapshots and volumes to other hosts")
	c.Flags().BoolVar(&wait, "wait", false, "wait until the hosts are empty, or the drain is overdue or canceled")
	return c
}

const drainPollInterval = time.Second

// waitForDrain keeps d up to date until the drain has an outcome.
func waitForDrain(ctx context.Context, a *cli.App, api *client.Client, d *client.HostDrain) error {
	id := d.NodeID
	for {
		current, err := api.GetHostDrain(ctx, id)
		if err != nil {
			return err
		}
		current.Deletes = d.Deletes
		*d = *current
		switch {
		case d.State == string(host.Drained):
			cli.Printf(a.Stderr, "host drained: %s\n", id)
			return nil
		case d.Remaining == 0 && (d.State == string(host.Overdue) || d.State != string(host.NoDrain) && d.DeadlineAt == ""):
			remedy := "a drain deletes only sandboxes: the host can restart safely, but move the rest with --move, or delete it, before you wipe it"
			if d.Stranded > 0 {
				remedy = "the host can restart safely; before you remove it, add a host that suits the stored sandboxes or delete them, and move the rest with --move"
			}
			reportItems(a, "  would strand", d.StrandedSandboxes)
			return &fault.Error{Code: fault.StateConflict, Message: "host " + id + " is not drained: " + d.Left(), Remedy: remedy}
		case d.State == string(host.Overdue):
			return fault.New(fault.StateConflict, "host %s still has %d sandboxes after the drain timeout: allow more time, or use --force", id, d.Remaining)
		case d.State == string(host.NoDrain):
			return fault.New(fault.StateConflict, "the drain of host %s was canceled", id)
		}
		if err := backoff.Sleep(ctx, drainPollInterval); err != nil {
			return err
		}
	}
}

// cordonCommand returns `host cordon` or `host uncordon`.
func cordonCommand(a *cli.App, cordoned bool) *cobra.Command {
	c := &cobra.Command{
		Use: "cordon HOST...", Short: "Stop placing new sandboxes and templates on hosts", Args: cli.Args(1, -1),
		Long: `Stop placing new sandboxes and templates on hosts, for maintenance. Existing ones remain usable.
The cordon survives cubelet restarts and lasts until "paddock host uncordon".`,
		Example: "  paddock host cordon $host",
	}
	set := (*client.Client).CordonHost
	if !cordoned {
		set = (*client.Client).UncordonHost
		c.Use, c.Short, c.Long, c.Example = "uncordon HOST...", "Allow new sandboxes and templates on hosts again", "", "  paddock host uncordon $host"
	}
	c.RunE = a.RunForEach("host "+c.Name()+"ed", func(api *client.Client, ctx context.Context, id string) error {
		_, err := set(api, ctx, id)
		return err
	})
	return c
}
