package templatecmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
)

const pollInterval = 150 * time.Millisecond

func jobCommand(a *cli.App, use, short string, follow bool) *cobra.Command {
	var jobID string
	c := &cobra.Command{Use: use + " [JOB]", Short: short, Example: "  paddock tpl " + use + " $job", Args: cli.Args(0, 1), RunE: func(c *cobra.Command, args []string) error {
		if len(args) == 1 && jobID == "" {
			jobID = args[0]
		}
		if jobID == "" {
			return fault.New(fault.InvalidInput, "--job-id is missing")
		}
		return a.WithClient(func(api *client.Client) error {
			if follow {
				return watchJob(c.Context(), a, api, jobID)
			}
			j, err := api.GetJob(c.Context(), jobID)
			if err != nil {
				return err
			}
			a.Warn(j.Warnings)
			return showJob(a, j)
		})
	}}
	c.Flags().StringVar(&jobID, "job-id", "", "job ID, instead of the argument")
	return c
}

// jobError returns the error of a failed job, whose message may already end with its code.
func jobError(j *client.Job) error {
	return fault.FromName(j.ErrorCode, 0, "job "+j.JobID+": "+strings.TrimSuffix(j.ErrorMessage, ": "+j.ErrorCode))
}

// watchJob follows a job until it finishes. Ctrl-C stops watching, but not the job.
func watchJob(ctx context.Context, a *cli.App, api *client.Client, jobID string) error {
	j, err := awaitJob(ctx, a, api, jobID, cli.DrawJob)
	if err != nil {
		return err
	}
	return showJob(a, j)
}

// awaitJob draws a job's progress until it ends, and returns the job if it succeeded.
func awaitJob(ctx context.Context, a *cli.App, api *client.Client, jobID string, draw func(*cli.ProgressLine, *client.Job)) (*client.Job, error) {
	line := cli.NewProgressLine(a.Stderr)
	reconnect := reconnector{w: a.Stderr}
	api = api.With(client.WithWarningHandler(func(list []string) {
		if len(list) > 0 {
			line.End()
			a.Warn(list)
		}
	}))
	for {
		j, err := api.GetJob(ctx, jobID)
		if errors.Is(err, fault.PeerUnavailable) {
			line.End()
		}
		if reconnect.wait(ctx, err) {
			continue
		}
		if ctx.Err() != nil {
			line.End()
			cli.Printf(a.Stderr, "The job continues; follow it with: paddock tpl watch --job-id %s\n", jobID)
			return nil, cli.ExitStatus(130)
		}
		if err != nil {
			line.End()
			return nil, err
		}
		draw(&line, j)
		switch j.Status {
		case client.StatusReady:
			line.End()
			a.Warn(j.Warnings)
			if j.ErrorMessage != "" {
				a.Warnf("%s", j.ErrorMessage)
			}
			return j, nil
		case client.StatusFailed:
			line.End()
			if a.Output != "table" {
				if err := a.Show(j, nil); err != nil {
					return nil, err
				}
			}
			return nil, jobError(j)
		}
		_ = backoff.Sleep(ctx, pollInterval) // the next poll sees the cancellation
	}
}

func showJob(a *cli.App, j *client.Job) error {
	return a.Show(j, func(w io.Writer) { printJob(w, j) })
}

// showOrWatch shows an accepted job at once if detach is set, and otherwise follows it to its end.
func showOrWatch(ctx context.Context, a *cli.App, api *client.Client, j *client.Job, detach bool) error {
	if detach {
		return showJob(a, j)
	}
	return watchJob(ctx, a, api, j.JobID)
}

func printJob(w io.Writer, j *client.Job) {
	cli.Printf(w, "job_id:\t%s\ntemplate_id:\t%s\nalias:\t%s\nstatus:\t%s\nphase:\t%s\nprogress:\t%d%%\n", j.JobID, j.TemplateID, j.Alias, j.Status, j.Phase, j.Progress)
	if j.QueuePosition > 0 {
		cli.Printf(w, "queue:\t%d of %d\n", j.QueuePosition, j.QueueLength)
	}
	if j.RedoMode != "" {
		cli.Printf(w, "redo_mode:\t%s\nretry_of_job_id:\t%s\n", j.RedoMode, j.RetryOfJobID)
	}
	if j.ExpectedNodeCount > 0 {
		cli.Printf(w, "distribution:\t%d/%d ready, %d failed\n", j.ReadyNodeCount, j.ExpectedNodeCount, j.FailedNodeCount)
	}
	cli.Field(w, "artifact_id", j.ArtifactID)
	printSizes(w, j.Resources)
	cli.Field(w, "error", j.ErrorMessage)
	// A phase lasts until the next one starts, so the last has no duration.
	started := j.PhaseStartedMS
	phases := slices.SortedFunc(maps.Keys(started), func(x, y string) int { return cmp.Compare(started[x], started[y]) })
	for i := 0; i+1 < len(phases); i++ {
		cli.Printf(w, "%s:\t%.2f s\n", strings.ToLower(phases[i]), float64(started[phases[i+1]]-started[phases[i]])/1000)
	}
}

func cancelCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{Use: "cancel JOB", Short: "Cancel an unfinished job and discard its work", Example: "  paddock tpl cancel $job", Args: cli.Args(1, 1), RunE: a.RunWithClient(func(c *cobra.Command, api *client.Client, args []string) error {
		j, err := api.CancelJob(c.Context(), args[0])
		if err != nil {
			return err
		}
		cli.Printf(a.Stderr, "job canceled: %s\n", j.JobID)
		if a.Output == "table" {
			return nil
		}
		return showJob(a, j)
	})}
}

// reconnectTimeout is how long commands that follow a job wait for an unreachable master, for
// example during a restart.
const reconnectTimeout = time.Minute

// reconnector retries polls while the master is unreachable.
type reconnector struct {
	w     io.Writer
	known bool      // the master has responded once, so its address is right
	since time.Time // start of the outage; zero while the master responds
}

// wait reports whether a poll that returned err should be retried. If so, it first sleeps for
// pollInterval.
func (o *reconnector) wait(ctx context.Context, err error) bool {
	if !errors.Is(err, fault.PeerUnavailable) {
		o.known, o.since = true, time.Time{}
		return false
	}
	switch {
	case !o.known || ctx.Err() != nil:
		return false
	case o.since.IsZero():
		o.since = time.Now()
		fmt.Fprintln(o.w, "Lost the connection to the master; retrying")
	case time.Since(o.since) > reconnectTimeout:
		return false
	}
	_ = backoff.Sleep(ctx, pollInterval) // the next poll sees the cancellation
	return true
}
