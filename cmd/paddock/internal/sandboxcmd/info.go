package sandboxcmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

// details is the result of `sandbox info`.
type details struct {
	*client.Sandbox
	Incidents           []client.Incident `json:"incidents"`
	IncidentsIncomplete string            `json:"incidents_incomplete,omitempty"`
}

func inspect(ctx context.Context, api *client.Client, id string) (d details, err error) {
	if d.Sandbox, err = api.GetSandbox(ctx, id); err != nil {
		return d, err
	}
	incidents, err := api.SandboxIncidents(ctx, id, false)
	if err != nil { // The rest is still worth showing.
		incidents = &client.Incidents{List: []client.Incident{}, Incomplete: "the list could not be read: " + err.Error()}
	}
	d.Incidents, d.IncidentsIncomplete = incidents.List, incidents.Incomplete
	return d, nil
}

func (d details) print(w io.Writer) {
	printSandbox(w, *d.Sandbox)
	for _, i := range d.Incidents {
		when := i.FirstAt
		if i.Count > 1 {
			when = fmt.Sprintf("%d times from %s to %s", i.Count, i.FirstAt, i.LastAt)
		}
		cli.Field(w, "incident", cli.OneLine(i.String())+" ("+when+")")
	}
	if d.IncidentsIncomplete != "" {
		cli.Field(w, "incidents", "some may be missing, because "+cli.OneLine(d.IncidentsIncomplete))
	}
}

func printSandbox(w io.Writer, s client.Sandbox) {
	cli.Printf(w, "sandbox_id:\t%s\nstatus:\t%s\ntemplate_id:\t%s\nhost:\t%s\nip:\t%s\ncpu:\t%dm\nmemory:\t%d MiB\ndisk:\t%d MiB\n", s.SandboxID, s.Status, s.TemplateID, s.HostID, s.SandboxIP, s.MilliCPU, s.MemBytes>>20, s.DiskBytes>>20)
	if s.GPUs > 0 {
		cli.Printf(w, "gpus:\t%d\n", s.GPUs)
	}
	cli.Field(w, "name", s.Name)
	cli.Field(w, "tenant", s.Tenant)
	if s.ShmBytes > 0 {
		cli.Printf(w, "shm:\t%s\n", sandbox.FormatBytes(s.ShmBytes))
	}
	cli.Printf(w, "created_at:\t%s\ndriver:\t%s\nends_at:\t%s\n", s.CreatedAt, s.Driver, formatExpiry(s))
	if s.Timeout > 0 {
		cli.Printf(w, "timeout:\t%s, then %s\n", time.Duration(s.Timeout)*time.Second, s.OnTimeout)
	}
	if s.SavedBytes > 0 {
		cli.Printf(w, "kept:\t%d MiB, memory: %t\n", s.SavedBytes>>20, s.Memory)
	}
	printDurable(w, s.Durable)
	if !strings.EqualFold(s.Phase, s.Status) {
		cli.Field(w, "phase", s.Phase)
	}
	if s.Unreachable {
		cli.Field(w, "unreachable", "its host sends no heartbeats; the status is the last known one")
	}
	if s.IdlePauseMS > 0 {
		cli.Printf(w, "idle_pause:\t%s\n", time.Duration(s.IdlePauseMS)*time.Millisecond)
	}
	if s.Throwaway {
		cli.Field(w, "throwaway", "a crash ends it, and loses its files")
	}
	if s.Idle {
		cli.Field(w, "idle", "its next use wakes it")
	}
	if s.Moving {
		cli.Field(w, "moving", "a drain has paused it, and will resume it")
	}
	cli.Field(w, "labels", cli.FormatLabels(s.Labels))
	for _, v := range s.NamedVolumes {
		switch {
		case v.Downloads == nil:
			cli.Printf(w, "volume:\t%s\n", formatVolume(v))
			continue
		case v.ReadOnly:
			cli.Printf(w, "replay:\t%s@%s:%s\n", v.Name, v.Version, v.Downloads.Task)
		default:
			cli.Printf(w, "record:\t%s:%s\n", v.Name, v.Downloads.Task)
		}
		cli.Field(w, "live", strings.Join(v.Downloads.Live, ","))
	}
	printNetwork(w, s.Network)
	cli.Field(w, "exposed_ports", formatPorts(s.Ports))
	switch e := s.StartExit; {
	case e == nil:
	case e.Code < 0:
		cli.Printf(w, "start_command:\texited (status unknown)\n")
	case e.Signal != "":
		cli.Printf(w, "start_command:\texited with status %d (signal: %s)\n", e.Code, e.Signal)
	default:
		cli.Printf(w, "start_command:\texited with status %d\n", e.Code)
	}
	cli.Field(w, "reason", cli.OneLine(s.Reason))
}

