package sandboxcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/fault"
)

const (
	// Interactive commands get the longer timeout.
	execTimeout, inputTimeout = time.Minute, 24 * time.Hour
	signalTimeout             = 5 * time.Second
	// brokenPipeGrace is the time between SIGPIPE and SIGKILL for a command whose output is closed.
	brokenPipeGrace = time.Second
)

// signalStatus returns the shell's exit status for a process killed by signal n.
func signalStatus(n int) cli.ExitStatus { return cli.ExitStatus(128 + n) }

func execCommand(a *cli.App) *cobra.Command {
	var r client.ExecRequest
	var env cli.EnvFlags
	var timeout time.Duration
	var interactive, onTerminal, detach bool
	c := &cobra.Command{
		Use: "exec SANDBOX -- COMMAND [ARG...]", Short: "Run a command in a sandbox", Args: cli.Args(2, -1),
		Long: `Run a command in a sandbox and exit with its status, or with 128 plus the number of the signal
that killed it. Signals, including Ctrl-C, are forwarded to the command. The command is
terminated if its output pipe is closed. If the connection is lost, the command keeps running,
and paddock reconnects for up to two minutes.

With -it the command runs on a terminal of the same size as yours, as a shell needs. With -d it
runs in the background and its process ID is printed. Its output is then not in "paddock sandbox
logs", and only the SDKs can read its last 256 KiB: to keep all of it, redirect it to a file.`,
		Example: `  paddock sandbox exec $id -- sh -c 'echo $HOME'
  paddock sandbox exec -it $id -- sh
  echo hello | paddock sandbox exec -i $id -- wc -c
  paddock sandbox exec -d $id -- sh -c 'make serve >/tmp/serve.log 2>&1'`,
		RunE: func(c *cobra.Command, args []string) (err error) {
			r.Command = args[1:]
			if err := a.CheckTakenFlags(r.Command); err != nil {
				return err
			}
			if r.Envs, err = env.Values(a); err != nil {
				return err
			}
			var stdin io.Reader
			if interactive {
				stdin = a.Stdin
				if !c.Flags().Changed("timeout") {
					timeout = inputTimeout
				}
			}
			if err := cli.RequireUTF8("the command, an argument or --cwd", append([]string{r.Cwd}, r.Command...)...); err != nil {
				return err
			}
			r.TimeoutMS = max(1, cmp.Or(timeout, inputTimeout).Milliseconds())
			switch {
			case timeout < 0:
				return fault.New(fault.InvalidInput, "--timeout %s: must not be negative", timeout)
			case timeout > inputTimeout && !detach:
				return fault.New(fault.InvalidInput, "--timeout %s: at most 24h; for a command without a limit use --detach", timeout)
			case onTerminal && !interactive:
				return fault.New(fault.InvalidInput, "-t requires -i")
			case detach && interactive:
				return fault.New(fault.InvalidInput, "-d cannot be combined with -i")
			case detach && timeout > 0 && c.Flags().Changed("timeout"):
				return fault.New(fault.InvalidInput, "-d cannot be combined with --timeout; to limit the command, run it under timeout(1)")
			}
			return a.WithSandbox(c.Context(), args[0], func(api *client.Client, id string) error {
				if r.SandboxID = id; detach {
					return runDetached(c.Context(), a, api, r)
				}
				return runAttached(c.Context(), a, api, r, stdin, onTerminal)
			})
		},
	}
	cli.RefuseLateHelp(c)
	f := c.Flags()
	env.AddTo(f)
	addProcessFlags(f, &r)
	f.DurationVar(&timeout, "timeout", execTimeout, "kill the command after this time; 0 means the maximum of 24h, which is also the default with -i")
	f.BoolVarP(&interactive, "stdin", "i", false, "pass standard input to the command while it runs")
	f.BoolVarP(&onTerminal, "tty", "t", false, "run the command on a terminal; requires -i")
	f.BoolVarP(&detach, "detach", "d", false, "run the command in the background and print its process ID")
	return c
}

