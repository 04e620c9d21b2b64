package templatecmd

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
)

// buildStatusCommand returns a command that shows a job in E2B's format.
func buildStatusCommand(a *cli.App, use, short string, follow bool) *cobra.Command {
	var id string
	var interval time.Duration
	c := &cobra.Command{Use: use + " [BUILD]", Short: short, Args: cli.Args(0, 1), RunE: func(c *cobra.Command, args []string) error {
		name, err := flagOrArg(c, "a build", id, args)
		if err != nil {
			return err
		}
		if follow && interval < pollInterval {
			return fault.New(fault.InvalidInput, "--interval %s: must be at least %s", interval, pollInterval)
		}
		return a.WithClient(func(api *client.Client) error { return showBuildStatus(c.Context(), a, api, name, follow, interval) })
	}}
	c.Flags().StringVar(&id, "build-id", "", "build ID, instead of the argument")
	if follow {
		c.Flags().DurationVar(&interval, "interval", 2*time.Second, "polling interval")
	}
	return c
}

func printBuild(w io.Writer, s client.BuildStatusResponse) {
	cli.Printf(w, "build_id:\t%s\ntemplate_id:\t%s\nattempt_no:\t%d\nstatus:\t%s\nprogress:\t%d%%\nmessage:\t%s\n", s.BuildID, s.TemplateID, s.AttemptNo, s.Status, s.Progress, s.Message)
}

// showBuildStatus prints a build's status once, or with follow on each change until the build
// finishes.
func showBuildStatus(ctx context.Context, a *cli.App, api *client.Client, name string, follow bool, interval time.Duration) error {
	reconnect := reconnector{w: a.Stderr}
	for last := ""; ; {
		s, err := api.GetBuildStatus(ctx, name)
		if follow && reconnect.wait(ctx, err) {
			continue
		}
		if ctx.Err() != nil {
			cli.Printf(a.Stderr, "The build continues; follow it with: paddock tpl build-watch --build-id %s\n", name)
			return cli.ExitStatus(130)
		}
		if err != nil {
			return err
		}
		ended := s.Status != "building"
		if now := fmt.Sprint(s.Status, s.Progress, s.Message); !follow || ended || now != last && a.Output == "table" {
			last = now
			if err := a.Show(s, func(w io.Writer) { printBuild(w, s) }); err != nil {
				return err
			}
		}
		switch {
		case follow && s.Status == "error":
			return fault.New(fault.BuildFailed, "build %s: %s", s.BuildID, s.Message)
		case !follow || ended:
			return nil
		}
		_ = backoff.Sleep(ctx, interval) // the next poll sees the cancellation
	}
}
