// Package eventcmd has the commands of events and webhooks.
package eventcmd

import (
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/fault"
)

const typeUsage = "only events of this type, such as sandbox.terminated, or of this kind: sandbox, template, job, host or run"

// Command returns `paddock events`.
func Command(a *cli.App) *cobra.Command {
	var q client.EventQuery
	var since cli.TimeFlag
	var follow bool
	c := &cobra.Command{
		Use: "events [ID|NAME|ALIAS]", Short: "List or follow the changes of sandboxes, templates, hosts and runs", Args: cli.Args(0, 1),
		Long: `List the latest events, of all objects or of one, in the order in which they happened. Events are
kept for 7 days. With --follow, -o json prints one event on each line. Each event has a cursor, from
which you can continue later without missing an event.`,
		Example: "  paddock events --type sandbox.terminated --since 1h\n  paddock events --follow -o json",
		RunE: a.RunWithClient(func(c *cobra.Command, api *client.Client, args []string) error {
			if q.Subject = strings.Join(args, ""); q.Limit < 1 || q.After == "" && c.Flags().Changed("after") {
				return fault.New(fault.InvalidInput, "--limit must be positive, and --after must not be empty")
			}
			if !since.IsZero() && q.After != "" {
				return fault.New(fault.InvalidInput, "--since cannot be combined with --after")
			} else if !since.IsZero() && !c.Flags().Changed("limit") {
				q.Limit = 0
			}
			plainTypes(q.Types)
			var err error
			if q.Subject, err = findSubject(c.Context(), a, api, q.Subject); err != nil {
				return err
			}
			list, cursor, err := listEvents(c.Context(), api, q, since.Time)
			if err != nil {
				return err
			}
			defer func() {
				if a.Output != "json" && a.Output != "yaml" {
					cli.Printf(a.Stderr, "continue with --after %s\n", cursor)
				}
			}()
			if !follow {
				return a.Show(list, cli.Table("SEQUENCE\tTIME\tTENANT\tTYPE\tID\tREASON", list, printEvent))
			}
			for _, e := range list {
				if err := stream(a, e); err != nil {
					return err
				}
			}
			q.After, q.Limit = cursor, 0
			err = api.FollowEvents(c.Context(), q, func(e client.Event) error {
				cursor = e.Cursor
				return stream(a, e)
			})
			if c.Context().Err() != nil { // an interrupt is the usual end
				return nil
			}
			return err
		}),
	}
	c.Flags().BoolVarP(&follow, "follow", "f", false, "then print new events until interrupted, also across restarts of masters")
	c.Flags().StringVar(&q.After, "after", "", "start after this cursor")
	c.Flags().Var(&since, "since", "start at this time, and list all events unless --limit is given: "+cli.TimeForms)
	c.Flags().StringSliceVar(&q.Types, "type", nil, typeUsage)
	c.Flags().IntVar(&q.Limit, "limit", 50, "number of events to list, up to 1000")
	return c
}

func printEvent(w io.Writer, e client.Event) {
	cli.Printf(w, "%d\t%-27s\t%s\t%-20s\t%s\t%s\n", e.Sequence, e.At, cli.OrDash(e.Tenant), e.Type, e.Subject, cli.OrDash(cli.OneLine(e.Reason)))
}

// stream prints one event of many. In YAML, they add up to one list.
func stream(a *cli.App, e client.Event) error {
	if a.Output == "json" {
		return cli.WriteJSON(a.Stdout, e, "")
	}
	return a.Show([]client.Event{e}, func(w io.Writer) { printEvent(w, e) })
}
