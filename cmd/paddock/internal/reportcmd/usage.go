// Package reportcmd implements `paddock usage` and `audit`.
package reportcmd

import (
	"fmt"
	"io"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/fault"
)

// UsageCommand returns `paddock usage`.
func UsageCommand(a *cli.App) *cobra.Command {
	var from, to string
	var q client.TenantUsageQuery
	c := &cobra.Command{
		Use: "usage [TENANT]", Short: "Show tenants' running time, current use and quotas", Args: cli.Args(0, 1),
		Long: "Show how long each tenant's sandboxes ran in a range of time, and what the tenant holds now against its quota.\nOnly an operator key can see other tenants.",
		Example: `  paddock usage
  paddock usage acme --from 2026-03-01 --to 2026-04-01 -o json
  paddock usage --from 24h`,
		RunE: func(c *cobra.Command, args []string) (err error) {
			if len(args) > 0 {
				q.Tenant = args[0]
			}
			now := time.Now()
			if q.From, err = parseTime("--from", from, now); err != nil {
				return err
			}
			if q.To, err = parseTime("--to", to, now); err != nil {
				return err
			}
			return a.WithClient(func(api *client.Client) error {
				report, err := api.GetTenantUsage(c.Context(), q)
				if err != nil {
					return err
				}
				shown := usageReport{report.From, report.To, report.Data}
				return a.Show(shown, shown.print)
			})
		},
	}
	c.Flags().StringVar(&from, "from", "", "start of the range: a UTC date, an RFC 3339 time, or a duration before now; the default is 30 days before its end")
	c.Flags().StringVar(&to, "to", "", "end of the range, exclusive, in the same forms; the default is now")
	return c
}

// parseTime returns the zero time for an empty value.
func parseTime(flag, value string, now time.Time) (time.Time, error) {
	t, err := cli.ParseTime(value, now)
	if err != nil {
		return t, fault.New(fault.InvalidInput, "%s %.64q: %v", flag, value, err)
	}
	return t, nil
}

type usageReport struct {
	From    string               `json:"from"`
	To      string               `json:"to"`
	Tenants []client.TenantUsage `json:"tenants"`
}

func (r usageReport) print(w io.Writer) {
	cli.Printf(w, "From %s to %s:\n", r.From, r.To)
	fmt.Fprintln(w, "TENANT\tSANDBOX_SECONDS\tCPU_SECONDS\tMEMORY_GIB_SECONDS\tDISK_GIB_SECONDS")
	for _, u := range r.Tenants {
		cli.Printf(w, "%s\t%.1f\t%.1f\t%.1f\t%.1f\n", u.Tenant, u.SandboxSeconds, u.CPUSeconds, u.MemoryGiBSeconds, u.DiskGiBSeconds)
	}
	fmt.Fprintln(w, "\nCurrent use (used/limit):\nTENANT\tSANDBOXES\tCPU\tMEMORY_MIB\tDISK_MIB\tSTORAGE_MIB")
	for _, u := range r.Tenants {
		now, limit := u.Current, u.Quota
		cli.Printf(w, "%s\t%s\t%s\t%s\t%s\t%s\n", u.Tenant, ofLimit(now.Sandboxes, limit.Sandboxes, count), ofLimit(now.CPUMillis, limit.CPUMillis, cores),
			ofLimit(now.MemoryBytes, limit.MemoryBytes, mib), ofLimit(now.DiskBytes, limit.DiskBytes, mib), ofLimit(now.StorageBytes, limit.StorageBytes, mib))
	}
}

func count(n int64) string      { return strconv.FormatInt(n, 10) }
func cores(millis int64) string { return strconv.FormatFloat(float64(millis)/1000, 'f', -1, 64) }
func mib(bytes int64) string    { return strconv.FormatFloat(float64(bytes)/(1<<20), 'f', 0, 64) }

// ofLimit formats use and limit, with a dash for no limit.
func ofLimit(used, limit int64, format func(int64) string) string {
	if limit == 0 {
		return format(used) + "/-"
	}
	return format(used) + "/" + format(limit)
}
