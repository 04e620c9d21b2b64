package sandboxcmd

import (
	"context"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
)

const durableUsage = "also copy the saved state to the object store, so that it outlives its host, and wait until it is stored"

// durableCell summarizes a copy in the object store for a table.
func durableCell(d *client.Durability) string {
	switch {
	case d == nil:
		return "no"
	case d.Status == client.DurableStored:
		return "yes"
	}
	return strings.ToLower(d.Status)
}

// printDurable prints whether an object outlives its host, and as of when.
func printDurable(w io.Writer, d *client.Durability) {
	cli.Printf(w, "durable:\t%s", durableCell(d))
	if d != nil && d.AsOf != "" {
		cli.Printf(w, ", stored as of %s", d.AsOf)
	}
	if d != nil && d.Reason != "" {
		cli.Printf(w, " (%s)", cli.OneLine(d.Reason))
	}
	cli.Printf(w, "\n")
}

// durableNote ends the message about a state that was just saved.
func durableNote(d *client.Durability) string {
	if d == nil || d.Status != client.DurableStored {
		return ""
	}
	return ", durable as of " + d.AsOf
}

// runForEach calls change for each argument, and shows the objects that it returns.
func runForEach[T any](a *cli.App, done string, change func(*client.Client, context.Context, string) (T, error), copyOf func(T) *client.Durability) func(*cobra.Command, []string) error {
	return a.RunWithClient(func(c *cobra.Command, api *client.Client, args []string) error {
		return cli.ShowEach(a, args, func(id string) (T, error) {
			object, err := change(api, c.Context(), id)
			if err == nil && copyOf(object) == nil {
				cli.Printf(a.Stderr, "no data to store yet: %s\n", id)
			} else if err == nil {
				cli.Printf(a.Stderr, "%s: %s%s\n", done, id, durableNote(copyOf(object)))
			}
			return object, err
		})
	})
}

func snapshotPersistCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use: "persist SNAPSHOT...", Short: "Copy snapshots to the object store, so that they outlive their host", Args: cli.Args(1, -1),
		Example: "  paddock snapshot persist $snapshot",
		RunE:    runForEach(a, "snapshot stored", (*client.Client).PersistSnapshot, func(s *client.Snapshot) *client.Durability { return s.Durable }),
	}
}

func volumeCopy(v *client.NamedVolume) *client.Durability { return v.Durable }

func volumePersistCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use: "persist NAME...", Short: "Copy volumes to the object store, so that they outlive their host", Args: cli.Args(1, -1),
		Long: `Copy volumes to the object store, so that they outlive their host. If a sandbox is using the volume,
run "paddock sandbox pause --durable" instead, which stores the sandbox and its volumes together.`,
		Example: "  paddock volume persist data",
		RunE:    runForEach(a, "volume stored", (*client.Client).PersistVolume, volumeCopy),
	}
}

func volumeRestoreCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use: "restore NAME...", Short: "Make lost volumes usable again from an outdated copy", Args: cli.Args(1, -1),
		Long: `Make lost volumes usable again from their copy in the object store, and give up all later writes.
"paddock volume info" shows the time of the copy. If the lost host returns, the sandbox that held
a restored volume can no longer be recovered from quarantine.`,
		Example: "  paddock volume restore data",
		RunE:    runForEach(a, "volume restored", (*client.Client).RestoreVolume, volumeCopy),
	}
}
