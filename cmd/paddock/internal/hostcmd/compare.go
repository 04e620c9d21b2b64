package hostcmd

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/fault"
)

const (
	compareRounds  = 3
	commandTimeout = 24 * time.Hour
	cleanupTimeout = time.Minute

	// abandonedAfter is the idle timeout that deletes a sandbox if this process is killed. A running command counts as activity.
	abandonedAfter = 3 * time.Minute
)

// workload is a command that is timed in each sandbox.
type workload struct {
	name string
	exec client.ExecRequest
}

// repeated returns a workload that runs body n times, with the count in $i. It runs as root in /, so that it may write
// to the sandbox's disk in any image.
func repeated(name, setup string, n int, body string) workload {
	script := fmt.Sprintf(`%s; i=0; while [ "$i" -lt %d ]; do %s; i=$((i + 1)); done`, setup, n, body)
	return workload{name, client.ExecRequest{Command: []string{"sh", "-ec", script}, User: "0", Cwd: "/"}}
}

// builtinWorkloads use only what is built into a POSIX shell. The first is the end of the sandbox's start.
func builtinWorkloads() []workload {
	return []workload{
		repeated("start", ":", 0, ":"),
		repeated("processes", ":", 500, "sh -c :"),
		// A sandbox with a read-only root can still write to /tmp.
		repeated("files", "true >paddock-compare || cd /tmp", 5000, `echo "$i" >"paddock-compare-$i"; read -r line <"paddock-compare-$i"`),
		repeated("computation", "x=1", 100_000, "x=$(((x * 31 + i) % 65521))"),
	}
}

func compareCommand(a *cli.App) *cobra.Command {
	var template string
	c := &cobra.Command{
		Use: "compare [HOST] [-- COMMAND [ARG...]]", Short: "Time the same work under each driver of a host",
		Long: `Time the same work under each driver that a host offers. You can leave out HOST if there is only one.
The template needs no program other than sh. These workloads are timed:

  start        create a sandbox, which may come from a warm pool, and run an empty command
  processes    start 500 shells, one after the other
  files        write and read 5,000 small files
  computation  do 100,000 steps of arithmetic in the shell
  command      run COMMAND, if you give one, and discard its output

The drivers take turns for three rounds, each time in a new sandbox, and the table shows the medians.
Other work on the host distorts the times, and each time includes the round trip to the server.
If one driver fails, you get the times of the others, and then the error.

Each sandbox is deleted after its round, and on Ctrl-C. The oci driver does not protect the host from
untrusted code, so use only a template and a command that you trust.`,
		Example: `  paddock host compare
  paddock host compare $host --template app -- python3 -m pytest`,
		Args: func(c *cobra.Command, args []string) error {
			hosts, command := splitAtDash(c, args)
			return errors.Join(cli.Args(0, 1)(c, hosts), cli.RequireUTF8("the command or an argument", command...))
		},
		RunE: a.RunWithClient(func(c *cobra.Command, api *client.Client, args []string) error {
			ctx := c.Context()
			if !signal.Ignored(syscall.SIGHUP) { // it is ignored under nohup
				var release context.CancelFunc
				ctx, release = signal.NotifyContext(ctx, syscall.SIGHUP)
				defer release()
			}
			hosts, command := splitAtDash(c, args)
			host, err := hostToCompare(ctx, api, hosts)
			if err != nil {
				return err
			}
			comparer := comparer{app: a, api: api, host: host, template: template, workloads: builtinWorkloads()}
			if len(command) > 0 {
				comparer.workloads = append(comparer.workloads, workload{"command", client.ExecRequest{Command: command}})
			}
			return comparer.run(ctx)
		}),
	}
	c.Flags().StringVar(&template, "template", "base", "template of the sandboxes, which also sets their size and network policy")
	return c
}

func splitAtDash(c *cobra.Command, args []string) (before, after []string) {
	if dash := c.ArgsLenAtDash(); dash >= 0 {
		return args[:dash], args[dash:]
	}
	return args, nil
}

// hostToCompare returns the named host, or else the only one.
func hostToCompare(ctx context.Context, api *client.Client, named []string) (*client.Host, error) {
	if len(named) > 0 {
		return api.GetHost(ctx, named[0])
	}
	all, err := api.ListHosts(ctx)
	if err != nil {
		return nil, err
	}
	if len(all) != 1 {
		return nil, &fault.Error{Code: fault.InvalidInput, Message: fmt.Sprintf("the server has %d hosts", len(all)), Remedy: "name one of the hosts that `paddock host list` shows"}
	}
	return &all[0], nil
}

// comparer times workloads under each driver of a host.
type comparer struct {
	app       *cli.App
	api       *client.Client
	host      *client.Host
	template  string
	workloads []workload
}

// comparison is the result of `paddock host compare`.
type comparison struct {
	Host     string        `json:"node_id"`
	Template string        `json:"template"`
	Drivers  []driverTimes `json:"drivers"`
}

// driverTimes has either the median time of each workload under a driver, or an error.
type driverTimes struct {
	Driver       string             `json:"driver"`
	Milliseconds map[string]float64 `json:"median_ms,omitempty"`
	Error        string             `json:"error,omitempty"`
}

