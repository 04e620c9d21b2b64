package hostcmd

import (
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/fault"
)

func labelCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use: "label HOST KEY=VALUE... KEY-...", Short: "Set or remove a host's labels", Args: cli.Args(2, -1),
		Long: `Set (KEY=VALUE) or remove (KEY-) a host's labels, which sandbox selectors match. These labels
override cubelet.labels and persist when the host registers again.`,
		Example: "  paddock host label $host gpu=a100 rack-",
		RunE: func(c *cobra.Command, args []string) error {
			r := client.HostLabelsRequest{Set: map[string]string{}}
			for _, arg := range args[1:] {
				key, value, set := strings.Cut(arg, "=")
				switch {
				case set:
					r.Set[key] = value
				case strings.HasSuffix(arg, "-"):
					r.Remove = append(r.Remove, strings.TrimSuffix(arg, "-"))
				default:
					return fault.New(fault.InvalidInput, "label %q: write key=value to set it, or key- to remove it", arg)
				}
			}
			return a.WithClient(func(api *client.Client) error {
				h, err := api.LabelHost(c.Context(), args[0], r)
				return a.ShowResult(h, err, func(w io.Writer) { cli.Printf(w, "labels:\t%s\n", cli.FormatLabels(h.Labels)) })
			})
		},
	}
}
