package cli

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client"
)

// RunFunc is the RunE of a command.
type RunFunc = func(c *cobra.Command, args []string) error

// RunWithClient returns the RunE of a command that starts by creating a client of the master.
func (a *App) RunWithClient(run func(c *cobra.Command, api *client.Client, args []string) error) RunFunc {
	return func(c *cobra.Command, args []string) error {
		return a.WithClient(func(api *client.Client) error { return run(c, api, args) })
	}
}

// RunForEach returns the RunE of a command that makes one call for each argument, also after a
// failure. It reports each success as "done: argument".
func (a *App) RunForEach(done string, call func(*client.Client, context.Context, string) error) RunFunc {
	return a.RunWithClient(func(c *cobra.Command, api *client.Client, args []string) error {
		return ForEach(args, func(arg string) error {
			err := call(api, c.Context(), arg)
			if err == nil {
				Printf(a.Stderr, "%s: %s\n", done, arg)
			}
			return err
		})
	})
}