func (c comparer) run(ctx context.Context) error {
	drivers := c.host.Drivers
	if len(drivers) == 0 {
		return &fault.Error{Code: fault.DriverMissing, Message: "host " + c.host.NodeID + " has not reported its drivers", Remedy: "upgrade its cubelet"}
	}
	if len(drivers) == 1 {
		c.app.Warnf("host %s offers only the driver %s; to compare another, add it to cubelet.drivers in the settings of that host, and restart its Paddock", c.host.NodeID, drivers[0])
	}
	rounds, failures := make([][][]time.Duration, len(drivers)), make([]error, len(drivers))
	for round := range compareRounds {
		for i, driver := range drivers {
			if failures[i] != nil {
				continue
			}
			if cli.IsTerminal(c.app.Stderr) {
				cli.Printf(c.app.Stderr, "round %d of %d: %s\n", round+1, compareRounds, driver)
			}
			times, err := c.measure(ctx, driver)
			if ctx.Err() != nil {
				return fault.New(fault.Cancelled, "the comparison was interrupted")
			}
			if err != nil {
				failures[i] = fmt.Errorf("driver %s: %w", driver, err)
			}
			rounds[i] = append(rounds[i], times)
		}
	}
	if !slices.Contains(failures, nil) {
		return failures[0] // They probably share a cause, such as a missing template.
	}
	result := comparison{Host: c.host.NodeID, Template: c.template}
	for i, driver := range drivers {
		if failures[i] != nil {
			result.Drivers = append(result.Drivers, driverTimes{Driver: driver, Error: failures[i].Error()})
		} else {
			result.Drivers = append(result.Drivers, driverTimes{Driver: driver, Milliseconds: c.medians(rounds[i])})
		}
	}
	shown := c.app.Show(result, func(w io.Writer) { c.print(w, result.Drivers) })
	return errors.Join(errors.Join(failures...), shown)
}

// measure creates a sandbox, returns the time of each workload in it, and deletes it.
func (c comparer) measure(ctx context.Context, driver string) (times []time.Duration, err error) {
	request := client.SandboxCreateRequest{
		RequestID: "compare-" + strings.ToLower(rand.Text()), TemplateID: c.template, Driver: driver, Scope: []string{c.host.NodeID},
		Timeout: new(client.Seconds(abandonedAfter)), OnTimeout: client.OnTimeoutKill,
	}
	defer c.delete(ctx, request.RequestID)
	began := time.Now()
	created, err := c.api.CreateSandbox(ctx, request)
	if err != nil {
		return nil, err
	}
	for _, w := range c.workloads {
		w.exec.SandboxID, w.exec.TimeoutMS = created.SandboxID, commandTimeout.Milliseconds()
		exit, err := c.api.Exec(ctx, w.exec, nil, nil)
		if err != nil {
			return nil, fmt.Errorf("workload %s: %w", w.name, err)
		}
		if exit != (client.ExecExit{}) {
			return nil, &fault.Error{
				Code:    fault.InvalidInput,
				Message: strings.TrimSpace(fmt.Sprintf("workload %s: exit status %d %s %s", w.name, exit.Code, exit.Signal, exit.Reason)),
				Remedy:  fmt.Sprintf("find the cause in a sandbox of `paddock sandbox run %s --driver %s`", c.template, driver),
			}
		}
		times = append(times, time.Since(began))
		began = time.Now()
	}
	return times, nil
}

// delete names the sandbox by its request, because an interrupted create may have made one without returning its ID.
func (c comparer) delete(ctx context.Context, requestID string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	if err := c.api.DeleteSandboxByRequestID(ctx, requestID); err != nil {
		c.app.Warnf("a sandbox may remain until it has been idle for three minutes: %v", err)
	}
}

func (c comparer) medians(rounds [][]time.Duration) map[string]float64 {
	medians := map[string]float64{}
	for i, w := range c.workloads {
		var times []time.Duration
		for _, round := range rounds {
			times = append(times, round[i])
		}
		slices.Sort(times)
		medians[w.name] = float64(times[len(times)/2].Microseconds()) / 1000
	}
	return medians
}

// print writes a column for each driver. Beside each time is its ratio to the shortest time in its row.
func (c comparer) print(w io.Writer, drivers []driverTimes) {
	cli.Printf(w, "WORKLOAD")
	for _, d := range drivers {
		cli.Printf(w, "\t%s", strings.ToUpper(d.Driver))
	}
	for _, workload := range c.workloads {
		var times []float64
		for _, d := range drivers {
			if d.Error == "" {
				times = append(times, d.Milliseconds[workload.name])
			}
		}
		cli.Printf(w, "\n%s", workload.name)
		for _, d := range drivers {
			if ms := d.Milliseconds[workload.name]; d.Error == "" {
				cli.Printf(w, "\t%.0f ms (%.1fx)", ms, ms/slices.Min(times))
			} else {
				cli.Printf(w, "\tfailed")
			}
		}
	}
	cli.Printf(w, "\n")
}
