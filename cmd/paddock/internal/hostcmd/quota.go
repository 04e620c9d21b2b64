package hostcmd

import (
	"cmp"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

// quotaFlags are changes to a quota. A flag that is not given leaves its limit unchanged.
type quotaFlags struct {
	cpu, memory, disk  string
	sandboxes, creates int64
	reset              bool
	expected           int64
}

func quotaCommand(a *cli.App) *cobra.Command {
	var q quotaFlags
	c := &cobra.Command{
		Use: "quota HOST", Short: "Show or change a host's resource quota", Args: cli.Args(1, 1),
		Long: `Show or change the resources that a host offers to sandboxes. Limits without a flag are
unchanged, unless --reset restores the host's own values first. The host applies the quota with
its next report. Running sandboxes are kept even if they exceed it.`,
		Example: `  paddock host quota $host --cpu 16 --memory 64Gi
  paddock host quota $host --reset`,
		RunE: a.RunWithClient(func(c *cobra.Command, api *client.Client, args []string) error {
			h, err := api.GetHost(c.Context(), args[0])
			if err != nil {
				return err
			}
			if slices.ContainsFunc([]string{"cpu", "memory", "disk", "sandboxes", "concurrent-creates", "reset"}, c.Flags().Changed) {
				r, err := q.request(c, h.Quota)
				if err != nil {
					return err
				}
				if h, err = api.SetHostQuota(c.Context(), args[0], r); err != nil {
					return err
				}
			}
			state := cmp.Or(h.Quota, &client.HostQuotaState{})
			return a.Show(state, func(w io.Writer) {
				cli.Printf(w, "quota:\t%s\nallocatable:\t%dm CPU, %d MiB memory, %d MiB disk, %d sandboxes\n", formatQuota(state), h.Allocatable.MilliCPU, h.Allocatable.MemBytes>>20, h.Allocatable.DiskBytes>>20, h.Allocatable.Slots)
			})
		}),
	}
	f := c.Flags()
	f.StringVar(&q.cpu, "cpu", "", "CPU limit in cores or millicores, such as 16 or 1500m")
	f.StringVar(&q.memory, "memory", "", "memory limit, such as 64Gi")
	f.StringVar(&q.disk, "disk", "", "disk limit, such as 500Gi")
	f.Int64Var(&q.sandboxes, "sandboxes", 0, "maximum number of sandboxes")
	f.Int64Var(&q.creates, "concurrent-creates", 0, "maximum number of concurrent creates; 0 means no limit")
	f.BoolVar(&q.reset, "reset", false, "restore the host's own value of every limit that no other flag sets")
	f.Int64Var(&q.expected, "expected-revision", 0, "fail unless the quota is at this revision (default: the revision when the command starts)")
	return c
}

// request applies the flags to the current quota.
func (q *quotaFlags) request(c *cobra.Command, now *client.HostQuotaState) (client.HostQuotaRequest, error) {
	var current client.HostQuota
	if now != nil {
		current = now.Desired
	}
	r := client.HostQuotaRequest{ExpectedRevision: current.Revision}
	if !q.reset {
		r.MilliCPU, r.MemBytes, r.DiskBytes, r.Slots, r.CreateConcurrentNum = current.MilliCPU, current.MemBytes, current.DiskBytes, current.Slots, current.CreateLimit
	}
	isSet := c.Flags().Changed
	if isSet("expected-revision") {
		r.ExpectedRevision = q.expected
	}
	if isSet("sandboxes") {
		r.Slots = &q.sandboxes
	}
	if isSet("concurrent-creates") {
		r.CreateConcurrentNum = &q.creates
	}
	for _, f := range []struct {
		name, text string
		to         **int64
		read       func(string) (int64, error)
	}{
		{"cpu", q.cpu, &r.MilliCPU, sandbox.MilliCPU},
		{"memory", q.memory, &r.MemBytes, func(s string) (int64, error) { return sandbox.Bytes(s, "Mi") }},
		{"disk", q.disk, &r.DiskBytes, func(s string) (int64, error) { return sandbox.Bytes(s, "Mi") }},
	} {
		if !isSet(f.name) {
			continue
		}
		n, err := f.read(f.text)
		if err != nil {
			return r, fmt.Errorf("--%s: %w", f.name, err)
		}
		*f.to = &n
	}
	return r, nil
}
