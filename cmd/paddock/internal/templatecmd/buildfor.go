package templatecmd

import (
	"context"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/buildcontext"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
)

// Build builds a template for another command. It prints the build's log on standard error, and
// nothing on standard output.
func Build(ctx context.Context, a *cli.App, api *client.Client, r client.BuildRequest, files *buildcontext.Context) (err error) {
	quiet := &cli.App{Stdout: a.Stderr, Stderr: a.Stderr, Output: "table"}
	if r.Build.Context, err = sendContext(ctx, quiet, api, files); err != nil {
		return err
	}
	j, err := api.BuildTemplate(ctx, r)
	if err == nil {
		err = printBuildLog(ctx, quiet, api, j.JobID)
	}
	if err == nil {
		_, err = awaitJob(ctx, quiet, api, j.JobID, func(*cli.ProgressLine, *client.Job) {})
	}
	return err
}
