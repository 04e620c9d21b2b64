// Package recovercmd implements the commands that follow a restore or an upgrade.
package recovercmd

import (
	"cmp"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/fault"
)

// RecoverCommand returns `paddock recover`.
func RecoverCommand(a *cli.App) *cobra.Command {
	var req client.RecoverRequest
	c := &cobra.Command{
		Use: "recover", Short: "Adopt durable state that is newer than a restored database", Args: cli.Args(0, 0),
		Long: `Run this command after you restore a database. While the database is empty, restored or from another
installation, Paddock deletes nothing by itself.

The command brings the database up to date with the newer sandboxes, snapshots and volumes in the
object store, repeats the deletes that came after the backup, and allows deletions again. Start all
roles and all surviving hosts first. You can repeat the command. Unless it is a dry run, it fails if
anything remains unresolved.`,
		Example: `  paddock recover --dry-run
  paddock recover`,
		RunE: a.RunWithClient(func(c *cobra.Command, api *client.Client, _ []string) error {
			resp, err := api.Recover(c.Context(), req)
			if err != nil {
				return err
			}
			a.Warn(resp.Warnings)
			if err := a.Show(resp, func(w io.Writer) { printRecovery(w, resp, req.DryRun) }); err != nil || req.DryRun {
				return err
			}
			return unresolved(resp)
		}),
	}
	c.Flags().BoolVar(&req.DryRun, "dry-run", false, "list the changes without making them")
	c.Flags().BoolVar(&req.TakeOver, "take-over", false, "claim stores and hosts that belong to another database, which must never run again, or a store at a new address")
	c.Flags().BoolVar(&req.Discard, "discard", false, "delete the copies that cannot be adopted, and all templates and objects in the stores that the database lacks")
	return c
}

func printRecovery(w io.Writer, resp client.RecoverResponse, dryRun bool) {
	if len(resp.Items) > 0 {
		cli.Table("ACTION\tKIND\tID\tNAME\tTENANT\tAS_OF\tNOTE", resp.Items, func(w io.Writer, i client.RecoveredItem) {
			cli.Printf(w, "%s\t%s\t%s\t%s\t%s\t%s\t%s\n", i.Action, cmp.Or(i.Kind, "copy"), i.ID, cmp.Or(i.Name, "-"), cmp.Or(i.Tenant, "-"), cmp.Or(i.AsOf, "-"), i.Note)
		})(w)
	} else if len(resp.Remaining) == 0 {
		cli.Printf(w, "the object store has no later state than the database\n")
	}
	verb := "ended"
	if dryRun {
		verb = "would end"
	}
	for _, s := range resp.Ended {
		cli.Printf(w, "%s the suspension of deletions for %s (%s)\n", verb, s.Location, s.Problem)
	}
	for _, s := range resp.Remaining {
		cli.Printf(w, "%s\n", s.Message)
	}
	if len(resp.Ended) > 0 && !dryRun {
		cli.Printf(w, "next: `paddock host quarantine list HOST` for state that only a host has, and `paddock verify`\n")
	}
}

func unresolved(resp client.RecoverResponse) error {
	if len(resp.Remaining) > 0 {
		return &fault.Error{
			Code: fault.DeletionSuspended, Message: resp.Remaining[0].Location + " belongs to another database",
			Remedy: "load that database's backup, or, if it will never run again, add --take-over",
		}
	}
	if slices.ContainsFunc(resp.Items, func(i client.RecoveredItem) bool { return i.Action == client.RecoverKeep }) {
		return &fault.Error{Code: fault.StateConflict, Message: "some copies were kept, but not adopted", Remedy: "follow their notes and run the command again, or delete them with --discard"}
	}
	return nil
}
