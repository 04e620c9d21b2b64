package hostcmd

import (
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/cubeapi"
	"github.com/paddock-dev/paddock/internal/fault"
)

func labelCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use: "label HOST KEY=VALUE... KEY-...", Short: "Give a host labels, or take them away",
		Long: "Give a host labels, for the selectors of sandboxes, or take them away (KEY-). They stand over those of\ncubelet.labels, and stay when the host registers anew.",
		Args: cli.Args(2, -1), RunE: func(c *cobra.Command, args []string) error {
			r := cubeapi.HostLabelsRequest{Set: map[string]string{}}
			for _, arg := range args[1:] {
				key, value, set := strings.Cut(arg, "=")
				switch {
				case set:
					r.Set[key] = value
				case strings.HasSuffix(arg, "-"):
					r.Remove = append(r.Remove, strings.TrimSuffix(arg, "-"))
				default:
					return fault.New(fault.InvalidInput, "label %q: write key=value to set it, or key- to take it away", arg)
				}
			}
			return a.WithClient(func(api *cubeapi.Client) error {
				h, err := api.LabelHost(c.Context(), args[0], r)
				if err != nil {
					return err
				}
				return a.Show(h, func(w io.Writer) { cli.Printf(w, "labels:\t%s\n", cli.FormatLabels(h.Labels)) })
			})
		},
	}
}
