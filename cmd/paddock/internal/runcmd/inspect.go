package runcmd

import (
	"cmp"
	"context"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client/workspaces"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

func listCommand(a *cli.App) *cobra.Command {
	var limit int
	c := &cobra.Command{
		Use: "list", Aliases: []string{"ls"}, Short: "List runs, newest first", Args: cli.Args(0, 0),
		Example: `  paddock run list
  paddock run list --limit 0 -o json`,
		RunE: func(c *cobra.Command, _ []string) error {
			if limit < 0 {
				return fault.New(fault.InvalidInput, "--limit %d: must not be negative", limit)
			}
			return withSession(a, func(s session) error {
				runs := []workspaces.Run{}
				for run, err := range s.api.Runs(c.Context()) {
					if err != nil {
						return err
					}
					if limit > 0 && len(runs) == limit {
						a.Warnf("only the newest %d runs are shown; --limit 0 lists all", limit)
						break
					}
					runs = append(runs, run)
				}
				return a.Show(runs, cli.Table("RUN_ID\tSTATUS\tREVISION\tAGENT\tTOKENS\tCREATED_AT\tCHECK\tPROMPT", runs, func(w io.Writer, r workspaces.Run) {
					cli.Printf(w, "%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\n", r.ID, formatStatus(r), formatDelivery(r.Delivery), cmp.Or(r.Agent, r.ExecutorID),
						formatTokens(r.Usage), r.CreatedAt, checkState(r), abbreviate(cli.OneLine(r.Prompt), 50))
				}))
			})
		},
	}
	c.Flags().IntVar(&limit, "limit", 100, "most runs to list; 0 lists all")
	return c
}

// formatStatus refines the status "running" by what the run waits for.
func formatStatus(r workspaces.Run) string {
	switch {
	case checkState(r) == "running":
		return "checking"
	case r.Phase == "delivering":
		return r.Phase
	case r.Status == "running" && (r.ThreadState == "idle" || r.ThreadState == "ending"):
		return r.ThreadState
	}
	return r.Status
}

func formatDelivery(d workspaces.Delivery) string {
	if d.Revision != nil && d.Revision.AutosavedAt != "" {
		return "autosave"
	}
	return d.State
}

func infoCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use: "info RUN", Short: "Show a run's settings, state, token usage and Revision", Args: cli.Args(1, 1),
		Example: "  paddock run info $id",
		RunE: onRun(a, func(_ context.Context, _ session, run workspaces.Run) error {
			return a.Show(run, func(w io.Writer) { printRun(w, run) })
		}),
	}
}

