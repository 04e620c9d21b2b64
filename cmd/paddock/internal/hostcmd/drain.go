package hostcmd

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/cubeapi"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/host"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
)

func drainCommand(a *cli.App) *cobra.Command {
	var timeout time.Duration
	var force, wait bool
	c := &cobra.Command{
		Use: "drain HOST...", Short: "Have hosts become empty, for maintenance",
		Long: "Have hosts become empty: nothing new comes to them, and their sandboxes are left to end by themselves. With --force,\n" +
			"those that are left after --timeout are ended by the master, also when this command has ended.\n" +
			"`paddock host info` shows how far it is; `paddock host uncordon` calls it off.",
		Args: cli.Args(1, -1), RunE: func(c *cobra.Command, args []string) error {
			if timeout < 0 || timeout%time.Second != 0 {
				return fault.New(fault.InvalidInput, "--timeout %s: must be whole seconds, such as 10m", timeout)
			}
			return a.WithClient(func(api *cubeapi.Client) error {
				err := cli.ForEach(args, func(id string) error {
					d, err := api.DrainHost(c.Context(), id, cubeapi.HostDrainRequest{DeadlineSeconds: int64(timeout / time.Second), Force: force})
					if err == nil {
						cli.Printf(a.Stderr, "host %s: %s\n", id, formatDrain(d))
					}
					return err
				})
				if err != nil || !wait {
					return err
				}
				return cli.ForEach(args, func(id string) error { return waitForDrain(c.Context(), a, api, id) })
			})
		},
	}
	c.Flags().DurationVar(&timeout, "timeout", 0, "how long sandboxes may take to end by themselves; 0: any time, with --force none")
	c.Flags().BoolVar(&force, "force", false, "end what is left after --timeout")
	c.Flags().BoolVar(&wait, "wait", false, "return when the hosts are empty, or when it is sure that they will not be")
	return c
}

const drainPollInterval = time.Second

func waitForDrain(ctx context.Context, a *cli.App, api *cubeapi.Client, id string) error {
	for {
		d, err := api.Drain(ctx, id)
		switch {
		case err != nil:
			return err
		case d.State == string(host.Drained):
			cli.Printf(a.Stderr, "host drained: %s\n", id)
			return nil
		case d.State == string(host.Overdue):
			return fault.New(fault.StateConflict, "host %s has %d sandboxes left, and nobody may end them: give them more time, or use --force", id, d.Left)
		case d.State == string(host.NoDrain):
			return fault.New(fault.StateConflict, "the drain of host %s was called off", id)
		}
		if err := backoff.Sleep(ctx, drainPollInterval); err != nil {
			return err
		}
	}
}
