package sandboxcmd

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/periodic"
)

const (
	// abandonedAfter is the idle timeout of a sandbox of `sandbox run`. An attached command counts as
	// activity, and the timeout outlasts the two minutes in which a client may reconnect.
	abandonedAfter  = 3 * time.Minute
	refreshInterval = 15 * time.Second
	cleanupTimeout  = time.Minute
)

// runner holds the command line of `paddock sandbox run`.
type runner struct {
	app       *cli.App
	spec      specFlags
	create    client.SandboxCreateRequest
	resources client.ResourceSpec
	source    []string // the template or snapshot; empty with --image

	exec                            client.ExecRequest
	entrypoint                      *string // replaces the image's, unless it is nil
	timeout                         time.Duration
	interactive, onTerminal, remove bool
}

func runCommand(a *cli.App) *cobra.Command {
	r := &runner{app: a}
	c := &cobra.Command{
		Use: "run TEMPLATE|SNAPSHOT [-- COMMAND [ARG...]]", Short: "Run a command in a new sandbox, and delete the sandbox", Args: r.parseArgs,
		Long: `Create a sandbox, run a command in it, delete the sandbox, and exit with the command's status.
Without a command or --image, open a shell. Signals, including Ctrl-C, are forwarded to the command, as by
"paddock sandbox exec". Flags after the command's first word are the command's.

With --image, this acts as "docker run --rm": your command replaces the image's CMD, and is passed
to its ENTRYPOINT. Without a command, the image's CMD runs. A template's start command instead runs
beside your command.

If paddock is killed or loses its connection for good, the sandbox is deleted three minutes later.`,
		Example: `  paddock sandbox run base -- python3 -c 'print(6 * 7)'
  paddock sandbox run base --allow-out pypi.org --env-file .env
  paddock sandbox run -i --image python:3.13 -- python3 - < script.py`,
		RunE: func(c *cobra.Command, _ []string) error {
			if err := r.prepare(c); err != nil {
				return err
			}
			return a.WithClient(func(api *client.Client) error { return r.run(c, api) })
		},
	}
	f := c.Flags()
	f.SetInterspersed(false)
	r.spec.addTo(a, c, &r.create, &r.resources)
	addNameFlag(c, &r.create)
	addProcessFlags(f, &r.exec)
	f.Lookup("cwd").Usage = "working directory, which is created if it is missing"
	f.DurationVar(&r.timeout, "timeout", inputTimeout, "kill the command after this time; 0 means the maximum")
	f.BoolVarP(&r.interactive, "stdin", "i", false, "pass standard input to the command while it runs")
	f.BoolVarP(&r.onTerminal, "tty", "t", false, "run the command on a terminal; requires -i")
	f.Func("entrypoint", "with --image, run this `program` instead of the image's ENTRYPOINT and CMD; \"\" runs your command alone", func(program string) error {
		r.entrypoint = &program
		return nil
	})
	f.BoolVar(&r.remove, "rm", true, "")
	f.Lookup("rm").Hidden = true // Docker's flag for what this command always does
	return c
}

// parseArgs separates the source from the command. Cobra has stopped at the first argument, so it also parses
// the flags between the two.
func (r *runner) parseArgs(c *cobra.Command, args []string) error {
	f := c.Flags()
	if r.exec.Command = args; r.create.Image != "" {
		return nil
	}
	if len(args) == 0 || f.ArgsLenAtDash() == 0 {
		return &fault.Error{Code: fault.InvalidInput, Message: c.CommandPath() + " needs a template, a snapshot or --image", Remedy: "name one before the command; `paddock tpl list` shows the templates"}
	}
	if err := f.Parse(args[1:]); err != nil {
		return c.FlagErrorFunc()(c, err)
	}
	if f.Changed("help") {
		return pflag.ErrHelp
	}
	r.source, r.exec.Command = args[:1], f.Args()
	return r.spec.source.args(c, r.source)
}

// prepare completes both requests, so that a bad command line creates nothing.
func (r *runner) prepare(c *cobra.Command) error {
	if len(r.exec.Command) == 0 && r.create.Image == "" {
		r.exec.Command, r.interactive, r.onTerminal = DefaultShell(), true, r.onTerminal || HasTerminal(r.app)
	}
	switch {
	case !r.remove:
		return &fault.Error{Code: fault.InvalidInput, Message: "--rm=false: this command always deletes its sandbox", Remedy: "use `paddock sandbox create`, and then `paddock sandbox exec`"}
	case r.entrypoint != nil && r.create.Image == "":
		return fault.New(fault.InvalidInput, "--entrypoint requires --image")
	case r.timeout < 0 || r.timeout > inputTimeout:
		return fault.New(fault.InvalidInput, "--timeout %s: must be 0 to 24h", r.timeout)
	case r.onTerminal && !r.interactive:
		return fault.New(fault.InvalidInput, "-t requires -i")
	case r.onTerminal && !cli.IsTerminal(r.app.Stdin):
		return errNoTerminal
	case r.interactive && r.spec.source.passwordIn:
		return fault.New(fault.InvalidInput, "--registry-password-stdin leaves no input for a shell or for -i")
	}
	if err := cli.RequireUTF8("the command, an argument or --cwd", append([]string{r.exec.Cwd}, r.exec.Command...)...); err != nil {
		return err
	}
	r.exec.TimeoutMS = max(1, cmp.Or(r.timeout, inputTimeout).Milliseconds())
	r.create.RequestID = "run-" + strings.ToLower(rand.Text())
	r.create.Timeout, r.create.OnTimeout = new(client.Seconds(abandonedAfter)), client.OnTimeoutKill
	r.create.Throwaway = true
	if err := r.spec.apply(r.app, c, r.source); err != nil || r.create.Image == "" {
		return err
	}
	if len(r.create.Containers) == 0 {
		r.create.Containers = []client.Container{{}}
	}
	r.create.Containers[0].NoStart = true
	return nil
}

