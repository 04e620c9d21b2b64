package eventcmd

import (
	"cmp"
	"errors"
	"io"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/fault"
)

// WebhookCommand returns `paddock webhook`.
func WebhookCommand(a *cli.App) *cobra.Command {
	c := &cobra.Command{Use: "webhook", Short: "Have events posted to your servers"}
	c.AddCommand(addCommand(a), listCommand(a), setCommand(a), testCommand(a), deliveriesCommand(a), redeliverCommand(a), &cobra.Command{
		Use: "delete ID...", Aliases: []string{"rm"}, Short: "Delete webhooks", Args: cli.Args(1, -1),
		Example: "  paddock webhook delete $ID",
		RunE:    a.RunForEach("webhook deleted", (*client.Client).DeleteWebhook),
	})
	return c
}

// given returns value if its flag was passed, and otherwise nil.
func given[T any](c *cobra.Command, flag string, value *T) *T {
	if !c.Flags().Changed(flag) {
		return nil
	}
	return value
}

// withSettings completes a command that saves a webhook, with the flags that add and set share.
func withSettings(a *cli.App, c *cobra.Command, save func(api *client.Client, arg string, s client.WebhookSettings) (client.Webhook, error)) *cobra.Command {
	name := c.Flags().String("name", "", "a description")
	types := c.Flags().StringSlice("type", nil, typeUsage)
	enabled := c.Flags().Bool("enabled", true, "send events; those that happen while it is false are never sent")
	stdin := c.Flags().Bool("secret-stdin", false, "read the signing secret from standard input")
	c.RunE = a.RunWithClient(func(c *cobra.Command, api *client.Client, args []string) error {
		plainTypes(*types)
		s := client.WebhookSettings{Name: given(c, "name", name), Types: given(c, "type", types), Enabled: given(c, "enabled", enabled)}
		if *stdin {
			secret, err := a.ReadSecret(c.Context(), "signing secret")
			if err != nil {
				return err
			}
			s.Secret = &secret
		}
		h, err := save(api, args[0], s)
		return a.ShowResult(h, err, func(w io.Writer) {
			if cli.Printf(w, "%s\n", h.WebhookID); h.Secret != "" {
				cli.Printf(a.Stderr, "signing secret, shown only now: %s\n", h.Secret)
			}
		})
	})
	return c
}

func addCommand(a *cli.App) *cobra.Command {
	c := &cobra.Command{
		Use: "add URL", Short: "Post future events to a URL", Args: cli.Args(1, 1),
		Example: "  paddock webhook add https://example.com/paddock --type sandbox.terminated,run",
	}
	all := c.Flags().Bool("all-tenants", false, "also send the events of hosts and of other tenants; needs an operator key")
	return withSettings(a, c, func(api *client.Client, address string, s client.WebhookSettings) (client.Webhook, error) {
		s.URL, s.AllTenants = &address, all
		return api.CreateWebhook(c.Context(), s)
	})
}

func setCommand(a *cli.App) *cobra.Command {
	c := &cobra.Command{Use: "set ID", Short: "Change a webhook", Args: cli.Args(1, 1), Example: "  paddock webhook set $ID --enabled=false"}
	address := c.Flags().String("url", "", "the receiver, also of the events that still wait; makes you the webhook's maker")
	return withSettings(a, c, func(api *client.Client, id string, s client.WebhookSettings) (client.Webhook, error) {
		s.URL = given(c, "url", address)
		return api.UpdateWebhook(c.Context(), id, s)
	})
}

func testCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use: "test ID", Short: "Send a test event to a webhook", Args: cli.Args(1, 1), Example: "  paddock webhook test $ID",
		Long: `Send a signed event of the type webhook.test, and fail unless the receiver accepts it. The event is
sent once, also to a disabled webhook, and is not in the log of deliveries.`,
		RunE: a.RunWithClient(func(c *cobra.Command, api *client.Client, args []string) error {
			d, err := api.TestWebhook(c.Context(), args[0])
			err = a.ShowResult(d, err, func(w io.Writer) {
				if d.Error == "" {
					cli.Printf(w, "delivered: status %d after %d ms\n", d.Status, d.DurationMS)
				}
			})
			if err != nil || d.Error == "" {
				return err
			}
			return &fault.Error{
				Code: fault.PeerUnavailable, Message: "the test event was not delivered", Cause: errors.New(d.Error),
				Remedy: "check the receiver, or change the URL or the secret with `paddock webhook set " + args[0] + "`",
			}
		}),
	}
}

func listCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use: "list", Aliases: []string{"ls"}, Short: "List webhooks", Args: cli.Args(0, 0), Example: "  paddock webhook list",
		RunE: a.RunWithClient(func(c *cobra.Command, api *client.Client, _ []string) error {
			list, err := api.ListWebhooks(c.Context())
			return a.ShowResult(list, err, cli.Table("ID\tNAME\tSTATE\tDROPPED\tTYPES\tURL\tTENANT\tCREATED_BY", list, func(w io.Writer, h client.Webhook) {
				state := "enabled"
				if !h.Enabled {
					state = "disabled"
				} else if h.Suspended {
					state = "suspended"
				} else if h.Failing {
					state = "failing"
				}
				tenant := cli.OrDash(h.Tenant)
				if h.AllTenants {
					tenant = "(all)"
				}
				cli.Printf(w, "%s\t%s\t%s\t%d\t%s\t%s\t%s\t%s\n", h.WebhookID, cli.OrDash(h.Name), state, h.Dropped, cmp.Or(strings.Join(h.Types, ","), "(all)"), h.URL, tenant, makerText(h.CreatedBy))
			}))
		}),
	}
}

func makerText(m *client.WebhookMaker) string {
	if m == nil {
		return "-"
	}
	text := cmp.Or(m.Name, m.User)
	if m.KeyID != "" && m.KeyStatus != client.KeyActive {
		text += " (" + m.KeyID + " " + m.KeyStatus + ")"
	}
	return text
}

func deliveriesCommand(a *cli.App) *cobra.Command {
	var q client.DeliveryQuery
	var since cli.TimeFlag
	c := &cobra.Command{
		Use: "deliveries ID", Short: "List a webhook's latest delivery attempts", Args: cli.Args(1, 1), Example: "  paddock webhook deliveries $ID --result failed",
		RunE: a.RunWithClient(func(c *cobra.Command, api *client.Client, args []string) error {
			q.Since = since.Time
			list, _, err := api.ListWebhookDeliveries(c.Context(), args[0], q)
			return a.ShowResult(list, err, cli.Table("TIME\tSEQUENCE\tTYPE\tID\tRETRY_AT\tRESULT", list, func(w io.Writer, d client.WebhookDelivery) {
				cli.Printf(w, "%s\t%d\t%s\t%s\t%s\t%s\n", d.At, d.Event.Sequence, d.Event.Type, d.Event.Subject, cli.OrDash(d.RetryAt), cmp.Or(d.Error, "delivered"))
			}))
		}),
	}
	c.Flags().StringVar(&q.Result, "result", "", "only attempts with this result: success or failed")
	c.Flags().Var(&since, "since", "only attempts from this time on: "+cli.TimeForms)
	c.Flags().IntVar(&q.Limit, "limit", 50, "number of attempts to list, up to 1000")
	return c
}

func redeliverCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use: "redeliver ID SEQUENCE...", Short: "Send events to a webhook again", Args: cli.Args(2, -1), Example: "  paddock webhook redeliver $ID 1042",
		RunE: a.RunWithClient(func(c *cobra.Command, api *client.Client, args []string) error {
			return a.ChangeEach(args[1:], "event queued", func(arg string) error {
				sequence, err := strconv.ParseInt(arg, 10, 64)
				if err != nil {
					return fault.New(fault.InvalidInput, "%.64q is not the sequence number of an event", arg)
				}
				return api.RedeliverEvent(c.Context(), args[0], sequence)
			})
		}),
	}
}
