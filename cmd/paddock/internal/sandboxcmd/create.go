package sandboxcmd

import (
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/fault"
)

func createCommand(a *cli.App) *cobra.Command {
	var r client.SandboxCreateRequest
	var res client.ResourceSpec
	var envs, labels map[string]string
	var network cli.NetworkFlags
	var privileges privilegeFlags
	var batch batchFlags
	var source sourceFlags
	var timeout cli.TimeoutFlag
	var wait, idle time.Duration
	var secure bool
	var volumes, dns []string
	c := &cobra.Command{
		Use: "create [TEMPLATE|SNAPSHOT]", Short: "Create a sandbox from a template, snapshot or image", Args: source.args,
		Long: "Create a sandbox from a template (by ID or alias), a snapshot or an image, and print its ID.\n" +
			"A sandbox from a snapshot inherits the settings that no flag gives, except labels.",
		Example: `  id=$(paddock sandbox create app)
  paddock sandbox create app --timeout 15m --on-timeout pause --auto-resume
  paddock sandbox create app --wait 10m
  paddock sandbox create --image python:3.13 --cpu 2 --memory 4Gi
  paddock sandbox create app --count 3 -e MODE=test -l team=ml`,
		RunE: func(c *cobra.Command, args []string) error {
			r.Envs, r.Labels, r.Network = envs, labels, network.Config(a, c)
			if err := source.apply(a, &r, args); err != nil {
				return err
			}
			if c.Flags().Changed("secure") {
				r.Secure = &secure
			}
			r.Timeout = timeoutOf(a, timeout, r.SnapshotID != "")
			if r.SnapshotID != "" {
				overrideSnapshot(c, &r)
			}
			if wait < 0 || wait > client.MaxWait*time.Second {
				return fault.New(fault.InvalidInput, "--wait %s: must be 0 to 24h", wait)
			} else if wait > 0 {
				r.Wait = a.Seconds(wait)
			}
			var err error
			if r.IdlePauseMS, err = idlePauseOf(c, idle); err != nil {
				return err
			}
			a.WarnUnitlessShm(res.Shm)
			if res != (client.ResourceSpec{}) {
				r.Containers = []client.Container{{Resources: &res}}
			}
			if len(dns) > 0 {
				if r.Containers == nil {
					r.Containers = []client.Container{{}}
				}
				r.Containers[0].DNS = &client.DNSConfig{Servers: dns}
			} else if c.Flags().Changed("dns") {
				return fault.New(fault.InvalidInput, "--dns: must name a server")
			}
			if err := privileges.apply(&r); err != nil {
				return err
			}
			if r.NamedVolumes, err = parseVolumeFlags(volumes); err != nil {
				return err
			}
			if c.Flags().Changed("count") {
				return createBatch(a, c, r, res, batch)
			}
			return a.WithClient(func(api *client.Client) error {
				stop := showProgress(c.Context(), a, api, r)
				resp, err := api.CreateSandbox(c.Context(), r)
				if stop(); err != nil {
					return err
				}
				if resp.Sandbox != nil {
					if len(resp.Warnings) == 0 {
						warnOverridden(a, res, resp.Sandbox)
					}
					warnUnreachable(a, resp.Sandbox)
				}
				return a.Show(resp, func(w io.Writer) {
					cli.Printf(w, "%v\n", resp.SandboxID)
					cli.Printf(a.Stderr, "created on %s in %s ms\n", resp.HostID, resp.ExtInfo["cube-e2e"])
					if resp.Sandbox != nil && (res != (client.ResourceSpec{}) || r.WritableLayerSize != "") {
						cli.Printf(a.Stderr, "resources: %s\n", formatSizes(resp.Sandbox))
					}
				})
			})
		},
	}
	f := c.Flags()
	a.PairFlags(f, &envs, "env", "e", "environment variable")
	a.PairFlags(f, &labels, "label", "l", "label")
	f.Int32SliceVar(&r.Ports, "port", nil, "port to expose, in addition to the template's; the proxy then also reaches a server on 127.0.0.1")
	f.StringVar(&res.Shm, "shm-size", "", "size of /dev/shm, such as 256Mi or 1g; its files count toward the memory limit (default: the template's, else 64Mi)")
	f.StringVar(&res.CPU, "cpu", "", "CPU, such as 500m, unless the template sets it without a maximum")
	f.StringVar(&res.Mem, "memory", "", "memory, such as 1Gi or 512m, unless the template sets it without a maximum; the default unit is Mi")
	f.StringVar(&r.WritableLayerSize, "disk", "", "writable disk space, such as 10Gi or 512m; the default unit is Gi (default: the template's)")
	f.StringSliceVar(&r.Scope, "node", nil, "restrict placement to these hosts")
	f.IntVar(&batch.count, "count", 1, "number of sandboxes to create in one batch")
	f.BoolVar(&batch.all, "all-or-nothing", false, "with --count: if any sandbox fails, create none")
	f.DurationVar(&wait, "wait", 0, "how long to wait for capacity, quota or the build of --image, such as 10m; with --count, it implies --all-or-nothing")
	f.Var(&timeout, "timeout", "idle timeout, such as 15m or 1d; never or 0 means no timeout (default: a snapshot's, else never)")
	f.StringVar(&r.OnTimeout, "on-timeout", "", "action when the idle timeout expires: kill or pause (default: a snapshot's, else kill)")
	f.BoolVar(&r.AutoResume, "auto-resume", false, "resume the paused sandbox on traffic, and after its timeout also on commands, files and SSH")
	f.DurationVar(&idle, "idle-pause", 0, "pause the sandbox after this long without use, such as 1s, and wake it at the next use; 0 means never (default: a snapshot's, else never)")
	f.StringVar(&r.Driver, "driver", "", "runtime: runsc, oci or microvm (default: the template's, else the host's)")
	f.BoolVar(&secure, "secure", true, "require the sandbox's token (shown by -o json) for its guest API; --secure=false lets anyone who knows the id use it")
	f.StringVar(&r.RequestID, "request-id", "", "idempotency key: repeating a request with the same ID returns the same sandboxes")
	f.StringArrayVar(&volumes, "volume", nil, "mount a volume, as NAME:/path, or read-only and shared as NAME[@VERSION]:/path:ro; may be repeated")
	f.StringSliceVar(&dns, "dns", nil, "DNS server, in place of the template's; the network policy must allow connections to it")
	network.AddTo(c)
	network.AddInjectTo(c)
	privileges.addTo(c)
	source.addTo(c, &r)
	return c
}

