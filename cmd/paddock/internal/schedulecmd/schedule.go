// Package schedulecmd implements `paddock schedule` and `paddock sim`.
package schedulecmd

import (
	"fmt"
	"io"
	"maps"
	"math"
	"strings"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/fault"
)

// Command returns `paddock schedule`.
func Command(a *cli.App) *cobra.Command {
	var w requestFlags
	var q client.ScheduleQuery
	var dryRun bool
	c := &cobra.Command{
		Use: "schedule --dry-run [TEMPLATE]", Short: "Preview and explain sandbox placement", Args: cli.Args(0, 1),
		Long: `With --dry-run, show where a sandbox of a template would be placed now: how many hosts each
plugin rejects, how the remaining hosts score, and what the closest host lacks if none fits.
Nothing is created, reserved or recorded. The exit status is the one that a create would have: 0
if a host fits.`,
		Example: "  paddock schedule --dry-run app --cpu 500m --memory 1Gi",
		RunE: func(c *cobra.Command, args []string) error {
			if !dryRun {
				return &fault.Error{Code: fault.InvalidInput, Message: "--dry-run is missing", Remedy: "`paddock schedule --dry-run TEMPLATE` previews a placement; `paddock sandbox create TEMPLATE` creates a sandbox"}
			}
			request, err := buildRequest(a, args, w)
			if err != nil {
				return err
			}
			return a.WithClient(func(api *client.Client) error {
				resp, err := api.ScheduleDryRunRaw(c.Context(), request.Fields, q)
				if err != nil {
					return request.Locate(err)
				}
				if err := a.Show(resp, func(w io.Writer) { printSchedule(w, resp) }); err != nil {
					return err
				}
				cli.Printf(a.Stderr, "decided in %d us, %d us in total; nothing was created\n", resp.Select, resp.All)
				if !resp.Fits {
					return cli.ExitStatus(fault.Of(fault.Parse(fault.Detail{Code: resp.Decision.Code}, 0)).Class.Exit)
				}
				return nil
			})
		},
	}
	f := c.Flags()
	f.BoolVar(&dryRun, "dry-run", false, "show the placement without creating a sandbox (required)")
	w.add(a, c)
	f.IntVar(&q.Limit, "limit", 10, "maximum number of eligible hosts, and of rejected hosts, to show")
	f.StringSliceVar(&q.Hosts, "host", nil, "show this host regardless of its rank")
	f.StringVar(&q.Seed, "seed", "", "seed for breaking ties reproducibly (default: random)")
	c.AddCommand(showCommand(a), traceCommand(a), fleetCommand(a), configCommand(a))
	return c
}

// requestFlags describe the sandbox to place, like the flags of `sandbox create`.
type requestFlags struct {
	file, kind          string
	res                 client.ResourceSpec
	labels, annotations map[string]string
	scope               []string
}

func (w *requestFlags) add(a *cli.App, c *cobra.Command) {
	f := c.Flags()
	f.StringVarP(&w.file, "file", "f", "", "create request in YAML or JSON; - reads standard input; other flags override its fields")
	f.StringVar(&w.res.CPU, "cpu", "", "CPU, such as 500m, unless the template sets it without a maximum")
	f.StringVar(&w.res.Mem, "memory", "", "memory, such as 1Gi, unless the template sets it without a maximum")
	cli.PairFlag(f, &w.labels, "label", "l", "label")
	cli.PairFlag(f, &w.annotations, "annotation", "", "annotation")
	f.StringVar(&w.kind, "instance-type", "", "instance type of the host (default: the template's)")
	f.StringSliceVar(&w.scope, "node", nil, "restrict placement to these hosts or zones")
}

