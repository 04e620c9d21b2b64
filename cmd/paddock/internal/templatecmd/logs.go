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
)

// logPollTimeout is how long the master may hold a long poll for new log lines.
const logPollTimeout = 20 * time.Second

func logsCommand(a *cli.App) *cobra.Command {
	var follow bool
	c := &cobra.Command{
		Use: "logs JOB", Short: "Print a job's log", Args: cli.Args(1, 1),
		Example: "  paddock tpl logs -f $job",
		RunE: func(c *cobra.Command, args []string) error {
			return a.WithClient(func(api *client.Client) error { return printJobLogs(c.Context(), a, api, args[0], follow) })
		},
	}
	c.Flags().BoolVarP(&follow, "follow", "f", false, "stream new lines until the job finishes")
	return c
}

// printJobLogs prints a job's log as text, or as one JSON object per line. Ctrl-C stops reading,
// but not the job.
func printJobLogs(ctx context.Context, a *cli.App, api *client.Client, jobID string, follow bool) error {
	var wait time.Duration
	reconnect := reconnector{w: a.Stderr}
	for after := int64(0); ; {
		resp, err := api.JobLogs(ctx, jobID, after, wait)
		if follow && reconnect.wait(ctx, err) {
			continue
		}
		if ctx.Err() != nil {
			cli.Printf(a.Stderr, "The job continues; follow it with: paddock tpl logs -f %s\n", jobID)
			return cli.ExitStatus(130)
		}
		if err != nil {
			return err
		}
		for _, l := range resp.Lines {
			if err := printLine(a, l); err != nil {
				return err
			}
		}
		after = resp.Next
		switch {
		case resp.Ended, !follow && len(resp.Lines) == 0:
			if follow && resp.Status == client.StatusFailed {
				return fetchJobError(ctx, a, api, jobID)
			}
			return nil
		case follow:
			wait = logPollTimeout
		}
	}
}

func printLine(a *cli.App, l client.JobLogLine) error {
	if a.Output == "table" {
		_, err := io.WriteString(a.Stdout, cli.Escape(fmt.Sprintf("%s %-14s %s", l.At, l.Source, l.Line), "")+"\n")
		return err
	}
	return cli.WriteJSON(a.Stdout, l, "")
}

// fetchJobError returns the error of a failed job.
func fetchJobError(ctx context.Context, a *cli.App, api *client.Client, jobID string) error {
	j, err := api.GetJob(ctx, jobID)
	if err != nil {
		return err
	}
	if j.Status != client.StatusFailed {
		return fault.New(fault.StateConflict, "job %s is now %s", jobID, j.Status)
	}
	return jobError(j)
}
