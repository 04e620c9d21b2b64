package sandboxcmd

import (
	"cmp"
	"io"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/fault"
)

// memoryFlag adds --memory. The returned function yields nil if the flag is unset, which lets the
// server decide.
func memoryFlag(c *cobra.Command) func() *bool {
	var memory bool
	c.Flags().BoolVar(&memory, "memory", true, "also save memory, so that processes continue where they left off; if unset, memory is saved when the runtime supports it")
	return func() *bool {
		if !c.Flags().Changed("memory") {
			return nil
		}
		return &memory
	}
}

func pauseCommand(a *cli.App) *cobra.Command {
	var memory func() *bool
	var durable bool
	c := &cobra.Command{
		Use: "pause SANDBOX...", Short: "Save sandboxes to disk and free their CPU and memory", Args: cli.Args(1, -1),
		Example: "  paddock sandbox pause $id\n  paddock sandbox pause $id --durable",
		RunE: a.RunWithClient(func(c *cobra.Command, api *client.Client, args []string) error {
			return cli.ShowEachSandbox(c.Context(), a, api, args, func(id string) (*client.Sandbox, error) {
				s, err := api.PauseSandbox(c.Context(), client.PauseRequest{SandboxID: id, Memory: memory(), Durable: durable})
				if err != nil {
					return nil, err
				}
				cli.Printf(a.Stderr, "sandbox paused: %s, %d MiB saved%s\n", id, s.SavedBytes>>20, durableNote(s.Durable))
				if !s.Memory && memory() == nil {
					a.Warnf("only the files of %s were saved; its processes were terminated", id)
				}
				return s, nil
			})
		}),
	}
	memory = memoryFlag(c)
	c.Flags().BoolVar(&durable, "durable", false, durableUsage)
	return c
}

func resumeCommand(a *cli.App) *cobra.Command {
	var timeout cli.TimeoutFlag
	var filesOnly, allowOutdated bool
	c := &cobra.Command{
		Use: "resume SANDBOX...", Short: "Resume paused sandboxes", Args: cli.Args(1, -1),
		Example: "  paddock sandbox resume $id --timeout 1h",
		RunE: a.RunWithClient(func(c *cobra.Command, api *client.Client, args []string) error {
			return cli.ShowEachSandbox(c.Context(), a, api, args, func(id string) (*client.Sandbox, error) {
				r := client.ResumeRequest{SandboxID: id, FilesOnly: filesOnly, AllowOutdated: allowOutdated}
				if c.Flags().Changed("timeout") {
					r.Timeout = new(a.Seconds(timeout.Duration))
				}
				s, err := api.ResumeSandbox(c.Context(), r)
				if err == nil {
					cli.Printf(a.Stderr, "sandbox resumed: %s on %s\n", id, s.HostID)
				}
				return s, err
			})
		}),
	}
	c.Flags().Var(&timeout, "timeout", "new idle timeout, such as 15m or 1d, or never (default: unchanged)")
	c.Flags().BoolVar(&allowOutdated, "allow-outdated", false, "if the sandbox's host is lost or its state there is damaged, resume from an older durable copy and give up all later writes")
	c.Flags().BoolVar(&filesOnly, "files-only", false, "start from the saved files and discard the saved memory, so that programs restart; use it when the memory image cannot be restored")
	return c
}

func timeoutCommand(a *cli.App) *cobra.Command {
	var onTimeout string
	var autoResume bool
	c := &cobra.Command{
		Use: "timeout SANDBOX DURATION", Short: "Set a sandbox's idle timeout", Args: cli.Args(2, 2),
		Long: `Set a sandbox's idle timeout, such as 15m, and print when it expires. Each use of the sandbox
restarts the timer. "never" disables the timeout. 0 pauses the sandbox now if its timeout pauses it,
and is an error otherwise.`,
		Example: `  paddock sandbox timeout $id 15m --on-timeout pause
  paddock sandbox timeout $id never`,
		RunE: func(c *cobra.Command, args []string) error {
			var timeout cli.TimeoutFlag
			if err := timeout.Set(args[1]); err != nil {
				return fault.New(fault.InvalidInput, "duration %q: %v", args[1], err)
			}
			r := client.TimeoutRequest{OnTimeout: onTimeout, Timeout: a.Seconds(timeout.Duration)}
			if c.Flags().Changed("auto-resume") {
				r.AutoResume = &autoResume
			}
			return a.WithSandbox(c.Context(), args[0], func(api *client.Client, id string) error {
				r.SandboxID = id
				s, err := api.SetSandboxTimeout(c.Context(), r)
				return a.ShowResult(s, err, func(w io.Writer) { cli.Printf(w, "%v\n", formatExpiry(*s)) })
			})
		},
	}
	c.Flags().StringVar(&onTimeout, "on-timeout", "", "action when the idle timeout expires: kill or pause (default: unchanged)")
	c.Flags().BoolVar(&autoResume, "auto-resume", false, "resume the paused sandbox on traffic, and after its timeout also on commands, files and SSH (default: unchanged)")
	return c
}