// buildRequest merges the arguments and flags into the request file.
func buildRequest(a *cli.App, args []string, w requestFlags) (*cli.RequestFile, error) {
	if w.file == "" && len(args) == 0 {
		return nil, fault.New(fault.InvalidInput, "name a template, or pass a request with --file")
	}
	fromFile, err := cli.ReadRequestFile[client.SandboxCreateRequest](a, w.file)
	if err != nil {
		return nil, err
	}
	request := fromFile.Fields
	if len(args) > 0 {
		request["template_id"] = args[0]
	}
	if w.kind != "" {
		request["instance_type"] = w.kind
	}
	if len(w.scope) > 0 {
		request["distribution_scope"] = w.scope
	}
	for field, flag := range map[string]map[string]string{"labels": w.labels, "annotations": w.annotations} {
		if len(flag) == 0 {
			continue
		}
		all := map[string]any{}
		if have, ok := request[field].(map[string]any); ok {
			maps.Copy(all, have)
		}
		for k, v := range flag {
			all[k] = v
		}
		request[field] = all
	}
	if w.res != (client.ResourceSpec{}) {
		if _, ok := request["containers"]; ok {
			return nil, fault.New(fault.InvalidInput, "--cpu and --memory cannot be combined with a --file request that has containers")
		}
		request["containers"] = []client.Container{{Resources: &w.res}}
	}
	return fromFile, nil
}

// printSchedule prints a dry run as a table.
func printSchedule(w io.Writer, a client.ScheduleResponse) {
	d := a.Decision
	if a.Fits {
		cli.Printf(w, "fits:\tyes, on %s (%s)\n", d.HostID, a.HostIP)
	} else {
		cli.Printf(w, "fits:\tno: %s\n", d.Code)
	}
	printDecision(w, d)
	if len(a.BreakersOpen) > 0 {
		cli.Printf(w, "excluded:\t%s, circuit breaker open\n", strings.Join(a.BreakersOpen, ", "))
	}
	if len(a.Hosts) > 0 {
		fmt.Fprint(w, "\nSCORE\t\tHOST\n")
		for _, h := range a.Hosts {
			note := map[string]string{d.HostID: "chosen", d.RunnerUp: "runner-up"}[h.HostID]
			cli.Printf(w, "%.2f\t%s\t%s\t%s\n", h.Score, scoreBar(h.Score), h.HostID, note)
		}
		printMore(w, d.Feasible-len(a.Hosts))
	}
	if len(a.Parts) > 0 {
		cli.Printf(w, "\nSCORE OF\tWEIGHT\t%s\t%s\n", d.HostID, d.RunnerUp)
		for i, p := range a.Parts {
			second := ""
			if i < len(a.RunnerUpParts) {
				second = fmt.Sprintf("%.2f", a.RunnerUpParts[i].Score)
			}
			cli.Printf(w, "%s\t%.0f%%\t%.2f\t%s\n", p.Plugin, 100*p.Weight, p.Score, second)
		}
	}
	if len(a.Rejected) > 0 {
		fmt.Fprint(w, "\nDROPPED\tBY\tREASON\n")
		for _, o := range a.Rejected {
			cli.Printf(w, "%s\t%s\t%s\n", o.HostID, o.Plugin, o.Reason)
		}
		printMore(w, d.Considered-d.Feasible-len(a.Rejected))
	}
	if d.Nearest != nil {
		cli.Printf(w, "\nnearest:\tit %s\n", d.Nearest.Text)
	}
}

func printMore(w io.Writer, n int) {
	if n > 0 {
		cli.Printf(w, "and %d more\n", n)
	}
}

// printDecision prints the part that real and dry-run decisions share: the request, and how many
// hosts each plugin left.
func printDecision(w io.Writer, d client.Decision) {
	r := d.Request
	cli.Printf(w, "requested:\t%s, of template %s\n", formatResources(r.Resources), cli.OrDash(r.TemplateID))
	where := []string{}
	if r.InstanceType != "" {
		where = append(where, "hosts that serve "+r.InstanceType)
	}
	if r.DirectHost != "" {
		where = append(where, "host "+r.DirectHost+" only")
	}
	if len(r.Scope) > 0 {
		where = append(where, "in "+strings.Join(r.Scope, ", "))
	}
	if len(r.Excluded) > 0 {
		where = append(where, "not "+strings.Join(r.Excluded, ", ")+" again")
	}
	if len(where) > 0 {
		cli.Printf(w, "where:\t%s\n", strings.Join(where, "; "))
	}
	printAffinity(w, r.Affinity)
	how := "profile " + d.Profile + ", seed " + r.Seed
	if len(d.Relaxed) > 0 {
		how += ", without " + strings.Join(d.Relaxed, ", ") + " so that a host would fit"
	}
	if d.Degraded {
		how += ", using last known values: too many hosts stopped reporting at once"
	}
	cli.Printf(w, "how:\t%s\n", how)
	if len(d.Truncated) > 0 {
		cli.Printf(w, "omitted:\t%s (too long to store)\n", strings.Join(d.Truncated, ", "))
	}
	cli.Printf(w, "\n\tHOSTS\tLEFT\nconsidered\t\t%d\n", d.Considered)
	left := d.Considered
	for _, o := range d.Dropped {
		left -= o.Hosts
		cli.Printf(w, "%s\t-%d\t%d\n", o.Plugin, o.Hosts, left)
	}
	cli.Printf(w, "fit\t\t%d\n", d.Feasible)
}

