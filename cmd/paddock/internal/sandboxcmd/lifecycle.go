package sandboxcmd

import (
	"io"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/cubeapi"
	"github.com/paddock-dev/paddock/internal/fault"
)

// memoryFlag adds --memory. The returned function yields nil if the flag is unset, which lets the
// server decide.
func memoryFlag(c *cobra.Command) func() *bool {
	var memory bool
	c.Flags().BoolVar(&memory, "memory", true, "keep the memory, too, so that programs go on where they were; unset: where the runtime can")
	return func() *bool {
		if !c.Flags().Changed("memory") {
			return nil
		}
		return &memory
	}
}

func pauseCommand(a *cli.App) *cobra.Command {
	var memory func() *bool
	c := &cobra.Command{Use: "pause SANDBOX...", Short: "Keep sandboxes on disk and free their CPU and memory", Args: cli.Args(1, -1), RunE: func(c *cobra.Command, args []string) error {
		return a.WithClient(func(api *cubeapi.Client) error {
			return cli.ForEach(args, func(id string) error {
				s, err := api.Pause(c.Context(), cubeapi.PauseRequest{SandboxID: id, Memory: memory()})
				if err != nil {
					return err
				}
				cli.Printf(a.Stderr, "sandbox paused: %s, %d MiB kept\n", id, s.KeptBytes>>20)
				if !s.Memory && memory() == nil {
					a.Warnf("only the files of %s are saved; its processes have ended", id)
				}
				return nil
			})
		})
	}}
	memory = memoryFlag(c)
	return c
}

func resumeCommand(a *cli.App) *cobra.Command {
	var timeout cli.TimeoutFlag
	var filesOnly bool
	c := &cobra.Command{Use: "resume SANDBOX...", Short: "Bring paused sandboxes back", Args: cli.Args(1, -1), RunE: func(c *cobra.Command, args []string) error {
		return a.WithClient(func(api *cubeapi.Client) error {
			return cli.ForEach(args, func(id string) error {
				r := cubeapi.ResumeRequest{SandboxID: id, FilesOnly: filesOnly}
				if c.Flags().Changed("timeout") {
					n := a.Seconds(timeout.Duration)
					r.Timeout = &n
				}
				s, err := api.Resume(c.Context(), r)
				if err == nil {
					cli.Printf(a.Stderr, "sandbox resumed: %s on %s\n", id, s.HostID)
				}
				return err
			})
		})
	}}
	c.Flags().Var(&timeout, "timeout", "how long it may be idle from now on, such as 15m or 1d; never: no timeout; unset: as before")
	c.Flags().BoolVar(&filesOnly, "files-only", false, "start from the saved files and discard the saved memory, so that programs start again; for a memory image that cannot be restored")
	return c
}

func timeoutCommand(a *cli.App) *cobra.Command {
	var onTimeout string
	var autoResume bool
	c := &cobra.Command{
		Use: "timeout SANDBOX DURATION", Short: "Say how long nobody may use a sandbox", Args: cli.Args(2, 2),
		Long: "Say how long nobody may use a sandbox, such as 15m: each use begins it anew. never ends it, 0 is over at once.",
		RunE: func(c *cobra.Command, args []string) error {
			var timeout cli.TimeoutFlag
			if err := timeout.Set(args[1]); err != nil {
				return fault.New(fault.InvalidInput, "duration %q: %v", args[1], err)
			}
			r := cubeapi.TimeoutRequest{SandboxID: args[0], OnTimeout: onTimeout, Timeout: a.Seconds(timeout.Duration)}
			if c.Flags().Changed("auto-resume") {
				r.AutoResume = &autoResume
			}
			return a.WithClient(func(api *cubeapi.Client) error {
				s, err := api.SetTimeout(c.Context(), r)
				if err != nil {
					return err
				}
				return a.Show(s, func(w io.Writer) { cli.Printf(w, "%v\n", formatExpiry(*s)) })
			})
		},
	}
	c.Flags().StringVar(&onTimeout, "on-timeout", "", "what becomes of it then: kill or pause; unset: as before")
	c.Flags().BoolVar(&autoResume, "auto-resume", false, "traffic wakes it when it is paused; unset: as before")
	return c
}

// formatExpiry returns the time at which a sandbox's idle timeout expires.
func formatExpiry(s cubeapi.Sandbox) string {
	if s.EndAt == "" {
		return "never"
	}
	return s.EndAt
}

func refreshCommand(a *cli.App) *cobra.Command {
	var d cli.TimeoutFlag
	c := &cobra.Command{Use: "refresh SANDBOX", Short: "Count as a use of a sandbox", Args: cli.Args(1, 1), RunE: func(c *cobra.Command, args []string) error {
		return a.WithClient(func(api *cubeapi.Client) error {
			s, err := api.Refresh(c.Context(), cubeapi.RefreshRequest{SandboxID: args[0], Duration: a.Seconds(d.Duration)})
			if err != nil {
				return err
			}
			return a.Show(s, func(w io.Writer) { cli.Printf(w, "%v\n", formatExpiry(*s)) })
		})
	}}
	c.Flags().Var(&d, "for", "it does not end before so long from now, 1h at most; unset: its timeout")
	return c
}

func updateCommand(a *cli.App) *cobra.Command {
	var network cli.NetworkFlags
	var ports []int32
	var labels map[string]string
	c := &cobra.Command{
		Use: "update SANDBOX", Short: "Change what a sandbox may reach, its ports, or its labels", Args: cli.Args(1, 1),
		Long: "Change what a sandbox may reach, its ports, or its labels. What is given takes the place of all that was said of it before.",
		RunE: func(c *cobra.Command, args []string) error {
			r := cubeapi.SandboxUpdateRequest{SandboxID: args[0], Network: network.Config(a, c)}
			if c.Flags().Changed("port") {
				r.Ports = &ports
			}
			if labels != nil {
				r.Labels = &labels
			}
			if r.Network == nil && r.Ports == nil && r.Labels == nil {
				return fault.New(fault.InvalidInput, "nothing to change: name a flag")
			}
			return a.WithClient(func(api *cubeapi.Client) error {
				s, err := api.Update(c.Context(), r)
				if err != nil {
					return err
				}
				return a.Show(s, func(w io.Writer) { printSandbox(w, *s) })
			})
		},
	}
	c.Flags().Int32SliceVar(&ports, "port", nil, "port that others may reach")
	a.PairFlags(c.Flags(), &labels, "label", "l", "label")
	network.AddTo(c)
	return c
}
