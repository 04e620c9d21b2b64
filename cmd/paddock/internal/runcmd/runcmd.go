// Package runcmd implements `paddock run` and its subcommands. Everything that an agent
// wrote is escaped before it reaches a terminal.
package runcmd

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client/workspaces"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/lazyregexp"
)

// Command returns `paddock run`.
func Command(a *cli.App) *cobra.Command {
	c := startCommand(a)
	a.AddWorkspaceFlags(c)
	c.AddCommand(listCommand(a), infoCommand(a), logsCommand(a), sendCommand(a), waitCommand(a), endCommand(a), cancelCommand(a), deleteCommand(a))
	c.AddCommand(diffCommand(a), fetchCommand(a), shellCommand(a), egressCommand(a))
	c.AddCommand(publishCommand(a))
	return c
}

// session is one command's access to runs.
type session struct {
	*cli.App
	api    *workspaces.Client
	screen *screen
}

func withSession(a *cli.App, do func(session) error) error {
	return a.WithWorkspaces(func(api *workspaces.Client) error {
		return do(session{App: a, api: api, screen: &screen{out: a.Stdout, status: a.Stderr}})
	})
}

// onRun makes a command's function from one that acts on the run in the first argument.
func onRun(a *cli.App, do func(context.Context, session, workspaces.Run) error) func(*cobra.Command, []string) error {
	return func(c *cobra.Command, args []string) error { return onEachRun(a, do)(c, args[:1]) }
}

// onEachRun is onRun for all arguments. It continues after a failure.
func onEachRun(a *cli.App, do func(context.Context, session, workspaces.Run) error) func(*cobra.Command, []string) error {
	return func(c *cobra.Command, args []string) error {
		return withSession(a, func(s session) error {
			return cli.ForEach(args, func(name string) error {
				run, err := s.findRun(c.Context(), name)
				if err != nil {
					return err
				}
				return do(c.Context(), s, run)
			})
		})
	}
}

const idLength = 36

// idPart matches a run's ID, or enough of it to be deliberate.
var idPart = lazyregexp.New(`^[0-9a-f-]{4,36}$`)

// findRun returns the run whose ID is name, or the only one whose ID begins or ends with it. IDs
// begin with a timestamp, so their ends differ more.
func (s session) findRun(ctx context.Context, name string) (workspaces.Run, error) {
	refuse := func(code *fault.Code, format string, args ...any) (workspaces.Run, error) {
		return workspaces.Run{}, &fault.Error{Code: code, Message: fmt.Sprintf(format, args...), Remedy: "pass an ID that `paddock run list` shows, or at least four characters from its beginning or end"}
	}
	if !idPart.MatchString(name) {
		return refuse(fault.NotFound, "no run has the ID %.64q", name)
	}
	if len(name) == idLength {
		return s.api.GetRun(ctx, name)
	}
	var found workspaces.Run
	for run, err := range s.api.Runs(ctx) {
		switch {
		case err != nil:
			return run, err
		case !strings.HasPrefix(run.ID, name) && !strings.HasSuffix(run.ID, name):
		case found.ID != "":
			return refuse(fault.InvalidInput, "%s matches several runs, including %s and %s", name, found.ID, run.ID)
		default:
			found = run
		}
	}
	if found.ID == "" {
		return refuse(fault.NotFound, "no run's ID begins or ends with %s", name)
	}
	return found, nil
}
