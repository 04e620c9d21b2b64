package sandboxcmd

import (
	"cmp"
	"context"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/containerlink"
)

func listCommand(a *cli.App) *cobra.Command {
	var q client.SandboxQuery
	var quiet bool
	c := &cobra.Command{
		Use: "list", Aliases: []string{"ls", "ps"}, Short: "List sandboxes", Args: cli.Args(0, 0),
		Long: `List sandboxes, newest first. On a terminal, the table has their names, their templates' aliases and
their ages. In a pipe, it has IDs and times, and no names; -o json has everything.`,
		Example: `  paddock sandbox list
  paddock sandbox list --state PAUSED -l team=ml -o json
  paddock sandbox pause $(paddock sandbox list -q --state RUNNING)`,
		RunE: a.RunWithClient(func(c *cobra.Command, api *client.Client, _ []string) error {
			if quiet && a.Output != "table" && c.Flags().Changed("output") {
				return fault.New(fault.InvalidInput, "-q cannot be combined with -o %s", a.Output)
			}
			list, err := listSandboxes(c.Context(), a, api, q)
			if err != nil {
				return err
			}
			if quiet {
				a.Output = "table" // whatever PADDOCK_OUTPUT says
			}
			return a.Show(list, func(w io.Writer) {
				switch {
				case quiet:
					for _, s := range list {
						cli.Printf(w, "%s\n", s.SandboxID)
					}
				case cli.IsTerminal(a.Stdout):
					terminalTable(list, templateAliases(c.Context(), api, list), time.Now())(w)
				default:
					pipedTable(list)(w)
				}
			})
		}),
	}
	f := c.Flags()
	f.BoolVarP(&q.All, "all", "a", false, "include sandboxes that terminated within the last day")
	f.BoolVarP(&quiet, "quiet", "q", false, "print only IDs")
	f.StringSliceVar(&q.States, "state", nil, "filter by state, such as RUNNING or PAUSED")
	f.StringVar(&q.HostID, "node", "", "filter by host ID")
	f.StringVar(&q.TemplateID, "template", "", "filter by template ID or alias")
	cli.SelectorFlag(f, &q.Labels, "label", "l", "filter by label")
	return c
}

// listSandboxes fetches all pages. It warns about hosts that did not respond, whose sandboxes are
// listed in their last known state.
func listSandboxes(ctx context.Context, a *cli.App, api *client.Client, q client.SandboxQuery) ([]client.Sandbox, error) {
	all := []client.Sandbox{}
	for {
		page, err := api.ListSandboxesPage(ctx, q)
		if err != nil {
			return nil, err
		}
		if all = append(all, page.Data...); page.Next == "" {
			if len(page.Partial) > 0 {
				cli.Printf(a.Stderr, "hosts that did not respond: %s\n", strings.Join(page.Partial, ", "))
			}
			return all, nil
		}
		q.Cursor = page.Next
	}
}

// pipedTable has the columns that scripts rely on.
func pipedTable(list []client.Sandbox) func(io.Writer) {
	return tenantTable("SANDBOX_ID\tSTATUS\tTEMPLATE_ID\tHOST\tIP\tCREATED_AT\tDURABLE\tREASON", list, tenantOfSandbox, func(w io.Writer, s client.Sandbox) {
		cli.Printf(w, "%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s", s.SandboxID, s.Status, s.TemplateID, s.HostID, s.SandboxIP, s.CreatedAt, durableCell(s.Durable), reasonCell(s))
	})
}

func terminalTable(list []client.Sandbox, aliases map[string]string, now time.Time) func(io.Writer) {
	return tenantTable("SANDBOX_ID\tNAME\tSTATUS\tTEMPLATE\tHOST\tIP\tAGE\tDURABLE\tREASON", list, tenantOfSandbox, func(w io.Writer, s client.Sandbox) {
		cli.Printf(w, "%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s", s.SandboxID, cli.OrDash(cmp.Or(containerLabel(s, containerlink.LabelName), s.Name)), s.Status,
			cmp.Or(containerLabel(s, containerlink.LabelImage), aliases[s.TemplateID], s.TemplateID),
			cli.OrDash(s.HostID), cli.OrDash(s.SandboxIP), cli.Age(s.CreatedAt, now), durableCell(s.Durable), reasonCell(s))
	})
}

func tenantOfSandbox(s client.Sandbox) string { return s.Tenant }

// containerLabel returns a label of a sandbox that holds a container of `paddock docker`, and "" for any other.
func containerLabel(s client.Sandbox, name string) string {
	if s.Labels[containerlink.Label] == "" || !strings.HasPrefix(s.Name, "docker-") { // A copy has only the labels.
		return ""
	}
	return cli.OneLine(s.Labels[name])
}

// containerNote describes the container in a sandbox, if there is one.
func containerNote(s client.Sandbox) string {
	note := containerLabel(s, containerlink.LabelName)
	if note == "" {
		return ""
	}
	note = "container " + note + " of " + cmp.Or(containerLabel(s, containerlink.LabelImage), s.TemplateID)
	switch code, _, _ := strings.Cut(containerLabel(s, containerlink.LabelExit), " "); {
	case s.Labels[containerlink.LabelFailed] != "":
		return note + " has failed"
	case code != "":
		return note + " has exited (" + code + ")"
	case s.Phase == "timed_out":
		return note + " was abandoned"
	}
	return note
}

func reasonCell(s client.Sandbox) string {
	if note := containerNote(s); note != "" {
		s.Reason = strings.TrimSuffix(note+"; "+s.Reason, "; ")
	}
	if s.Idle {
		s.Reason = strings.TrimSuffix("idle; "+s.Reason, "; ")
	}
	if s.Unreachable {
		s.Reason = strings.TrimSuffix("unreachable; "+s.Reason, "; ")
	}
	return cli.OneLine(s.Reason)
}

// templateAliases returns the aliases of the templates of some sandboxes, by ID. It asks for each template, since an
// installation may have far more than its sandboxes use. One that cannot be read has no alias.
func templateAliases(ctx context.Context, api *client.Client, list []client.Sandbox) map[string]string {
	aliases := map[string]string{}
	for _, s := range list {
		aliases[s.TemplateID] = ""
	}
	ids := slices.Collect(maps.Keys(aliases))
	found := make([]client.Template, len(ids))
	var calls errgroup.Group
	calls.SetLimit(8)
	for i, id := range ids {
		calls.Go(func() (err error) {
			found[i], err = api.With(client.WithRetryTime(0)).GetTemplate(ctx, id)
			return err
		})
	}
	_ = calls.Wait() // the table then has the ID
	for i, id := range ids {
		aliases[id] = found[i].Alias
	}
	return aliases
}
