package tenantcmd

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/input"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/tenant"
)

// limit is one limit of a quota on the command line.
type limit struct {
	flag, field, help string
	parse             func(string) (int64, error)
	format            func(int64) string
}

var limits = []limit{
	{"max-sandboxes", "sandboxes", "number of sandboxes", parseCount, formatCount},
	{"max-cpu", "cpu_millis", "total CPU, such as 8 or 500m", sandbox.MilliCPU, sandbox.FormatCPU},
	{"max-memory", "memory_bytes", "total memory, such as 32Gi", parseSize, sandbox.FormatBytes},
	{"max-disk", "disk_bytes", "total disk, such as 200Gi", parseSize, sandbox.FormatBytes},
	{"max-creates-per-second", "creates_per_second", "sandboxes created per second", parseCount, formatCount},
	{"max-storage", "storage_bytes", "total size of templates, uploads, Revisions and durable copies, such as 50Gi", parseSize, sandbox.FormatBytes},
	{"max-gpus", "gpus", "number of GPUs", parseCount, formatCount},
}

func (l limit) show(q client.TenantQuota) string {
	if n := *new(tenant.Quota(q)).ByName()[l.field]; n != 0 {
		return l.format(n)
	}
	return "-"
}

func parseCount(text string) (int64, error) {
	n, err := input.Int(text)
	if err != nil || !n.IsInt64() || n.Sign() < 0 {
		return 0, fault.New(fault.InvalidInput, "%.64q must be a whole number, or 0 for no limit", text)
	}
	return n.Int64(), nil
}

func formatCount(n int64) string { return strconv.FormatInt(n, 10) }

// parseSize demands a unit: other commands have different default units, and a wrong guess is costly.
func parseSize(text string) (int64, error) {
	n, err := sandbox.Bytes(text, "Gi")
	if err == nil && n != 0 && !sandbox.HasUnit(text) {
		return 0, fault.New(fault.InvalidInput, "%.64q needs a unit, such as Mi or Gi", text)
	}
	return n, err
}

func formatGrants(g client.TenantGrants) string {
	return cli.OrDash(strings.ReplaceAll(strings.Join(new(tenant.Grants(g)).Names(), ","), "_", "-"))
}

// settingFlags are the flags that `tenant create` and `tenant set` share.
type settingFlags struct{ grant, revoke []string }

func allGrants() string { return formatGrants(client.TenantGrants(tenant.AllGrants())) }

func (s *settingFlags) addTo(c *cobra.Command) {
	f := c.Flags()
	f.StringSliceVar(&s.grant, "grant", nil, "grants to give: "+strings.ReplaceAll(allGrants(), ",", ", "))
	f.StringSliceVar(&s.revoke, "revoke", nil, "grants to revoke")
	for _, l := range limits {
		f.String(l.flag, "", "quota: "+l.help+"; 0 means no limit")
	}
}

// parse returns the changes that the flags ask for.
func (s *settingFlags) parse(c *cobra.Command) (client.TenantUpdateRequest, error) {
	r := client.TenantUpdateRequest{Grants: map[string]bool{}, Quota: map[string]int64{}}
	for given, names := range map[bool][]string{true: s.grant, false: s.revoke} {
		for _, name := range names {
			field := strings.ReplaceAll(strings.ToLower(name), "-", "_")
			if new(tenant.Grants).ByName()[field] == nil {
				return r, fault.New(fault.InvalidInput, "grant %.64q: must be one of %s", name, allGrants())
			}
			if earlier, named := r.Grants[field]; named && earlier != given {
				return r, fault.New(fault.InvalidInput, "grant %s is in both --grant and --revoke", name)
			}
			r.Grants[field] = given
		}
	}
	for _, l := range limits {
		if f := c.Flags().Lookup(l.flag); f.Changed {
			n, err := l.parse(f.Value.String())
			if err != nil {
				return r, fmt.Errorf("--%s: %w", l.flag, err)
			}
			r.Quota[l.field] = n
		}
	}
	return r, nil
}