// formatExpiry returns the time at which a sandbox's idle timeout expires.
func formatExpiry(s client.Sandbox) string { return cmp.Or(s.EndAt, "never") }

func refreshCommand(a *cli.App) *cobra.Command {
	var d cli.TimeoutFlag
	c := &cobra.Command{
		Use: "refresh SANDBOX", Short: "Restart a sandbox's idle timer", Args: cli.Args(1, 1),
		Example: "  paddock sandbox refresh $id --duration 30m",
		RunE: a.RunWithSandbox(func(c *cobra.Command, api *client.Client, args []string) error {
			s, err := api.RefreshSandbox(c.Context(), client.RefreshRequest{SandboxID: args[0], Duration: a.Seconds(d.Duration)})
			return a.ShowResult(s, err, func(w io.Writer) { cli.Printf(w, "%v\n", formatExpiry(*s)) })
		}),
	}
	c.Flags().Var(&d, "duration", "keep the sandbox running for at least this long from now, up to 1h (default: its idle timeout)")
	return c
}

func updateCommand(a *cli.App) *cobra.Command {
	var network cli.NetworkFlags
	var add []string
	var ports []int32
	var labels map[string]string
	c := &cobra.Command{
		Use: "update SANDBOX", Short: "Change a sandbox's network policy, ports or labels", Args: cli.Args(1, 1),
		Long: `Change a sandbox's network policy, exposed ports or labels. A new policy replaces the previous one,
including its rules that inject secrets. The denials stay unless you pass --deny-out, which may be ''.
New ports or labels replace all previous ones.
To allow one more destination and keep the rest of the policy, use --add-allow-out.`,
		Example: `  paddock sandbox update $id --port 8080 -l team=ml
  paddock sandbox update $id --allow-out '*.example.com'`,
		RunE: func(c *cobra.Command, args []string) error {
			r := client.SandboxUpdateRequest{Network: network.Config(a, c)}
			if c.Flags().Changed("port") {
				r.Ports = &ports
			}
			if labels != nil {
				r.Labels = &labels
			}
			if r.Network != nil && len(add) > 0 {
				return fault.New(fault.InvalidInput, "--add-allow-out keeps the policy, and the other network flags replace it: use one or the other")
			}
			if r.Network == nil && len(add) == 0 && r.Ports == nil && r.Labels == nil {
				return fault.New(fault.InvalidInput, "nothing to change: pass at least one flag")
			}
			return a.WithSandbox(c.Context(), args[0], func(api *client.Client, id string) error {
				r.SandboxID = id
				s, err := updateSandbox(c.Context(), a, api, r, add)
				return a.ShowResult(s, err, func(w io.Writer) { printSandbox(w, *s) })
			})
		},
	}
	c.Flags().StringSliceVar(&add, "add-allow-out", nil, "like --allow-out, but keep the rest of the current policy")
	c.Flags().Int32SliceVar(&ports, "port", nil, "port to expose")
	cli.PairFlag(c.Flags(), &labels, "label", "l", "label")
	network.AddTo(c)
	network.AddInjectTo(c)
	return c
}

func rotateCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use: "rotate-tokens SANDBOX...", Short: "Replace the guest and traffic tokens of sandboxes", Args: cli.Args(1, -1),
		Long: `Replace the guest and traffic tokens of running or paused sandboxes. The old tokens, URLs signed
with them and connections made with them stop working. Processes keep running. With -o json, the
output has the new tokens.`,
		Example: "  paddock sandbox rotate-tokens $id -o json",
		RunE: a.RunWithClient(func(c *cobra.Command, api *client.Client, args []string) error {
			return cli.ShowEachSandbox(c.Context(), a, api, args, func(id string) (*client.Sandbox, error) {
				s, err := api.RotateSandboxTokens(c.Context(), client.RotateTokensRequest{SandboxID: id})
				if err == nil {
					cli.Printf(a.Stderr, "tokens rotated: %s\n", id)
				}
				return s, err
			})
		}),
	}
}
