package cli

import (
	"context"
	"errors"
	"slices"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

// SandboxID returns the ID of the sandbox that an argument stands for: an ID, the end of one, or a name.
// A whole ID needs no call, so it works with every master.
func SandboxID(ctx context.Context, api *client.Client, arg string) (string, error) {
	if err := sandbox.CheckReference(arg); err != nil || sandbox.CheckID(arg) == nil {
		return arg, err
	}
	s, err := api.FindSandbox(ctx, arg)
	if err != nil {
		return "", err
	}
	return s.SandboxID, nil
}

// WithSandbox is WithClient that also passes the SandboxID of arg.
func (a *App) WithSandbox(ctx context.Context, arg string, do func(api *client.Client, id string) error) error {
	return a.WithClient(func(api *client.Client) error {
		id, err := SandboxID(ctx, api, arg)
		if err != nil {
			return err
		}
		return do(api, id)
	})
}

// RunWithSandbox is RunWithClient for a command whose first argument is a sandbox. run gets its SandboxID there.
func (a *App) RunWithSandbox(run func(c *cobra.Command, api *client.Client, args []string) error) RunFunc {
	return func(c *cobra.Command, args []string) error {
		return a.WithSandbox(c.Context(), args[0], func(api *client.Client, id string) error {
			return run(c, api, slices.Concat([]string{id}, args[1:]))
		})
	}
}

// ShowEachSandbox is ShowEach for arguments that are sandboxes. do gets the SandboxID of each.
func ShowEachSandbox[T any](ctx context.Context, a *App, api *client.Client, args []string, do func(id string) (T, error)) error {
	return ShowEach(a, args, func(arg string) (none T, _ error) {
		id, err := SandboxID(ctx, api, arg)
		if err != nil {
			return none, err
		}
		return do(id)
	})
}

// SnapshotInstead is for an argument that may be a snapshot's name, after its usual meaning has failed with notFound.
// It returns the ID of that snapshot, or notFound if there is none.
func SnapshotInstead(ctx context.Context, api *client.Client, name string, notFound error) (string, error) {
	s, err := api.GetSnapshot(ctx, name)
	switch {
	case errors.Is(err, fault.SnapshotNotFound), errors.Is(err, fault.InvalidInput): // no snapshot can have that name
		return "", notFound
	case err != nil:
		return "", err
	case s == nil:
		return "", notFound
	}
	return s.SnapshotID, nil
}
