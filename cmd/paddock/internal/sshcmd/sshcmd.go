// Package sshcmd implements `paddock sandbox ssh` and `paddock sandbox ssh-config`. The user's own
// OpenSSH speaks to a server that an exec call starts in the sandbox.
package sshcmd

import (
	"cmp"
	"context"
	"errors"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/runcmd"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

const (
	// defaultUser stands for the user that exec or `run shell` would choose, since ssh always sends a name.
	defaultUser = "default"
	// connectionLimit is the longest timeout of an exec call.
	connectionLimit = 24 * time.Hour
	maxServerError  = 4 << 10

	homeFlag  = "home"
	homeUsage = "in a run, start sessions and resolve relative paths in the user's home instead of the checkout, as editors expect"
)

// serverCommand starts the SSH server of a sandbox's guest. A further argument replaces the user's home
// as the directory of sessions.
var serverCommand = []string{"/.paddock/guest", "--serve-ssh"}

// Commands returns the commands that belong below `paddock sandbox`.
func Commands(a *cli.App) []*cobra.Command { return []*cobra.Command{sshCommand(a), configCommand(a)} }

func sshCommand(a *cli.App) *cobra.Command {
	var user string
	var stdio, home bool
	c := &cobra.Command{
		Use: "ssh [USER@]SANDBOX|RUN [-- [SSH-OPTION...] [COMMAND...]]", Short: "Connect to a sandbox or a run with SSH", Args: cli.Args(1, -1),
		Long: `Connect to a sandbox, or to a run in progress, with this machine's ssh, and exit with its status.
Your API key is the only credential, and the image needs no SSH server. A run is entered as the
agent's user, in its checkout. For scp, rsync and editors, see "paddock sandbox ssh-config".`,
		Example: `  paddock sandbox ssh $id
  paddock sandbox ssh root@dev -- uname -a
  paddock sandbox ssh $id -- -N -L 8080:localhost:3000`,
		RunE: func(c *cobra.Command, args []string) error {
			host := args[0]
			if at := strings.LastIndexByte(host, '@'); at >= 0 {
				user, host = host[:at], host[at+1:]
			}
			if stdio && len(args) > 1 {
				return fault.New(fault.InvalidInput, "--stdio takes no command")
			}
			name, _, _ := strings.Cut(host, ".")
			request, err := serverRequest(c.Context(), a, name, user, home)
			if err != nil {
				return err
			}
			if stdio {
				// Ctrl-C is for ssh, or for sftp, which keeps its connection. The input ends when ssh exits.
				signal.Ignore(os.Interrupt)
				return serve(c.Context(), a, request, a.Stdin, a.Stdout)
			}
			// A trial connection fails with the error's own exit status, where ssh would exit with 255.
			if err := serve(c.Context(), a, request, nil, nil); err != nil {
				return err
			}
			return runSSH(c, a, cmp.Or(user, defaultUser), name, args[1:])
		},
	}
	c.Flags().StringVarP(&user, "user", "u", "", "user, as NAME, UID or UID:GID (default: the image's USER, else root; in a run, the agent's)")
	c.Flags().BoolVar(&stdio, "stdio", false, "carry the SSH protocol on standard input and output, as a ProxyCommand")
	c.Flags().BoolVar(&home, homeFlag, false, homeUsage)
	a.AddWorkspaceFlags(c)
	c.SetFlagErrorFunc(func(_ *cobra.Command, err error) error {
		return &fault.Error{
			Code: fault.InvalidInput, Message: "command line", Cause: err,
			Remedy: "put -- before the options of ssh and the command, as in `paddock sandbox ssh ID -- uname -a`",
		}
	})
	return c
}

// serverRequest returns the exec request that starts the SSH server in the named sandbox or run.
func serverRequest(ctx context.Context, a *cli.App, name, user string, home bool) (r client.ExecRequest, err error) {
	if user == defaultUser {
		user = ""
	}
	// Some names and ends of IDs have the form of a run's ID. A sandbox comes first.
	if !a.OnlyCloudGiven() || !runcmd.IsID(name) { // otherwise the key may not be for the master that this would ask
		err = a.WithSandbox(ctx, name, func(_ *client.Client, id string) error {
			r = client.ExecRequest{SandboxID: id, Command: serverCommand, User: user}
			return nil
		})
		if noSandbox := errors.Is(err, fault.SandboxNotFound) || errors.Is(err, fault.Unsupported) || sandbox.CheckReference(name) != nil; !noSandbox || !runcmd.IsID(name) {
			return r, err
		}
	}
	command := serverCommand
	if !home {
		command = append(slices.Clone(serverCommand), ".")
	}
	if r, err = runcmd.ShellRequest(ctx, a, name, command); user != "" {
		r.User, r.Command, r.Envs = user, command, nil // another user must not write to the agent's home
	}
	if errors.Is(err, fault.NotFound) {
		err = &fault.Error{Code: fault.NotFound, Message: name + " is neither a sandbox nor a run", Remedy: "pass a name or an ID that `paddock sandbox list` or `paddock run list` shows"}
	}
	if home {
		r.Cwd = "/" // without a home, uploads must still stay out of the checkout
	}
	return r, err
}

// serve runs the SSH server on the given streams, which may be nil, until the connection ends.
func serve(ctx context.Context, a *cli.App, r client.ExecRequest, in io.Reader, out io.Writer) error {
	return a.WithClient(func(api *client.Client) error {
		var stderr boundedText
		r.TimeoutMS = connectionLimit.Milliseconds()
		exit, err := api.ExecWithStreams(ctx, r, client.ExecStreams{Stdin: in, Stdout: out, Stderr: &stderr, DisableReattach: true})
		switch {
		case errors.Is(err, fault.SandboxNotReady):
			state, _, _ := strings.Cut(fault.DetailOf(err).Message, ": "+fault.SandboxNotReady.Name)
			return &fault.Error{Code: fault.SandboxNotReady, Message: state, Remedy: "if it is paused, run `paddock sandbox resume " + r.SandboxID + "`"}
		case errors.Is(err, fault.InvalidInput) && r.User != "" && strings.Contains(err.Error(), "invalid username"):
			return &fault.Error{
				Code: fault.InvalidInput, Message: "sandbox " + r.SandboxID + " has no user " + strconv.Quote(r.User),
				Remedy: "connect as " + defaultUser + "@, or as a user of the image; if you named none, check the User lines of your ssh configuration",
			}
		case err != nil:
			return err
		case strings.Contains(string(stderr), "flag provided but not defined"):
			return fault.New(fault.GuestOutdated, "the guest of sandbox %s has no SSH server", r.SandboxID)
		case exit.Code != 0 || exit.Signal != "":
			return &fault.Error{
				Code: fault.RuntimeFailed, Message: "the SSH server in sandbox " + r.SandboxID + " ended", Remedy: "connect again",
				Cause: errors.New(cmp.Or(exit.Reason, exit.Signal, strings.TrimSpace(string(stderr)), "it reported no error")),
			}
		}
		return nil
	})
}

// boundedText keeps the start of what is written to it.
type boundedText []byte

func (t *boundedText) Write(b []byte) (int, error) {
	*t = append(*t, b[:min(len(b), maxServerError-len(*t))]...)
	return len(b), nil
}

// runSSH runs this machine's ssh with the options that ssh-config prints.
func runSSH(c *cobra.Command, a *cli.App, user, name string, rest []string) error {
	program, err := exec.LookPath("ssh")
	if err != nil {
		return &fault.Error{Code: fault.ToolMissing, Message: "ssh is not installed", Cause: err, Remedy: "install the OpenSSH client, or use `paddock sandbox exec -it`"}
	}
	options, err := sshOptions(c, user)
	if err != nil {
		return err
	}
	key, err := a.GivenKey()
	if err != nil {
		return err
	}
	var args []string
	for _, option := range options {
		args = append(args, "-o", option)
	}
	// ssh accepts options after the host, too.
	cmd := exec.CommandContext(c.Context(), program, append(append(args, name+"."+defaultDomain), rest...)...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = a.Stdin, a.Stdout, a.Stderr
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) } // lets ssh restore the terminal
	if key != "" {
		cmd.Env = append(os.Environ(), "PADDOCK_API_KEY="+key)
	}
	if err := cmd.Run(); cmd.ProcessState == nil {
		return err
	}
	if status := cmd.ProcessState.ExitCode(); status != 0 {
		return cli.ExitStatus(status & 0xff) // after a signal, -1 becomes ssh's 255
	}
	return nil
}