type batchFlags struct {
	count int
	all   bool
}

func createBatch(a *cli.App, c *cobra.Command, r client.SandboxCreateRequest, requested client.ResourceSpec, batch batchFlags) error {
	q := client.SandboxBatchRequest{SandboxCreateRequest: r, Count: batch.count, Mode: client.BatchBestEffort}
	if batch.all || r.Wait > 0 {
		q.Mode = client.BatchAll
	}
	return a.WithClient(func(api *client.Client) error {
		stop := showProgress(c.Context(), a, api, r)
		resp, err := api.CreateSandboxes(c.Context(), q)
		if stop(); err != nil {
			return err
		}
		if (requested.CPU != "" || requested.Mem != "") && len(resp.Warnings) == 0 && len(resp.Data) > 0 && resp.Data[0].Error == nil {
			if s, err := api.GetSandbox(c.Context(), resp.Data[0].SandboxID); err == nil && s != nil { // the ids matter more than the warning
				warnOverridden(a, requested, s)
			}
		}
		return showBatch(a, resp)
	})
}

// showBatch prints the IDs of the created sandboxes and returns the first failure.
func showBatch(a *cli.App, resp client.SandboxBatchResponse) error {
	err := a.Show(resp, func(w io.Writer) {
		for _, s := range resp.Data {
			if s.Error == nil {
				cli.Printf(w, "%v\n", s.SandboxID)
			}
		}
	})
	if err != nil {
		return err
	}
	for _, s := range resp.Data {
		if err := s.Err(); err != nil {
			return fmt.Errorf("failed to create %d of %d sandboxes: %w", resp.Failed, len(resp.Data), err)
		}
	}
	return nil
}