func printAffinity(w io.Writer, a *client.AffinityTerms) {
	if a == nil {
		return
	}
	term := func(list []client.LabelRequirement) string {
		var all []string
		for _, r := range list {
			all = append(all, strings.TrimSpace(r.Key+" "+r.Operator+" "+strings.Join(r.Values, "|")))
		}
		return strings.Join(all, " and ")
	}
	for i, t := range a.Terms {
		cli.Printf(w, "%s\t%s\n", map[bool]string{true: "needs:", false: "or:"}[i == 0], term(t))
	}
	for _, p := range a.Preferred {
		cli.Printf(w, "prefers:\t%s (weight %d)\n", term(p.Term), p.Weight)
	}
	for _, s := range a.Spread {
		cli.Printf(w, "spreads:\tover %s, skew at most %d\n", s.Key, s.MaxSkew)
	}
}

func formatResources(r client.Resources) string {
	return fmt.Sprintf("%dm CPU, %d MiB memory, %d MiB disk", r.MilliCPU, r.MemBytes>>20, r.DiskBytes>>20)
}

// scoreBar draws a score of 0 to 100.
func scoreBar(score float64) string {
	n := int(math.Round(min(100, max(0, score)) / 5))
	return strings.Repeat("#", n) + strings.Repeat(".", 20-n)
}

func showCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use: "show SANDBOX", Short: "Explain a sandbox's placement", Args: cli.Args(1, 1),
		Long: `Print each scheduling decision for a sandbox, starting with the first attempt. Decisions are
retained for as long as the sandbox is listed.`,
		Example: "  paddock schedule show $id",
		RunE: a.RunWithSandbox(func(c *cobra.Command, api *client.Client, args []string) error {
			list, err := api.ListDecisions(c.Context(), args[0])
			return a.ShowResult(list, err, func(w io.Writer) {
				for i, d := range list {
					if i > 0 {
						fmt.Fprintln(w)
					}
					printAttempt(w, d)
				}
			})
		}),
	}
}

func printAttempt(w io.Writer, d client.Decision) {
	cli.Printf(w, "attempt:\t%d, at %s\n", d.Attempt, d.At)
	cli.Field(w, "after", d.PreviousFailure)
	if d.Kind == client.DecisionPlaced {
		cli.Printf(w, "placed on:\t%s, score %.2f\n", d.HostID, d.Score)
		if d.RunnerUp != "" {
			cli.Printf(w, "runner-up:\t%s, score %.2f\n", d.RunnerUp, d.RunnerUpScore)
		}
	} else {
		cli.Printf(w, "refused:\t%s\n", d.Reason)
	}
	printDecision(w, d)
}

func traceCommand(a *cli.App) *cobra.Command {
	var since cli.TimeFlag
	var limit int
	c := &cobra.Command{
		Use: "trace", Short: "Export recorded create requests for \"paddock sim --trace\"", Args: cli.Args(0, 0),
		Long: "Print one line of JSON for each recorded create request, in arrival order. --output is ignored.",
		RunE: func(c *cobra.Command, _ []string) error {
			return a.WithClient(func(api *client.Client) error { return api.ScheduleTrace(c.Context(), since.String(), limit, a.Stdout) })
		},
	}
	c.Flags().Var(&since, "since", "print only requests from this time on: "+cli.TimeForms)
	c.Flags().IntVar(&limit, "limit", 0, "maximum number of lines (default: 100000)")
	return c
}

func fleetCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use: "fleet", Short: "Export the hosts for \"paddock sim --fleet\"", Args: cli.Args(0, 0),
		Long: "Print one line of JSON for each host, without its sandboxes. --output is ignored.",
		RunE: func(c *cobra.Command, _ []string) error {
			return a.WithClient(func(api *client.Client) error { return api.ScheduleFleet(c.Context(), a.Stdout) })
		},
	}
}
