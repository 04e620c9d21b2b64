package runcmd

import (
	"cmp"
	"context"
	"errors"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client/workspaces"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/fault"
)

func sendCommand(a *cli.App) *cobra.Command {
	var follow, verbose bool
	c := &cobra.Command{
		Use: "send RUN [MESSAGE]", Short: "Send a follow-up message to a run's agent", Args: cli.Args(1, 2),
		Long: `Send a message, which is an argument or else standard input. The agent gets it after its current
turn. A run that was started without --keep-open or -i accepts messages only while it is working.`,
		Example: `  paddock run send $id 'Also add a test'
  paddock run send -f $id < review.txt`,
		RunE: func(c *cobra.Command, args []string) error {
			return onRun(a, func(ctx context.Context, s session, run workspaces.Run) error {
				text, err := s.readMessage(ctx, "message", args[1:], nil)
				if err != nil {
					return err
				}
				entry, err := s.api.SendMessage(ctx, run.ID, text)
				switch {
				case errors.Is(err, fault.ExecutionClosed):
					return &fault.Error{Code: fault.ExecutionClosed, Message: "run " + run.ID + " has ended", Remedy: "continue its work in a new run: `paddock run --resume " + run.ID + " MESSAGE`"}
				case err != nil:
					return err
				case follow:
					return s.newFollower(run, "", verbose).followTurn(ctx, entry)
				}
				return a.Show(entry, func(io.Writer) { cli.Printf(a.Stderr, "message sent to run %s\n", run.ID) })
			})(c, args)
		},
	}
	c.Flags().BoolVarP(&follow, "follow", "f", false, "show the thread until the agent has answered the message")
	addVerboseFlag(c, &verbose)
	return c
}

// followTurn prints the thread from a message to the end of its turn.
func (f *follower) followTurn(ctx context.Context, message workspaces.Entry) error {
	answered := false
	err := f.follow(ctx, message.Seq-1, func(e workspaces.Entry) bool {
		answered = e.Kind == "turnEnded" && e.TurnID == message.TurnID
		return !answered
	})
	switch {
	case ctx.Err() != nil:
		return interrupted
	case err != nil || answered:
		return err
	case !f.run.Succeeded():
		return failure(f.run)
	}
	return fault.New(fault.ExecutionClosed, "run %s ended before the agent answered", f.run.ID)
}

func waitCommand(a *cli.App) *cobra.Command {
	var idle bool
	var timeout time.Duration
	c := &cobra.Command{
		Use: "wait RUN...", Short: "Wait until runs have delivered their work", Args: cli.Args(1, -1),
		Long: `Wait until each run has ended and its Revision is delivered, and print a summary. The exit status is 0
only if all of them completed and passed their --check, if they have one. A run that failed, timed
out or was cancelled still saves its work. A run that is being published is waited for until
it has its pull request; the status is not 0 if that fails.`,
		Example: `  paddock run wait $id && paddock run fetch $id --branch fix
  paddock run wait --idle $id && paddock run end $id`,
		RunE: func(c *cobra.Command, args []string) error {
			if timeout < 0 {
				return fault.New(fault.InvalidInput, "--timeout %s: must not be negative", timeout)
			}
			deadline := time.Now().Add(timeout)
			err := onEachRun(a, func(ctx context.Context, s session, run workspaces.Run) error {
				limited := ctx
				if timeout > 0 {
					var cancel context.CancelFunc
					limited, cancel = context.WithDeadline(ctx, deadline)
					defer cancel()
				}
				now, err := s.await(limited, run, func(r workspaces.Run) bool {
					return idle && r.ThreadState == "idle" || stalled(run, r) != nil
				})
				if errors.Is(err, context.DeadlineExceeded) {
					return &fault.Error{Code: fault.DeadlineExceeded, Message: "run " + run.ID + " is still in progress after " + timeout.String(), Remedy: "wait again, or stop it with `paddock run cancel`"}
				} else if err != nil {
					return err
				}
				return cmp.Or(s.reportOutcome(ctx, now), stalled(run, now))
			})(c, args)
			if c.Context().Err() != nil {
				return interrupted
			}
			return err
		},
	}
	c.Flags().BoolVar(&idle, "idle", false, "also return when an open run's agent has answered all messages")
	c.Flags().DurationVar(&timeout, "timeout", 0, "give up waiting after this time; the run continues")
	return c
}

