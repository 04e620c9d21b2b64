package sandboxcmd

import (
	"context"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

const buildPollInterval = 500 * time.Millisecond

// sourceFlags choose what a sandbox starts from.
type sourceFlags struct{ passwordIn bool }

func (s *sourceFlags) addTo(c *cobra.Command, r *client.SandboxCreateRequest) {
	f := c.Flags()
	f.StringVar(&r.Image, "image", "", "image in a registry to start from, instead of a template; its first use builds it")
	f.StringVar(&r.RegistryUsername, "registry-username", "", "with --image: registry user name")
	f.BoolVar(&s.passwordIn, "registry-password-stdin", false, "with --image: read the registry password from standard input")
}

// args accepts either one argument or --image.
func (*sourceFlags) args(c *cobra.Command, args []string) error {
	switch {
	case c.Flag("image").Value.String() == "":
		return cli.Args(1, 1)(c, args)
	case len(args) > 0:
		return fault.New(fault.InvalidInput, "--image cannot be combined with a template or snapshot")
	}
	return nil
}

func (s *sourceFlags) apply(a *cli.App, r *client.SandboxCreateRequest, args []string) (err error) {
	switch {
	case s.passwordIn != (r.RegistryUsername != "") || s.passwordIn && r.Image == "":
		return fault.New(fault.InvalidInput, "--registry-username and --registry-password-stdin need each other and --image")
	case s.passwordIn:
		r.RegistryPassword, err = a.ReadPassword()
	case r.Image != "":
	case strings.HasPrefix(args[0], sandbox.SnapshotPrefix):
		r.SnapshotID = args[0]
	default:
		r.TemplateID = args[0]
	}
	return err
}

// showProgress reports what a create is waiting for until stop is called. It ignores errors: the create reports its own.
func showProgress(ctx context.Context, a *cli.App, api *client.Client, r client.SandboxCreateRequest) (stop func()) {
	if r.Image == "" {
		return noteWaiting(ctx, a, r)
	}
	api = api.With(client.WithWarningHandler(func([]string) {}))
	ctx, cancel := context.WithCancel(ctx)
	var shown sync.WaitGroup
	shown.Go(func() {
		for ctx.Err() == nil { // a build that a restart interrupts is replaced
			stop := noteWaiting(ctx, a, r)
			job := awaitBuild(ctx, api, r.Image)
			if stop(); job != "" {
				cli.Printf(a.Stderr, "building %s in job %s\n", r.Image, job)
				drawBuild(ctx, a, api, job)
			}
		}
	})
	return func() { cancel(); shown.Wait() }
}

// awaitBuild returns a job that is building an image, or "" when ctx ends.
func awaitBuild(ctx context.Context, api *client.Client, image string) string {
	name, rest, _ := strings.Cut(strings.TrimSpace(image), "@")
	if strings.Contains(rest, "/") { // a password precedes the @, and must stay out of URLs
		<-ctx.Done()
		return ""
	}
	for delays := backoff.New(buildPollInterval, 10*time.Second); delays.Wait(ctx) == nil; {
		list, _, _ := api.ListTemplatesPage(ctx, client.TemplateQuery{Status: "CREATING", Image: name + "@"}) // the create reports its own errors
		for _, t := range list {
			if strings.HasPrefix(t.ImageInfo, name+"@") {
				return t.JobID
			}
		}
	}
	return ""
}

func drawBuild(ctx context.Context, a *cli.App, api *client.Client, job string) {
	line := cli.NewProgressLine(a.Stderr)
	defer line.End()
	for {
		j, err := api.GetJob(ctx, job)
		if err != nil || j == nil {
			return
		}
		cli.DrawJob(&line, j)
		delay := buildPollInterval * time.Duration(1+min(j.QueuePosition, 20)) // hundreds of creates may be polling
		if j.Status == client.StatusReady || j.Status == client.StatusFailed || backoff.Sleep(ctx, delay) != nil {
			return
		}
	}
}