// addProcessFlags adds the flags for a command's directory and user.
func addProcessFlags(f *pflag.FlagSet, r *client.ExecRequest) {
	f.StringVarP(&r.Cwd, "cwd", "w", "", "working directory; a relative one starts at the sandbox's, and ~ is the user's home")
	cli.AliasFlag(f, "cwd", "workdir")
	f.StringVarP(&r.User, "user", "u", "", "user, as NAME, UID or UID:GID (default: the image's USER, else root)")
}

// explainNotFound suggests a shell if a command that does not exist looks like a line for one.
func explainNotFound(err error, command []string) error {
	if !errors.Is(err, fault.CommandNotFound) || command[0] != "cd" && command[0] != "source" && !strings.ContainsAny(command[0], " \t\n|&;<>$=") {
		return err
	}
	line := strings.ReplaceAll(strings.Join(command, " "), "'", `'\''`)
	return cli.WithRemedy(err, "no shell reads the command; to use one, end the line with: -- sh -c '"+line+"'")
}

// runDetached starts a command and prints its process ID.
func runDetached(ctx context.Context, a *cli.App, api *client.Client, r client.ExecRequest) error {
	pid, err := api.StartProcess(ctx, r)
	if pid != 0 {
		cli.Printf(a.Stdout, "%v\n", pid)
		if cli.IsTerminal(a.Stdout) {
			cli.Printf(a.Stderr, "its output is not shown; to keep it, redirect it: sh -c 'COMMAND >FILE 2>&1'\n")
		}
	}
	return explainNotFound(err, r.Command)
}

// Attach runs a command with this process's streams, as `sandbox exec -i` does.
func Attach(ctx context.Context, a *cli.App, r client.ExecRequest, onTerminal bool) error {
	r.TimeoutMS = inputTimeout.Milliseconds()
	return a.WithClient(func(api *client.Client) error { return runAttached(ctx, a, api, r, a.Stdin, onTerminal) })
}

func isNullDevice(r io.Reader) bool {
	f, ok := r.(*os.File)
	if !ok {
		return false
	}
	info, err := f.Stat()
	null, nullErr := os.Stat(os.DevNull)
	// On Windows, all devices and pipes have the same identity.
	return runtime.GOOS != "windows" && err == nil && nullErr == nil && os.SameFile(info, null)
}

// runAttached runs a command with this process's streams. stdin may be nil.
func runAttached(outer context.Context, a *cli.App, api *client.Client, r client.ExecRequest, stdin io.Reader, onTerminal bool) (err error) {
	if outer.Err() != nil {
		return signalStatus(int(syscall.SIGINT)) // interrupted before the command started
	}
	var t *terminal
	if onTerminal {
		if t, err = openTerminal(a); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, t.close()) }()
		r.Terminal = new(t.size())
	} else if isNullDevice(stdin) {
		stdin = nil // the command gets /dev/null too, and not an empty pipe
	}
	// From here on, signals are forwarded to the command and must not stop this process.
	ctx, cancel := context.WithCancelCause(context.WithoutCancel(outer))
	defer cancel(nil)
	s := &session{api: api, sandbox: r.SandboxID, stderr: a.Stderr, cancel: cancel, signals: make(chan os.Signal, 16), outputClosed: make(chan struct{})}
	// With a SIGPIPE handler, a write to a closed pipe returns an error. Without one, it would kill
	// this process and leave the command running.
	signal.Notify(s.signals, syscall.SIGPIPE)
	for local := range linuxSignals {
		signal.Notify(s.signals, local)
	}
	defer signal.Stop(s.signals)
	var forwarders sync.WaitGroup
	forwarders.Go(func() { s.forwardSignals(ctx) })
	if t != nil {
		forwarders.Go(func() { t.forwardResizes(ctx, s) })
	}
	notice := &reconnectNotice{stderr: a.Stderr, raw: t != nil}
	if t != nil {
		stdin = notice.watchKeys(stdin, func() { cancel(signalStatus(int(syscall.SIGINT))) })
	}
	exit, err := api.ExecWithStreams(ctx, r, client.ExecStreams{
		Stdin: stdin, Stdout: &outputWriter{s: s, w: a.Stdout}, Stderr: &outputWriter{s: s, w: a.Stderr},
		Started:      func(pid uint32) { notice.end(true); s.pid.Store(pid) },
		AwaitingGPU:  sync.OnceFunc(func() { notice.announce("Waiting for a GPU; this does not count toward the timeout.") }),
		Reconnecting: notice.begin, Attached: func(client.ExecPosition) { notice.end(true) },
	})
	notice.end(false)
	cancel(err)
	forwarders.Wait()
	return explainNotFound(s.exitError(context.Cause(ctx), exit, err), r.Command)
}

