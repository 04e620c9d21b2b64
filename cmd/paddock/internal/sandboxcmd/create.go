package sandboxcmd

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
)

func createCommand(a *cli.App) *cobra.Command {
	var r client.SandboxCreateRequest
	var res client.ResourceSpec
	var spec specFlags
	var batch batchFlags
	var timeout cli.TimeoutFlag
	var idle time.Duration
	c := &cobra.Command{
		Use: "create [TEMPLATE|SNAPSHOT]", Short: "Create a sandbox from a template, snapshot or image", Args: spec.source.args,
		Long: "Create a sandbox from a template (by ID or alias), a snapshot (by ID or name) or an image, and print its ID.\n" +
			"If a template and a snapshot have the same name, pass an ID instead.\n" +
			"A sandbox from a snapshot inherits the settings that no flag gives, except labels and the name.",
		Example: `  id=$(paddock sandbox create app)
  paddock sandbox create app --timeout 15m --on-timeout pause --auto-resume
  paddock sandbox create app --name dev --reuse
  paddock sandbox create app --wait 10m
  paddock sandbox create --image python:3.13 --cpu 2 --memory 4Gi
  paddock sandbox create app --count 3 -e MODE=test -l team=ml`,
		RunE: func(c *cobra.Command, args []string) error {
			err := spec.apply(a, c, args)
			if err != nil {
				return err
			}
			if r.IdlePauseMS, err = idlePauseOf(c, idle); err != nil {
				return err
			}
			return a.WithClient(func(api *client.Client) error {
				return spec.send(c, api, func() error {
					r.Timeout = timeoutOf(a, timeout, r.SnapshotID != "")
					if c.Flags().Changed("count") {
						return createBatch(c.Context(), a, api, r, batch)
					}
					return createOne(c.Context(), a, api, r, res)
				})
			})
		},
	}
	f := c.Flags()
	spec.addTo(a, c, &r, &res)
	addNameFlag(c, &r)
	f.BoolVar(&r.Reuse, "reuse", false, "with --name: if a sandbox has the name, print its ID, and resume it if it is paused; fails if it lacks the policy, privileges or mounts that you state")
	f.IntVar(&batch.count, "count", 1, "number of sandboxes to create in one batch")
	f.BoolVar(&batch.all, "all-or-nothing", false, "with --count: if any sandbox fails, create none; --wait implies it")
	f.Var(&timeout, "timeout", "idle timeout, such as 15m or 1d; never or 0 means no timeout (default: a snapshot's, else never)")
	f.StringVar(&r.OnTimeout, "on-timeout", "", "action when the idle timeout expires: kill or pause (default: a snapshot's, else kill)")
	f.BoolVar(&r.AutoResume, "auto-resume", false, "resume the paused sandbox on traffic, and after its timeout also on commands, files and SSH")
	f.DurationVar(&idle, "idle-pause", 0, "pause the sandbox after this long without use, such as 1s, and wake it at the next use; 0 means never (default: a snapshot's, else never)")
	f.BoolVar(&r.Throwaway, "throwaway", false, "keep no files across a crash, which makes syncs free")
	f.StringVar(&r.RequestID, "request-id", "", "idempotency key: repeating a request with the same ID returns the same sandboxes")
	return c
}

func createOne(ctx context.Context, a *cli.App, api *client.Client, r client.SandboxCreateRequest, requested client.ResourceSpec) error {
	stop := showProgress(ctx, a, api, r)
	resp, err := api.CreateSandbox(ctx, r)
	stop()
	if err != nil {
		return err
	}
	if resp.Sandbox != nil && !resp.Reused {
		warnUnreachable(a, resp.Sandbox)
	}
	return a.Show(resp, func(w io.Writer) {
		cli.Printf(w, "%v\n", resp.SandboxID)
		if resp.Reused {
			cli.Printf(a.Stderr, "reused %s on %s, with the settings that it has\n", r.Name, resp.HostID)
			return
		}
		cli.Printf(a.Stderr, "created on %s in %s ms\n", resp.HostID, resp.ExtInfo["cube-e2e"])
		if resp.Sandbox != nil && (requested != (client.ResourceSpec{}) || r.WritableLayerSize != "") {
			cli.Printf(a.Stderr, "resources: %s\n", formatSizes(resp.Sandbox))
		}
	})
}

type batchFlags struct {
	count int
	all   bool
}

func createBatch(ctx context.Context, a *cli.App, api *client.Client, r client.SandboxCreateRequest, batch batchFlags) error {
	q := client.SandboxBatchRequest{SandboxCreateRequest: r, Count: batch.count, Mode: client.BatchBestEffort}
	if batch.all || r.Wait > 0 {
		q.Mode = client.BatchAll
	}
	stop := showProgress(ctx, a, api, r)
	resp, err := api.CreateSandboxes(ctx, q)
	stop()
	if err != nil {
		return err
	}
	return showBatch(a, resp)
}

// showBatch prints the IDs of the created sandboxes and returns the first failure.
func showBatch(a *cli.App, resp client.SandboxBatchResponse) error {
	err := a.Show(resp, func(w io.Writer) {
		for _, s := range resp.Data {
			if s.Error == nil {
				cli.Printf(w, "%v\n", s.SandboxID)
			}
		}
	})
	if err != nil {
		return err
	}
	for _, s := range resp.Data {
		if err := s.Err(); err != nil {
			return fmt.Errorf("failed to create %d of %d sandboxes: %w", resp.Failed, len(resp.Data), err)
		}
	}
	return nil
}