func printRun(w io.Writer, r workspaces.Run) {
	cli.Field(w, "Run", r.ID)
	cli.Field(w, "Status", formatStatus(r))
	cli.Field(w, "Phase", r.Phase)
	cli.Field(w, "End reason", r.EndReason)
	if e := r.Error; e != nil {
		cli.Field(w, "Error", e.Code+": "+e.Message)
		cli.Field(w, "Remedy", e.Remedy)
	}
	if e := r.Warning; e != nil {
		cli.Field(w, "Warning", e.Code+": "+e.Message)
		cli.Field(w, "Remedy", e.Remedy)
	}
	cli.Field(w, "Prompt", cli.OneLine(r.Prompt))
	cli.Field(w, "Created", r.CreatedAt+" by "+r.ActorUserID)
	cli.Field(w, "Ended", r.EndedAt)
	cli.Field(w, "Repository", r.Repository)
	cli.Field(w, "Repository name", r.RepositoryName)
	cli.Field(w, "Branch", r.BaseRef)
	cli.Field(w, "Credential", r.Credential)
	cli.Field(w, "Resumes", r.Resume)
	cli.Field(w, "Agent", strings.TrimSpace(cmp.Or(r.Agent, r.ExecutorID)+" "+r.AgentVersion))
	cli.Field(w, "Model", r.Model)
	cli.Field(w, "Usage", formatUsage(r.Usage))
	if r.TokenBudget > 0 {
		cli.Field(w, "Budget", count(r.TokenBudget, "token"))
	}
	if r.TimeoutSeconds > 0 {
		cli.Field(w, "Timeout", (time.Duration(r.TimeoutSeconds) * time.Second).String())
	}
	if r.SilenceTimeoutSeconds > 0 {
		cli.Field(w, "Silence timeout", (time.Duration(r.SilenceTimeoutSeconds) * time.Second).String())
	}
	cli.Field(w, "Template", r.Template)
	printMCP(w, r)
	if r.CPUMillis > 0 {
		cli.Field(w, "CPU", sandbox.FormatCPU(r.CPUMillis))
	}
	if r.MemoryBytes > 0 {
		cli.Field(w, "Memory", sandbox.FormatBytes(r.MemoryBytes))
	}
	if r.DiskBytes > 0 {
		cli.Field(w, "Disk", sandbox.FormatBytes(r.DiskBytes))
	}
	if n := r.Network; n != nil {
		if n.AllowInternetAccess != nil && *n.AllowInternetAccess {
			cli.Field(w, "Internet", "allowed")
		}
		cli.Field(w, "Allow out", strings.Join(n.AllowOut, ", "))
		cli.Field(w, "Deny out", strings.Join(n.DenyOut, ", "))
		printRules(w, "Inject", n.Inject)
	}
	if r.Egress != nil {
		cli.Field(w, "Blocked", strings.Join(r.Egress.Blocked, ", "))
	}
	printSetup(w, r)
	cli.Field(w, "Optional start", cli.OneLine(r.StartOptional))
	cli.Field(w, "Start command", cli.OneLine(r.Start))
	printCheckFields(w, r)
	cli.Field(w, "Sandbox", r.SandboxID)
	cli.Field(w, "Revision", formatDelivery(r.Delivery))
	cli.Field(w, "Autosaved", r.Delivery.AutosavedAt)
	cli.Field(w, "Autosave error", cli.OneLine(r.Delivery.AutosaveError))
	if v := r.Delivery.Revision; v != nil {
		cli.Field(w, "Work as of", v.AutosavedAt)
		cli.Field(w, "Base commit", v.BaseCommitID)
		cli.Field(w, "Final commit", v.FinalCommitID)
	}
	printPublication(w, r.Publication)
}

func logsCommand(a *cli.App) *cobra.Command {
	var follow, verbose bool
	c := &cobra.Command{
		Use: "logs RUN", Short: "Show a run's messages and tool calls", Args: cli.Args(1, 1),
		Long: `Show a run's thread. With -f, follow it until the run ends, also across restarts of the server,
and then print the summary. The exit status does not depend on the run's outcome; see "paddock run wait".
With -o json, each entry is printed on one line.`,
		Example: `  paddock run logs -f $id
  paddock run logs $id -o json`,
		RunE: onRun(a, func(ctx context.Context, s session, run workspaces.Run) error {
			f := s.newFollower(run, "", verbose)
			if !follow {
				return f.printThread(ctx)
			}
			if err := f.follow(ctx, 0, nil); ctx.Err() != nil {
				return interrupted
			} else if err != nil {
				return err
			}
			err := s.summarize(ctx, f.run, "")
			if e := f.run.Error; e != nil {
				s.screen.statusf("The run failed with %s: %s\n", e.Code, e.Message)
			}
			return err
		}),
	}
	c.Flags().BoolVarP(&follow, "follow", "f", false, "wait for new entries until the run ends")
	addVerboseFlag(c, &verbose)
	return c
}

// printThread prints the entries that exist now.
func (f *follower) printThread(ctx context.Context) error {
	defer f.transcript.endMessage()
	for entry, err := range f.api.Thread(ctx, f.run.ID) {
		if err == nil {
			err = f.printEntry(entry)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
