package templatecmd

import (
	"cmp"
	"context"
	"errors"
	"io"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

// pruneResult is the output of `paddock tpl prune`.
type pruneResult struct {
	Templates []prunedTemplate     `json:"templates"`
	Cache     client.PrunedUploads `json:"cache"`
}

type prunedTemplate struct {
	TemplateID string `json:"template_id"`
	Alias      string `json:"alias,omitempty"`
	FreedBytes int64  `json:"freed_bytes"`
}

func pruneCommand(a *cli.App) *cobra.Command {
	var prefix string
	var dryRun bool
	c := &cobra.Command{
		Use: "prune", Short: "Remove your cached build steps and uploads, and optionally templates", Args: cli.Args(0, 0),
		Long: `Remove your tenant's cached build steps, base layers and uploaded build contexts. Existing
templates keep working, and later builds are slower until the cache has filled again. A build
that has uploaded its files but has not yet been submitted fails, and must be started again.

With --alias-prefix, first delete your tenant's templates whose alias starts with that prefix,
including failed and unfinished builds. A template that a sandbox or a snapshot uses is kept, and
the command then fails after it has removed the rest. Shared templates and those of other tenants
are never deleted.`,
		Example: `  paddock tpl prune
  paddock tpl prune --alias-prefix eval- --dry-run`,
		RunE: a.RunWithClient(func(c *cobra.Command, api *client.Client, _ []string) error {
			if c.Flags().Changed("alias-prefix") && prefix == "" {
				return fault.New(fault.InvalidInput, "--alias-prefix is empty; leave it out to keep all templates")
			}
			result := pruneResult{Templates: []prunedTemplate{}}
			var keptTemplates, err error
			if prefix != "" {
				keptTemplates = result.deleteTemplates(c.Context(), api, prefix, dryRun)
			}
			if result.Cache, err = api.PruneUploads(c.Context(), dryRun); err != nil {
				return errors.Join(keptTemplates, err)
			}
			return errors.Join(keptTemplates, a.Show(result, func(w io.Writer) { result.print(w, dryRun) }))
		}),
	}
	c.Flags().StringVar(&prefix, "alias-prefix", "", "also delete the templates whose alias starts with this")
	c.Flags().BoolVar(&dryRun, "dry-run", false, "show what would be removed, without removing it")
	return c
}

// deleteTemplates deletes the caller's own templates that have the prefix, and continues after an error.
func (r *pruneResult) deleteTemplates(ctx context.Context, api *client.Client, prefix string, dryRun bool) error {
	caller, err := api.WhoAmI(ctx)
	if err != nil {
		return err
	}
	all, err := api.ListTemplates(ctx, client.TemplateQuery{AliasPrefix: prefix, Limit: 1000})
	if err != nil {
		return err
	}
	var errs []error
	for _, t := range all {
		// Every list has the shared templates, and an operator's list also has those of all tenants.
		if t.Shared || t.Tenant != "" && t.Tenant != caller.Tenant {
			continue
		}
		resp, err := api.DeleteTemplateWithOptions(ctx, client.TemplateDeleteRequest{TemplateID: t.TemplateID, Force: true, DryRun: dryRun})
		switch {
		case errors.Is(err, fault.TemplateNotFound): // Someone else has just deleted it.
		case err != nil:
			errs = append(errs, err)
		case resp.BlockedBy != "":
			errs = append(errs, fault.New(fault.TemplateInUse, "template %s would be kept, because it is used by: %s", t.TemplateID, cli.JoinOrDash(resp.Users)))
		default:
			r.Templates = append(r.Templates, prunedTemplate{t.TemplateID, cmp.Or(t.Alias, t.RequestedAlias), resp.FreedBytes})
		}
	}
	return errors.Join(errs...)
}

func (r *pruneResult) print(w io.Writer, dryRun bool) {
	freed := r.Cache.FreedBytes
	for _, t := range r.Templates {
		cli.Printf(w, "%s\t%s\t%s\n", t.TemplateID, cli.OrDash(t.Alias), sandbox.FormatBytes(t.FreedBytes))
		freed += t.FreedBytes
	}
	verb := "Removed"
	if dryRun {
		verb = "Would remove"
	}
	cli.Printf(w, "%s %d templates, %d cached steps and %d uploads, which take %s.\n", verb, len(r.Templates), r.Cache.Steps, r.Cache.Uploads, sandbox.FormatBytes(freed))
	if r.Cache.Kept > 0 {
		cli.Printf(w, "%d cached steps and uploads remain, because an unfinished build may need them.\n", r.Cache.Kept)
	}
}
