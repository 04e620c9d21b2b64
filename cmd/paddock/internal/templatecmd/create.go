package templatecmd

import (
	"errors"
	"io"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/id"
)

func createCommand(a *cli.App) *cobra.Command {
	var file, alias, instanceType string
	var nodes []string
	var network cli.NetworkFlags
	c := &cobra.Command{Use: "create", Short: "Create a template from an existing artifact and a request file", Args: cli.Args(0, 0), RunE: func(c *cobra.Command, _ []string) error {
		if file == "" {
			return fault.New(fault.InvalidInput, "--file is missing")
		}
		fromFile, err := cli.ReadRequestFile[client.TemplateCreateRequest](a, file)
		if err != nil {
			return err
		}
		request := fromFile.Fields
		for field, flag := range map[string]string{"alias": alias, "instance_type": instanceType} {
			if flag != "" {
				request[field] = flag
			}
		}
		if len(nodes) > 0 {
			request["distribution_scope"] = nodes
		}
		if config := network.Config(a, c); config != nil {
			if request["cube_network_config"] != nil || request["cubevs_context"] != nil {
				return fault.New(fault.InvalidInput, "%s has a network policy, so put the network flags into it", fromFile.Name)
			}
			delete(request, "cubevs_context")
			request["cube_network_config"] = config
		}
		if _, ok := request["requestID"]; !ok {
			request["requestID"] = id.New("cli-")
		}
		return a.WithClient(func(api *client.Client) error {
			t, err := api.CreateTemplateRaw(c.Context(), request)
			if err != nil {
				return fromFile.Locate(err)
			}
			return a.Show(t.Template, func(w io.Writer) { printTemplate(w, t.Template) })
		})
	}}
	c.Example = `  paddock tpl create -f template.yaml --alias app-large
  echo "containers: [{image: {image: $artifact, writable_layer_size: 2Gi}}]" | paddock tpl create -f - --alias app-large`
	f := c.Flags()
	f.StringVarP(&file, "file", "f", "", "create request in YAML or JSON; - reads standard input (required)")
	f.StringVar(&alias, "alias", "", "stable name for the template")
	f.StringVar(&instanceType, "instance-type", "", "instance type of the hosts")
	f.StringSliceVar(&nodes, "node", nil, "host to distribute the template to (default: all healthy hosts)")
	network.AddTo(c)
	return c
}

func renderCommand(a *cli.App) *cobra.Command {
	var file, name string
	c := &cobra.Command{
		Use: "render [TEMPLATE]", Aliases: []string{"preview"}, Short: "Show the request that creating a sandbox would send to a host", Args: cli.Args(0, 1),
		Example: "  paddock tpl render app",
		RunE: func(c *cobra.Command, args []string) error {
			fromFile, err := cli.ReadRequestFile[client.SandboxCreateRequest](a, file)
			if err != nil {
				return err
			}
			request := fromFile.Fields
			if name == "" && len(args) > 0 {
				name = args[0]
			}
			if name != "" {
				request["template_id"] = name
			}
			if len(request) == 0 {
				return fault.New(fault.InvalidInput, "--file or --template-id is missing")
			}
			return a.WithClient(func(api *client.Client) error {
				p, err := api.PreviewSandboxRaw(c.Context(), request)
				if err != nil {
					return fromFile.Locate(err)
				}
				var failed error
				err = a.Show(p, func(w io.Writer) {
					for _, part := range []struct {
						name string
						v    any
					}{{"api_request", p.APIRequest}, {"merged_request", p.MergedRequest}, {"cubelet_request", p.CubeletRequest}} {
						cli.Printf(w, "%s:\n", part.name)
						failed = errors.Join(failed, cli.WriteJSON(w, part.v, "  "))
					}
				})
				return errors.Join(err, failed)
			})
		},
	}
	c.Flags().StringVarP(&file, "file", "f", "", "sandbox create request in YAML or JSON; - reads standard input")
	c.Flags().StringVar(&name, "template-id", "", "template ID or alias, instead of the argument")
	return c
}
