package sandboxcmd

import (
	"context"
	"slices"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
)

// imageCommand returns what `docker run` would execute in the image of a template.
func (r *runner) imageCommand(ctx context.Context, api *client.Client, templateID string) ([]string, error) {
	command := r.exec.Command
	switch {
	case r.entrypoint == nil: // A create's arguments replace CMD and follow ENTRYPOINT, so the master can put them together.
		preview, err := api.PreviewSandbox(ctx, client.SandboxCreateRequest{TemplateID: templateID, Containers: []client.Container{{Args: command}}})
		if err != nil {
			return nil, err
		}
		command = preview.MergedRequest.Containers[0].Command
	case *r.entrypoint != "":
		command = slices.Concat([]string{*r.entrypoint}, command)
	}
	if len(command) == 0 {
		return nil, &fault.Error{Code: fault.InvalidInput, Message: "there is no command to run in " + r.create.Image, Remedy: "end the line with one, as in: -- sh"}
	}
	return command, nil
}