func printNetwork(w io.Writer, n *client.NetworkConfig) {
	n = cmp.Or(n, &client.NetworkConfig{})
	cli.Printf(w, "internet_access:\t%t\n", n.AllowInternetAccess != nil && *n.AllowInternetAccess)
	cli.Field(w, "allow_out", strings.Join(n.AllowOut, ","))
	cli.Field(w, "deny_out", strings.Join(n.DenyOut, ","))
	for _, r := range n.Inject {
		cli.Field(w, "inject", netpolicy.FormatInject(r))
	}
	cli.Printf(w, "public_traffic:\t%t\n", n.AllowPublicTraffic == nil || *n.AllowPublicTraffic)
}

// formatSizes describes a sandbox's effective resources.
func formatSizes(s *client.Sandbox) string {
	return fmt.Sprintf("%s, %s memory, %s disk", sandbox.FormatCPU(s.MilliCPU), sandbox.FormatBytes(s.MemBytes), sandbox.FormatBytes(s.DiskBytes))
}

func logsCommand(a *cli.App) *cobra.Command {
	var tail int
	var follow bool
	c := &cobra.Command{
		Use: "logs SANDBOX", Short: "Print the output of a sandbox's first process", Args: cli.Args(1, 1),
		Long:    "Print the output of a sandbox's start command. That of \"paddock sandbox exec\" is not included.",
		Example: "  paddock sandbox logs $id --tail 100",
		RunE: a.RunWithSandbox(func(c *cobra.Command, api *client.Client, args []string) error {
			return api.SandboxLogs(c.Context(), args[0], a.Stdout, client.LogOptions{Tail: tail, Follow: follow})
		}),
	}
	c.Flags().IntVar(&tail, "tail", 0, "start this many lines from the end; 0 prints all retained output")
	c.Flags().BoolVarP(&follow, "follow", "f", false, "stream new output until the sandbox terminates")
	return c
}

func metricsCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use: "metrics [SANDBOX...]", Aliases: []string{"stats", "top"}, Short: "Show the resource usage of sandboxes", Args: cli.Args(0, -1),
		Example: "  paddock sandbox metrics $id",
		RunE: a.RunWithClient(func(c *cobra.Command, api *client.Client, args []string) error {
			ids := make([]string, len(args))
			for i, arg := range args {
				var err error
				if ids[i], err = cli.SandboxID(c.Context(), api, arg); err != nil {
					return err
				}
			}
			list, err := api.GetSandboxUsage(c.Context(), ids...)
			return a.ShowResult(list, err, cli.Table("SANDBOX_ID\tCPU_S\tMEM_MIB\tDISK_MIB\tRX_KIB\tTX_KIB\tPROCESSES\tOOM_KILLS", list, func(w io.Writer, u client.SandboxUsage) {
				cli.Printf(w, "%s\t%s\t%d/%d\t%d/%d\t%d\t%d\t%d\t%d\n", u.SandboxID, strconv.FormatFloat(float64(u.CPUMicros)/1e6, 'f', 2, 64), u.MemBytes>>20, u.MemLimitBytes>>20, u.DiskBytes>>20, u.DiskLimitBytes>>20, u.RxBytes>>10, u.TxBytes>>10, u.Processes, u.OOMKills)
			}))
		}),
	}
}

// formatPorts lists the exposed ports, apart from the guest's.
func formatPorts(ports []int32) string {
	if len(ports) == 0 {
		return "all"
	}
	ports = slices.DeleteFunc(slices.Clone(ports), func(port int32) bool { return port == guestPort })
	return strings.ReplaceAll(strings.Trim(fmt.Sprint(ports), "[]"), " ", ",")
}
