package reportcmd

import (
	"cmp"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
)

// VerifyCommand returns `paddock verify`.
func VerifyCommand(a *cli.App) *cobra.Command {
	var o client.VerifyOptions
	c := &cobra.Command{
		Use: "verify", Short: "Check and repair the installation's stored data", Args: cli.Args(0, 0),
		Long: `Check the stored data of all tenants: the images of templates, the copies in the object store, and
the results and uploads of runs. Damaged data is repaired if a host still has a good copy. The exit
status is 1 if anything is at risk or could not be checked. This needs an operator key.`,
		Example: "  paddock verify\n  paddock verify --hosts\n  paddock verify --quick -o json",
		RunE: a.RunWithClient(func(c *cobra.Command, api *client.Client, _ []string) (err error) {
			if o.Cloud, err = a.SeparateCloud(); err != nil {
				return err
			}
			line := cli.NewProgressLine(a.Stderr)
			o.Progress = func(p client.VerifyPage) { drawPage(&line, p) }
			report, err := api.Verify(c.Context(), o)
			if line.End(); err != nil && len(report.Findings) == 0 {
				return err
			}
			if err = cmp.Or(err, a.Show(report, func(w io.Writer) { printReport(w, report) })); err == nil && !report.OK {
				return cli.ExitStatus(1)
			}
			return err
		}),
	}
	c.Flags().BoolVar(&o.Quick, "quick", false, "check that the data exists, without reading it")
	c.Flags().BoolVar(&o.Hosts, "hosts", false, "also check the saved state on hosts, and repair it from durable copies")
	return c
}

func drawPage(line *cli.ProgressLine, p client.VerifyPage) {
	if p.Checked <= 0 {
		return
	}
	text, percent := fmt.Sprintf("%s: %d", p.Section, p.Checked), 0
	if total := max(p.Total, p.Checked); p.Total > 0 {
		text, percent = fmt.Sprintf("%s of %d", text, total), 100*p.Checked/total
	}
	line.Draw(percent, text, text)
}

func printReport(w io.Writer, report client.VerifyReport) {
	found, checked := map[string]int{}, 0
	for _, f := range report.Findings {
		found[f.Status]++
		cli.Printf(w, "%s", strings.Join(strings.Fields(f.Status+" "+f.Kind+" "+f.ID+" "+f.Name), " "))
		if f.Tenant != "" {
			cli.Printf(w, " (tenant %s)", f.Tenant)
		}
		cli.Printf(w, "\n  Cause: %s\n", strings.ReplaceAll(f.Message, "\n", "; "))
		if f.Remedy != "" {
			cli.Printf(w, "  Remedy: %s\n", f.Remedy)
		}
	}
	for _, n := range report.Checked {
		checked += n
	}
	cli.Printf(w, "%d examined, %d repaired, %d at risk, %d unchecked\n", checked, found[client.VerifyRepaired], found[client.VerifyAtRisk], found[client.VerifyUnchecked])
}
