// Package hostcmd implements `paddock host`.
package hostcmd

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
)

// Command returns `paddock host`.
func Command(a *cli.App) *cobra.Command {
	c := &cobra.Command{Use: "host", Short: "Inspect and manage hosts"}
	list := &cobra.Command{
		Use: "list", Aliases: []string{"ls"}, Short: "List hosts and their health", Args: cli.Args(0, 0), Annotations: map[string]string{cli.WideAnnotation: "true"},
		Long: `List hosts, their health, and the reason why any is unavailable. CPU, MEMORY_MIB and DISK_MIB show
how much the sandboxes have reserved, and how much the host offers. -o wide adds the zone, measured
usage, quota and labels.`,
		Example: "  paddock host list -o wide",
		RunE: a.RunWithClient(func(c *cobra.Command, api *client.Client, _ []string) error {
			all, err := api.ListHosts(c.Context())
			warned := map[string]bool{}
			for _, h := range all {
				for _, warning := range h.Warnings {
					if !warned[warning] {
						a.Warnf("%s", warning)
					}
					warned[warning] = true
				}
				if h.Quarantined > 0 {
					a.Warnf("host %s has data that the database lacks: see `paddock host quarantine list`", h.NodeID)
				}
			}
			return a.ShowResult(all, err, func(w io.Writer) { printHosts(a, w, all) })
		}),
	}
	info := &cobra.Command{
		Use: "info HOST", Short: "Show a host's details", Args: cli.Args(1, 1),
		Example: "  paddock host info $host",
		RunE: a.RunWithClient(func(c *cobra.Command, api *client.Client, args []string) error {
			h, err := api.GetHost(c.Context(), args[0])
			return a.ShowResult(h, err, func(w io.Writer) { printHost(w, h) })
		}),
	}
	c.AddCommand(list, info, compareCommand(a), cordonCommand(a, true), cordonCommand(a, false), drainCommand(a), labelCommand(a), quotaCommand(a), removeCommand(a),
		tokenCommand(a), joinCommand(a), revokeCommand(a), readmitCommand(a), quarantineCommand(a))
	return c
}

func printHosts(a *cli.App, w io.Writer, all []client.Host) {
	head := "NODE_ID\tIP\tTYPE\tHEALTH\tCPU\tMEMORY_MIB\tDISK_MIB\tSANDBOXES\tCREATING\tTEMPLATES"
	withGPUs := slices.ContainsFunc(all, func(h client.Host) bool { return h.GPUModel != "" })
	if withGPUs {
		head += "\tGPUS"
	}
	if a.Wide {
		head += "\tZONE\tLOAD\tDISK\tQUOTA\tLABELS"
	}
	_, _ = io.WriteString(w, head+"\tREASON\n") // w is an in-memory buffer
	for _, h := range all {
		cli.Printf(w, "%s\t%s\t%s\t%s\t%d/%dm\t%d/%d\t%d/%d\t%d/%d\t%s\t%d", h.NodeID, h.HostIP, h.InstanceType, h.Health, h.Allocated.MilliCPU, h.Allocatable.MilliCPU,
			h.Allocated.MemBytes>>20, h.Allocatable.MemBytes>>20, h.Allocated.DiskBytes>>20, h.Allocatable.DiskBytes>>20, h.Sandboxes, h.Allocatable.Slots, formatCreating(h.Usage), len(h.Artifacts))
		if withGPUs {
			cli.Printf(w, "\t%s", cli.OrDash(formatGPUs(&h)))
		}
		if a.Wide {
			cli.Printf(w, "\t%s\t%.1f\t%.0f%%\t%s\t%s", h.Zone, h.Usage.CPULoad, h.Usage.StorageDisk, formatQuotaRevision(h.Quota), cli.FormatLabels(h.Labels))
		}
		cli.Printf(w, "\t%s\n", cli.OneLine(h.Reason))
	}
}

// formatGPUs returns the cards in use, all cards and their model, or "" for a host without any.
func formatGPUs(h *client.Host) string {
	if h.GPUModel == "" {
		return ""
	}
	return fmt.Sprintf("%d/%d %s", h.Allocated.GPUs, h.Allocatable.GPUs, h.GPUModel)
}

// formatCreating returns the number of creates in progress, and their limit if there is one.
func formatCreating(u client.HostUsage) string {
	if u.CreateLimit == 0 {
		return fmt.Sprint(u.Creating)
	}
	return fmt.Sprintf("%d/%d", u.Creating, u.CreateLimit)
}

func formatQuotaRevision(q *client.HostQuotaState) string {
	switch {
	case q == nil:
		return "-"
	case q.Drift:
		return fmt.Sprintf("%d>%d", q.AppliedRevision, q.Desired.Revision)
	}
	return fmt.Sprint(q.Desired.Revision)
}