func (r *runner) run(c *cobra.Command, api *client.Client) error {
	ctx := c.Context()
	uninterrupted, received := context.WithoutCancel(ctx), make(chan os.Signal, 1)
	signal.Notify(received, syscall.SIGTERM)
	defer signal.Stop(received)
	creating := ctx
	if !signal.Ignored(syscall.SIGHUP) { // it is under nohup
		var release context.CancelFunc
		creating, release = signal.NotifyContext(ctx, syscall.SIGHUP)
		defer release()
	}
	var created client.SandboxResponse
	err := r.spec.send(c, api, func() (err error) {
		defer showProgress(ctx, r.app, api, r.create)()
		created, err = api.CreateSandbox(creating, r.create)
		return err
	})
	if err != nil {
		if creating.Err() == nil {
			return err
		}
		// The master may have created the sandbox already. If this fails too, its timeout deletes it.
		bounded, cancel := context.WithTimeout(uninterrupted, signalTimeout)
		defer cancel()
		_ = api.DeleteSandboxByRequestID(bounded, r.create.RequestID)
		switch {
		case len(received) > 0:
			return signalStatus(int(syscall.SIGTERM))
		case ctx.Err() == nil:
			return signalStatus(int(syscall.SIGHUP))
		}
		return signalStatus(int(syscall.SIGINT))
	}
	r.exec.SandboxID = created.SandboxID
	defer r.delete(uninterrupted, api)
	if created.Sandbox != nil {
		warnUnreachable(r.app, created.Sandbox)
	}
	if r.create.Image != "" {
		if r.exec.Command, err = r.imageCommand(ctx, api, created.Sandbox.TemplateID); err != nil && ctx.Err() == nil {
			return err
		}
	}
	if err := r.createWorkdir(ctx, api); err != nil && ctx.Err() == nil { // runAttached reports an interrupt
		return err
	}
	if r.hasDeadline(ctx, api) {
		defer periodic.Start(uninterrupted, refreshInterval, func(ctx context.Context) {
			_, _ = api.RefreshSandbox(ctx, client.RefreshRequest{SandboxID: created.SandboxID}) // the command reports an outage
		})()
	}
	var stdin io.Reader
	if r.interactive {
		stdin = r.app.Stdin
	}
	return runAttached(ctx, r.app, api, r.exec, stdin, r.onTerminal)
}

// createWorkdir creates the directory of --cwd for the command's user, if it is missing. In a new sandbox, nothing else could have.
func (r *runner) createWorkdir(ctx context.Context, api *client.Client) error {
	if r.exec.Cwd == "" {
		return nil
	}
	files := api.FilesAs(r.exec.User).With(client.WithWarningHandler(nil))
	if _, err := files.ListDirectory(ctx, r.exec.SandboxID, r.exec.Cwd, ""); !errors.Is(err, fault.FileNotFound) {
		return nil // the command reports anything else that is wrong with the path
	}
	emptyTar := make([]byte, 1024) // extracting it only creates the target, and needs no mkdir in the image
	if err := files.WriteArchive(ctx, r.exec.SandboxID, r.exec.Cwd, bytes.NewReader(emptyTar)); err != nil {
		return fmt.Errorf("create the working directory: %w", err)
	}
	return nil
}

// hasDeadline reports whether the sandbox may have inherited E2B's kind of timeout, which a command does not postpone.
func (r *runner) hasDeadline(ctx context.Context, api *client.Client) bool {
	if r.create.SnapshotID == "" {
		return false
	}
	s, err := api.GetSandbox(ctx, r.exec.SandboxID)
	return err != nil || s != nil && s.E2B != nil
}

// delete only warns of a failure, because the exit status is the command's.
func (r *runner) delete(ctx context.Context, api *client.Client) {
	ctx, cancel := context.WithTimeout(ctx, cleanupTimeout)
	defer cancel()
	if err := api.DeleteSandbox(ctx, r.exec.SandboxID); err != nil && !errors.Is(err, fault.SandboxNotFound) && !errors.Is(err, fault.SandboxGone) {
		r.app.Warnf("the sandbox may remain, until its timeout or `paddock sandbox delete %s`: %v", r.exec.SandboxID, err)
	}
}
