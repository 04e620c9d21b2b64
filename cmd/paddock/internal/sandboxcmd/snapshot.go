package sandboxcmd

import (
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
)

func takeSnapshotCommand(a *cli.App) *cobra.Command {
	var memory func() *bool
	r := client.SnapshotRequest{}
	c := &cobra.Command{
		Use: "snapshot SANDBOX", Short: "Take a snapshot of a sandbox, which keeps running", Args: cli.Args(1, 1),
		Example: "  snapshot=$(paddock sandbox snapshot $id)\n  paddock sandbox snapshot dev --name before-upgrade",
		RunE: func(c *cobra.Command, args []string) error {
			if err := cli.RequireUTF8("--name", r.Name); err != nil {
				return err
			}
			return a.WithSandbox(c.Context(), args[0], func(api *client.Client, id string) error {
				r.SandboxID, r.Memory = id, memory()
				s, err := api.CreateSnapshot(c.Context(), r)
				return a.ShowResult(s, err, func(w io.Writer) {
					cli.Printf(w, "%v\n", s.SnapshotID)
					cli.Printf(a.Stderr, "saved on %s, %d MiB%s\n", s.HostID, (s.SizeBytes+1<<20-1)>>20, durableNote(s.Durable))
				})
			})
		},
	}
	c.Flags().StringVar(&r.Name, "name", "", "name that later commands accept in place of the snapshot's ID")
	c.Flags().BoolVar(&r.Durable, "durable", false, durableUsage)
	memory = memoryFlag(c)
	return c
}

func rollbackCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use: "rollback SANDBOX SNAPSHOT", Short: "Restore a sandbox to one of its snapshots", Args: cli.Args(2, 2),
		Example: "  paddock sandbox rollback $id $snapshot\n  paddock sandbox rollback dev before-upgrade",
		RunE: a.RunWithSandbox(func(c *cobra.Command, api *client.Client, args []string) error {
			s, err := api.RollbackSandbox(c.Context(), client.RollbackRequest{SandboxID: args[0], SnapshotID: args[1]})
			if err != nil {
				return err
			}
			cli.Printf(a.Stderr, "sandbox rolled back: %s\n", args[0])
			return a.ShowData(s)
		}),
	}
}

func cloneCommand(a *cli.App) *cobra.Command {
	var memory func() *bool
	var r client.CloneRequest
	var timeout cli.TimeoutFlag
	var idle time.Duration
	var autoResume bool
	c := &cobra.Command{
		Use: "clone SANDBOX", Short: "Create copies of a sandbox in its current state", Args: cli.Args(1, 1),
		Example: "  paddock sandbox clone $id --count 2\n  paddock sandbox clone $id --timeout 10m --on-timeout kill",
		RunE: a.RunWithSandbox(func(c *cobra.Command, api *client.Client, args []string) error {
			r.SandboxID, r.Memory, r.Timeout = args[0], memory(), timeoutOf(a, timeout, true)
			if c.Flags().Changed("auto-resume") {
				r.AutoResume = &autoResume
			}
			var err error
			if r.IdlePauseMS, err = idlePauseOf(c, idle); err != nil {
				return err
			}
			resp, err := api.CloneSandbox(c.Context(), r)
			if err != nil {
				return err
			}
			return showBatch(a, resp)
		}),
	}
	f := c.Flags()
	f.IntVar(&r.Count, "count", 1, "number of clones")
	f.Var(&timeout, "timeout", "idle timeout, such as 15m or 1d; never or 0 means no timeout (default: the sandbox's)")
	f.StringVar(&r.OnTimeout, "on-timeout", "", "action when the idle timeout expires: kill or pause (default: the sandbox's)")
	f.BoolVar(&autoResume, "auto-resume", false, "resume a paused clone when it receives traffic (default: the sandbox's)")
	f.DurationVar(&idle, "idle-pause", 0, "pause a clone after this long without use, and wake it at the next use; 0 means never (default: the sandbox's)")
	memory = memoryFlag(c)
	return c
}

// SnapshotCommand returns `paddock snapshot`, which manages existing snapshots.
func SnapshotCommand(a *cli.App) *cobra.Command {
	c := &cobra.Command{Use: "snapshot", Short: "List, store and delete snapshots"}
	var of string
	list := &cobra.Command{
		Use: "list", Aliases: []string{"ls"}, Short: "List snapshots", Args: cli.Args(0, 0),
		Example: "  paddock snapshot list --sandbox $id",
		RunE: a.RunWithClient(func(c *cobra.Command, api *client.Client, _ []string) (err error) {
			if of != "" {
				if of, err = cli.SandboxID(c.Context(), api, of); err != nil {
					return err
				}
			}
			list, err := api.ListSnapshots(c.Context(), of)
			created, when := a.CreatedColumn()
			header := "SNAPSHOT_ID\tSTATUS\tNAME\tSANDBOX_ID\tTEMPLATE_ID\tHOST\tHAS_MEMORY\tSIZE_MIB\t" + created + "\tDURABLE\tERROR"
			return a.ShowResult(list, err, tenantTable(header, list, func(s client.Snapshot) string { return s.Tenant }, func(w io.Writer, s client.Snapshot) {
				cli.Printf(w, "%s\t%s\t%s\t%s\t%s\t%s\t%t\t%d\t%s\t%s\t%s", s.SnapshotID, s.Status, s.Name, s.SandboxID, s.TemplateID, s.HostID, s.Memory, s.SizeBytes>>20, when(s.CreatedAt), durableCell(s.Durable), cli.OneLine(s.Error))
			}))
		}),
	}
	list.Flags().StringVar(&of, "sandbox", "", "filter by sandbox")
	info := &cobra.Command{
		Use: "info SNAPSHOT", Short: "Show a snapshot's details", Args: cli.Args(1, 1),
		Example: "  paddock snapshot info $snapshot",
		RunE: a.RunWithClient(func(c *cobra.Command, api *client.Client, args []string) error {
			s, err := api.GetSnapshot(c.Context(), args[0])
			return a.ShowResult(s, err, func(w io.Writer) {
				cli.Printf(w, "snapshot_id:\t%s\nname:\t%s\nstatus:\t%s\nsandbox_id:\t%s\ntemplate_id:\t%s\nhost:\t%s\ndriver:\t%s\nmemory:\t%t\nsize:\t%d MiB\ncreated_at:\t%s\n", s.SnapshotID, s.Name, s.Status, s.SandboxID, s.TemplateID, s.HostID, s.Driver, s.Memory, s.SizeBytes>>20, s.CreatedAt)
				printDurable(w, s.Durable)
				cli.Field(w, "error", cli.OneLine(s.Error))
			})
		}),
	}
	remove := &cobra.Command{
		Use: "delete SNAPSHOT...", Aliases: []string{"rm"}, Short: "Delete snapshots", Args: cli.Args(1, -1),
		Long:    "Delete snapshots. Sandboxes created from them are not affected.",
		Example: "  paddock snapshot delete $snapshot",
		RunE:    a.RunForEach("snapshot deleted", (*client.Client).DeleteSnapshot),
	}
	c.AddCommand(list, info, snapshotPersistCommand(a), remove)
	return c
}