// await returns the run once it is finished or reached returns true.
func (s session) await(ctx context.Context, run workspaces.Run, reached func(workspaces.Run) bool) (workspaces.Run, error) {
	if finished(run) || reached(run) {
		return run, nil
	}
	warned := ""
	for event, err := range s.api.Follow(ctx, run.ID, workspaces.NoEntries) {
		if err != nil {
			return run, err
		}
		if r := event.Run; r != nil {
			if finished(*r) || reached(*r) {
				return *r, nil
			}
			warned = s.warnOfModel(*r, "", warned)
		}
	}
	return s.api.GetRun(ctx, run.ID)
}

// reportOutcome prints a run that was waited for, and returns its failure.
func (s session) reportOutcome(ctx context.Context, run workspaces.Run) error {
	if s.Output != "table" {
		if err := s.showItem(run, nil); err != nil {
			return err
		}
	}
	if !run.Settled() {
		return nil
	}
	if err := s.summarize(ctx, run, ""); err != nil {
		return err
	}
	return outcome(run)
}

func endCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use: "end RUN...", Short: "Finish runs and save their work", Args: cli.Args(1, -1),
		Long: `Ask each run to finish and save its work; "paddock run wait" returns when that is done. A turn in
progress is interrupted, and queued messages are discarded. To let the agent answer them, use
"paddock run wait --idle" first.`,
		Example: "  paddock run end $id && paddock run wait $id",
		RunE: onEachRun(a, func(ctx context.Context, s session, run workspaces.Run) error {
			if run.ThreadState == "active" || run.ThreadState == "pending" {
				a.Warnf("the agent of run %s has not finished its turn, and is interrupted", run.ID)
			}
			run, err := s.api.EndRun(ctx, run.ID)
			if err != nil {
				return err
			}
			return s.reportStopping(run)
		}),
	}
}

func cancelCommand(a *cli.App) *cobra.Command {
	var force bool
	c := &cobra.Command{
		Use: "cancel RUN...", Short: "Cancel runs; their work so far is saved", Args: cli.Args(1, -1),
		Example: "  paddock run cancel $id",
		RunE: onEachRun(a, func(ctx context.Context, s session, run workspaces.Run) error {
			run, err := s.api.CancelRun(ctx, run.ID, force)
			if err != nil {
				return err
			}
			return s.reportStopping(run)
		}),
	}
	c.Flags().BoolVar(&force, "force", false, "stop the sandbox at once and discard the work (administrators only)")
	return c
}

func (s session) reportStopping(run workspaces.Run) error {
	return s.showItem(run, func(io.Writer) {
		if run.Settled() {
			cli.Printf(s.Stderr, "run %s has ended: %s\n", run.ID, run.Status)
		} else {
			cli.Printf(s.Stderr, "run %[1]s is ending; `paddock run wait %[1]s` returns when its work is saved\n", run.ID)
		}
	})
}

func deleteCommand(a *cli.App) *cobra.Command {
	var force bool
	c := &cobra.Command{
		Use: "delete RUN...", Aliases: []string{"rm"}, Short: "Delete runs; their work can no longer be fetched", Args: cli.Args(1, -1),
		Example: "  paddock run delete $id",
		RunE: onEachRun(a, func(ctx context.Context, s session, run workspaces.Run) error {
			if !run.Settled() && !force {
				return &fault.Error{Code: fault.StateConflict, Message: "run " + run.ID + " is in progress", Remedy: "end or cancel it first, or pass --force to discard its work"}
			}
			// The version changes with each phase, and the phases are few.
			err := s.api.DeleteRun(ctx, run.ID, run.Version)
			for errors.Is(err, fault.VersionConflict) {
				if run, err = s.api.GetRun(ctx, run.ID); err != nil {
					return err
				}
				err = s.api.DeleteRun(ctx, run.ID, run.Version)
			}
			if err != nil {
				return err
			}
			return s.showItem(cli.Change{Kind: "run", ID: run.ID, Result: "deleted"}, func(io.Writer) { cli.Printf(a.Stderr, "run deleted: %s\n", run.ID) })
		}),
	}
	c.Flags().BoolVar(&force, "force", false, "also delete a run that is in progress")
	return c
}
