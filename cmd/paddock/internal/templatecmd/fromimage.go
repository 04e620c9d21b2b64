package templatecmd

import (
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/localimage"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/id"
)

func fromImageCommand(a *cli.App) *cobra.Command {
	var r client.FromImageRequest
	var detach bool
	common := templateFlags{r: &r}
	var envd string
	c := &cobra.Command{
		Use: "create-from-image", Short: "Build a template from a container image", Args: cli.Args(0, 0),
		Example: `  paddock tpl create-from-image --image registry.example/app:1 --alias app
  paddock tpl create-from-image --image registry.example/app:1 --cpu 2 --memory 1Gi --detach
  paddock tpl create-from-image --image oci:app-image --alias app
  docker save app:1 | paddock tpl create-from-image --image - --alias app`,
		RunE: func(c *cobra.Command, _ []string) error {
			if r.SourceImageRef == "" {
				return fault.New(fault.InvalidInput, "--image is missing")
			}
			if first, _, ok := strings.Cut(r.SourceImageRef, "/"); ok && strings.Trim(first, ".") == "" {
				return &fault.Error{
					Code: fault.InvalidInput, Message: fmt.Sprintf("--image %.200q is a path, not an image name", r.SourceImageRef),
					Remedy: "use docker-archive:FILE for an archive, or oci:DIRECTORY for an OCI layout",
				}
			}
			local := localimage.IsLocal(r.SourceImageRef)
			if local && (r.RegistryUsername != "" || r.RegistryPassword != "" || common.passwordIn) {
				return fault.New(fault.InvalidInput, "a local image needs no registry credentials")
			}
			if err := common.apply(a, c); err != nil {
				return err
			}
			if envd != "" {
				b, err := os.ReadFile(envd)
				if err != nil {
					return fault.Wrap(fault.InvalidInput, err, "--envd")
				}
				r.Envd = string(b)
			}
			r.RequestID = id.New("cli-")
			return a.WithClient(func(api *client.Client) (err error) {
				if local {
					if r.SourceImageRef, err = localimage.Upload(c.Context(), a, api, r.SourceImageRef); err != nil {
						return err
					}
				}
				j, err := api.CreateTemplateFromImage(c.Context(), r)
				if err != nil {
					return err
				}
				return showOrWatch(c.Context(), a, api, j, detach)
			})
		},
	}
	common.addTo(c)
	f := c.Flags()
	f.StringVar(&r.SourceImageRef, "image", "", "image in a registry, or one to upload: oci:DIR[:TAG], docker-archive:FILE[:NAME:TAG], or - for docker save on standard input (required)")
	f.StringVar(&r.DisplayName, "name", "", "same as --alias")
	f.StringVar(&r.NetworkType, "network-type", "", "network type; only tap, the default, is supported")
	f.StringVar(&r.Backend, "backend", "", "storage backend of writable layers; only xfs, the default, is supported")
	f.StringVar(&envd, "envd", "", "binary to install as the guest agent instead of the default; it is not stored, so a redo cannot rebuild the image")
	f.BoolVar(&detach, "detach", false, "return as soon as the job is accepted")
	return c
}