func printHost(w io.Writer, h *client.Host) {
	line := func(name, format string, values ...any) {
		cli.Printf(w, "%s:\t"+format+"\n", append([]any{name}, values...)...)
	}
	line("node_id", "%s", h.NodeID)
	line("address", "%s:%d", h.HostIP, h.GRPCPort)
	line("instance_type", "%s", h.InstanceType)
	cli.Field(w, "drivers", strings.Join(h.Drivers, ", "))
	cli.Field(w, "default_driver", h.DefaultDriver)
	cli.Field(w, "version", h.Version)
	line("health", "%s", h.Health)
	cli.Field(w, "reason", cli.OneLine(h.Reason))
	line("cordoned", "%v", h.Cordoned)
	if d := h.Drain; d != nil {
		line("drain", "%s", formatDrain(d))
		if d.Move != nil {
			for _, item := range d.Move.Blocked {
				line("cannot_move", "%s", formatItem(item))
			}
			for _, item := range d.Move.NotResumed {
				line("not_resumed", "%s", formatItem(item))
			}
		} else {
			for _, item := range d.StrandedSandboxes {
				line("would_strand", "%s", formatItem(item))
			}
		}
	}
	cli.Field(w, "zone", h.Zone)
	cli.Field(w, "cluster_label", h.ClusterLabel)
	cli.Field(w, "labels", cli.FormatLabels(h.Labels))
	cli.Field(w, "cpu_type", h.Usage.CPUType)
	for _, f := range []struct {
		name  string
		value client.Resources
	}{{"capacity", h.Capacity}, {"allocatable", h.Allocatable}, {"allocated", h.Allocated}} {
		line(f.name, "%dm CPU, %d MiB memory, %d MiB disk, %d sandboxes", f.value.MilliCPU, f.value.MemBytes>>20, f.value.DiskBytes>>20, f.value.Slots)
	}
	cli.Field(w, "gpus", formatGPUs(h))
	cli.Field(w, "gpu_driver", h.GPUDriver)
	if h.WakeRoomBytes > 0 {
		line("wake_room", "%d MiB disk", h.WakeRoomBytes>>20)
	}
	line("sandboxes", "%d", h.Sandboxes)
	if h.Quarantined > 0 {
		line("quarantined", "%d", h.Quarantined)
	}
	for _, warning := range h.Warnings {
		line("warning", "%s", warning)
	}
	line("creating", "%s", formatCreating(h.Usage))
	line("templates", "%d", len(h.Artifacts))
	line("cpu", "%.0f%%, load %.2f", h.CPUUtil, h.Usage.CPULoad)
	line("memory_used", "%d MiB", h.Usage.MemUsedMiB)
	line("disk_used", "%.0f%% data, %.0f%% storage, %.0f%% system", h.Usage.DataDisk, h.Usage.StorageDisk, h.Usage.SysDisk)
	line("revision", "%d", h.Revision)
	if q := h.Quota; q != nil {
		line("quota", "%s", formatQuota(q))
	}
	cli.Field(w, "registered_at", h.RegisteredAt)
	cli.Field(w, "heartbeat_at", h.HeartbeatAt)
}

func formatDrain(d *client.HostDrain) string {
	parts := d.State + ", " + d.Left()
	if m := d.Move; m != nil {
		parts += fmt.Sprintf(", %d of %d done", m.Total-d.Remaining-d.Snapshots-d.Volumes, m.Total)
	}
	if d.DeadlineAt != "" {
		parts += ", until " + d.DeadlineAt
	}
	if d.Force {
		parts += ", forced"
	}
	return parts
}

// formatQuota describes a quota and whether the host has applied it.
func formatQuota(q *client.HostQuotaState) string {
	parts := []string{fmt.Sprintf("revision %d", q.Desired.Revision)}
	for _, f := range []struct {
		value  *int64
		format string
		unit   int64
	}{
		{q.Desired.MilliCPU, "%dm CPU", 1}, {q.Desired.MemBytes, "%d MiB memory", 1 << 20}, {q.Desired.DiskBytes, "%d MiB disk", 1 << 20}, {q.Desired.Slots, "%d sandboxes", 1}, {q.Desired.CreateLimit, "%d concurrent creates", 1},
	} {
		if f.value != nil {
			parts = append(parts, fmt.Sprintf(f.format, *f.value/f.unit))
		}
	}
	if q.Drift {
		parts = append(parts, fmt.Sprintf("the host still uses revision %d", q.AppliedRevision))
	}
	return strings.Join(parts, ", ")
}