// session is one running command.
type session struct {
	api     *client.Client
	sandbox string
	stderr  io.Writer
	cancel  context.CancelCauseFunc
	signals chan os.Signal
	pid     atomic.Uint32 // 0 until the command runs

	once         sync.Once
	outputClosed chan struct{} // closed when the output has no reader
	outputErr    error         // valid once outputClosed is closed
}

// outputWriter is one of the command's output streams. After a write fails it discards the rest, so
// that the session can wait for the command to exit.
type outputWriter struct {
	s *session
	w io.Writer
}

func (o *outputWriter) Write(b []byte) (int, error) {
	if len(b) == 0 {
		return 0, nil
	}
	select {
	case <-o.s.outputClosed:
	default:
		if _, err := o.w.Write(b); err != nil {
			o.s.once.Do(func() { o.s.outputErr = err; close(o.s.outputClosed) })
		}
	}
	return len(b), nil
}

// forwardSignals forwards signals until ctx is done. If forwarding fails it cancels the session, so
// that the user can interrupt an unresponsive sandbox.
func (s *session) forwardSignals(ctx context.Context) {
	outputClosed, force := s.outputClosed, (<-chan time.Time)(nil)
	for {
		n := syscall.SIGKILL
		select {
		case <-ctx.Done():
			return
		case <-force:
		case <-outputClosed:
			outputClosed, force, n = nil, time.After(brokenPipeGrace), syscall.SIGPIPE
		case got := <-s.signals:
			var ok bool
			if n, ok = linuxSignals[got]; !ok {
				continue // SIGPIPE: outputWriter handles the failed write
			}
		}
		if err := s.signal(ctx, n); err != nil {
			s.cancel(errors.Join(signalStatus(int(n)), err))
			return
		}
	}
}

// signal sends a signal to the command. It succeeds if the command has already exited, or exits
// during the call.
func (s *session) signal(ctx context.Context, n syscall.Signal) error {
	pid := s.pid.Load()
	if pid == 0 {
		return errors.New("the command has not started yet")
	}
	bound, cancel := context.WithTimeout(ctx, signalTimeout)
	defer cancel()
	err := s.api.SignalProcess(bound, s.sandbox, pid, int(n))
	if err == nil || errors.Is(err, fault.NotFound) || ctx.Err() != nil {
		return nil
	}
	cli.Printf(s.stderr, "Failed to forward the signal; the command may still be running: %v\n", err)
	return err
}

// exitError converts the command's result to this process's exit status.
func (s *session) exitError(cause error, exit client.ExecExit, err error) error {
	var status cli.ExitStatus
	select {
	case <-s.outputClosed:
		if !brokenPipe(s.outputErr) && !errors.Is(s.outputErr, io.ErrClosedPipe) {
			return fmt.Errorf("write the command's output: %w", s.outputErr)
		}
		return signalStatus(int(syscall.SIGPIPE))
	default:
	}
	switch {
	case err != nil && errors.As(cause, &status):
		return status
	case errors.Is(err, fault.OutputLost) && (exit.Code != 0 || exit.Signal != ""):
		cli.Printf(s.stderr, "%v\n", err) // the command's own failure is the exit status
	case err != nil:
		return err
	case exit.Signal != "":
		cli.Printf(s.stderr, "terminated by signal: %s\n", exit.Signal)
	}
	if exit.Reason != "" { // a command can succeed although some of its processes were killed
		cli.Printf(s.stderr, "%v\n", exit.Reason)
	}
	switch {
	case exit.Signal != "":
		return signalStatus(exit.SignalNumber)
	case exit.Code != 0:
		return cli.ExitStatus(exit.Code)
	}
	return nil
}
