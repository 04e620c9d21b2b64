package sandboxcmd

import (
	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/fault"
)

func resizeCommand(a *cli.App) *cobra.Command {
	var r client.SandboxResizeRequest
	c := &cobra.Command{
		Use: "resize SANDBOX...", Short: "Give running sandboxes more CPU or memory", Args: cli.Args(1, -1),
		Long: `Give running gVisor sandboxes more CPU or memory, within the template's maximum, the tenant's quota
and the host's free capacity. Processes keep running. A sandbox cannot shrink.`,
		Example: "  paddock sandbox resize $id --cpu 2 --memory 4Gi",
		RunE: a.RunWithClient(func(c *cobra.Command, api *client.Client, args []string) error {
			if r.CPU == "" && r.Mem == "" {
				return fault.New(fault.InvalidInput, "nothing to resize: set --cpu or --memory")
			}
			return cli.ShowEachSandbox(c.Context(), a, api, args, func(id string) (*client.Sandbox, error) {
				s, err := api.ResizeSandbox(c.Context(), client.SandboxResizeRequest{SandboxID: id, CPU: r.CPU, Mem: r.Mem})
				if err == nil && s != nil {
					cli.Printf(a.Stderr, "resized: %s has %s\n", id, formatSizes(s))
				}
				return s, err
			})
		}),
	}
	c.Flags().StringVar(&r.CPU, "cpu", "", "new CPU, such as 2 or 1500m")
	c.Flags().StringVar(&r.Mem, "memory", "", "new memory, such as 4Gi; the default unit is Mi")
	return c
}
