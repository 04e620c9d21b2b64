package dockercmd

import (
	"context"
	"fmt"
	"strings"
	"sync"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	"golang.org/x/sync/errgroup"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/frontends/dockerapi"
	"github.com/paddock-dev/paddock/internal/platform/textfile"
)

// parallelPulls keeps the builders busy without filling their queue for other users.
const parallelPulls = 8

// readImageList returns the images in a file, without empty lines and comments. file may be empty.
func readImageList(file string) (images []string, _ error) {
	if file == "" {
		return nil, nil
	}
	text, err := textfile.ReadFile(file)
	if err != nil {
		return nil, fault.Wrap(fault.InvalidInput, err, "--pull-from")
	}
	for line := range strings.Lines(string(text)) {
		line, _, _ = strings.Cut(line, "#")
		images = append(images, strings.Fields(line)...)
	}
	return images, nil
}

// pullAll converts images, and prints each step of each. One that fails does not stop the others.
func pullAll(ctx context.Context, a *cli.App, server *dockerapi.Server, images []string) error {
	var mu sync.Mutex
	var finished, failed int
	var group errgroup.Group
	group.SetLimit(parallelPulls)
	for _, image := range images {
		group.Go(func() error {
			var shown string
			_, err := server.Pull(ctx, withLogin(ctx, image), func(job *client.Job) {
				mu.Lock()
				defer mu.Unlock()
				if step := fmt.Sprintf("%d%% %s", job.Progress/10*10, strings.ToLower(job.Phase)); step != shown {
					shown = step
					cli.Printf(a.Stderr, "%s: %s\n", image, step)
				}
			})
			mu.Lock()
			defer mu.Unlock()
			finished++
			switch {
			case err == nil:
				cli.Printf(a.Stderr, "[%d/%d] %s is ready\n", finished, len(images), image)
			case ctx.Err() == nil:
				failed++
				cli.Printf(a.Stderr, "[%d/%d] %s failed: %v\n", finished, len(images), image, err)
			}
			return err
		})
	}
	firstFailure := group.Wait()
	if firstFailure == nil || ctx.Err() != nil {
		return ctx.Err()
	}
	return fmt.Errorf("%d of %d images could not be pulled; the first: %w", failed, len(images), firstFailure)
}

// withLogin returns the pull of an image, with the login that `docker login` has stored for its registry, if any.
func withLogin(ctx context.Context, image string) client.PullRequest {
	pull := client.PullRequest{Image: image}
	ref, err := name.ParseReference(image)
	if err != nil {
		return pull // The master explains what is wrong with it.
	}
	// Without a usable login, a private image fails with an error that says so.
	if authenticator, err := authn.Resolve(ctx, authn.DefaultKeychain, ref.Context()); err == nil {
		if login, err := authn.Authorization(ctx, authenticator); err == nil {
			pull.RegistryUsername = login.Username
			pull.RegistryPassword = login.Password
		}
	}
	return pull
}
