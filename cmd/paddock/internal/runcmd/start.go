package runcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client/workspaces"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/gitrepo"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

const maxAttempts = 50

// startFlags are the flags of `paddock run` itself.
type startFlags struct {
	request             workspaces.RunRequest
	cpu, memory, disk   string
	from                string
	setup               setupFlags
	publish             publishFlags
	check               checkFlags
	network             cli.NetworkFlags
	config              configFlags
	timeout, silence    time.Duration
	attempts            int
	interactive, detach bool
	verbose             bool
}

func startCommand(a *cli.App) *cobra.Command {
	var flags startFlags
	c := &cobra.Command{
		Use: "run [flags] PROMPT", Short: "Give an agent a task in a repository, and get a branch back", Args: cobra.ArbitraryArgs,
		Long: `Run an agent on a copy of a repository in a new sandbox. The command shows the agent's messages and
tool calls, then a summary of its changes and the command that fetches them. It exits with 0 only
if the run completed, its work was saved and its --check passed. With -n and --check, one such
attempt is enough. Ctrl-C detaches; the run continues.

The prompt is one argument, or standard input if there is none. A local repository is uploaded with
the branch, the default branch, their tags, submodules and LFS files, but without uncommitted changes.
With -o json, each entry of the thread is printed on one line.

The subcommands accept a run's ID, or a unique part of its beginning or end.`,
		Example: `  paddock run --agent opencode --model m --template base 'Fix the footer'
  paddock run --repo https://github.com/acme/site --ref dev -n 3 'Speed up the build'
  paddock run --setup 'npm ci' --setup-internet 'Fix the failing test'
  paddock run --repo https://github.com/acme/site --pr 'Fix the footer'
  paddock run --setup 'npm ci' --setup-internet --check 'npm test' -n 3 'Upgrade the router'
  paddock run --start 'sudo service postgresql start' --check 'make test' 'Add an index'
  paddock run --devcontainer --setup-internet --mcp-config .mcp.json 'Fix the failing test'
  paddock run --from https://github.com/acme/site/issues/12 'Keep the old URLs working'
  id=$(paddock run --detach --timeout 30m < task.md)
  paddock run --resume $id -i 'Now add a test'`,
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) == 0 && c.Flags().NFlag() == 0 && cli.IsTerminal(a.Stdin) {
				return c.Help()
			}
			if err := cmp.Or(flags.config.checkPath(args), checkPromptArgs(c, args)); err != nil {
				return err
			}
			if err := flags.apply(a, c); err != nil {
				return err
			}
			return withSession(a, func(s session) error { return s.start(c.Context(), flags, args) })
		},
	}
	f, r := c.Flags(), &flags.request
	f.StringVar(&r.Repository, "repo", "", "https URL or local path of the repository (default: the current directory's)")
	f.StringVar(&flags.from, "from", "", "URL of an issue or a pull request to work on; the prompt is then optional, and adds instructions")
	f.StringVar(&r.Ref, "ref", "", "branch or tag to start from (default: the one that is checked out, or a URL's default branch)")
	f.StringVar(&r.Agent, "agent", "", "agent from \"paddock agent list\" (default: the only one)")
	f.StringVar(&r.Model, "model", "", "model from \"paddock model list\" (default: the only one that suits the agent)")
	f.StringVar(&r.Credential, "credential", "", "Git login from \"paddock credential list\" (default: the only one for the URL's host)")
	f.StringVar(&r.Template, "template", "", "template of the sandbox, which must contain git (default: the controller's)")
	f.StringVar(&flags.cpu, "cpu", "", "CPU, such as 500m, unless the template sets it")
	f.StringVar(&flags.memory, "memory", "", "memory, such as 2Gi, unless the template sets it; the default unit is Mi")
	f.StringVar(&flags.disk, "disk", "", "disk size, such as 8Gi; the default unit is Gi (default: the template's)")
	f.DurationVar(&flags.silence, "silence-timeout", 0, "stop the agent if it is silent in a turn for this long; its work so far is saved (default: the controller's, 30m)")
	f.DurationVar(&flags.timeout, "timeout", 0, "stop the agent after this time; its work so far is saved")
	f.Int64Var(&r.TokenBudget, "token-budget", 0, "most input and output tokens that the run may use (default: the model's budget)")
	f.StringVar(&r.Resume, "resume", "", "continue from the work and the conversation of this run, with its settings unless flags replace them")
	f.BoolVar(&r.NoConversation, "no-conversation", false, "with --resume, give the agent the work but not the earlier conversation")
	f.BoolVarP(&flags.interactive, "interactive", "i", false, "after each turn, read a follow-up line from standard input; Ctrl-D ends the run")
	f.BoolVarP(&flags.detach, "detach", "d", false, "print the run's ID and return at once")
	f.BoolVar(&r.KeepOpen, "keep-open", false, "after the turn, wait for \"paddock run send\" or \"paddock run end\"")
	f.IntVarP(&flags.attempts, "attempts", "n", 1, "number of independent runs to start side by side")
	addVerboseFlag(c, &flags.verbose)
	flags.network.AddTo(c)
	flags.network.AddInjectTo(c)
	flags.config.addTo(c)
	flags.setup.addTo(c)
	f.StringVar(&r.Start, "start", "", "shell command that starts services after setup, with sudo; they last through the check (default: the repository's .paddock/start.sh)")
	flags.publish.addTo(c)
	flags.check.addTo(c)
	return c
}

// apply checks the flags and completes the request.
func (f *startFlags) apply(a *cli.App, c *cobra.Command) (err error) {
	r := &f.request
	switch {
	case f.attempts < 1 || f.attempts > maxAttempts:
		return fault.New(fault.InvalidInput, "-n %d: must be 1 to %d", f.attempts, maxAttempts)
	case f.interactive && (f.detach || f.attempts > 1):
		return fault.New(fault.InvalidInput, "-i cannot be combined with --detach or -n")
	case f.timeout < 0:
		return fault.New(fault.InvalidInput, "--timeout %s: must not be negative", f.timeout)
	case f.silence <= 0 && c.Flags().Changed("silence-timeout"):
		return fault.New(fault.InvalidInput, "--silence-timeout %s: must be positive", f.silence)
	case r.NoConversation && r.Resume == "":
		return fault.New(fault.InvalidInput, "--no-conversation needs --resume")
	case r.TokenBudget < 0:
		return fault.New(fault.InvalidInput, "--token-budget %d: must not be negative", r.TokenBudget)
	}
	// An unset shell variable must not select the current directory or a fresh start.
	for _, name := range []string{"repo", "from", "resume", "setup", "start", "disk"} {
		if flag := c.Flag(name); flag.Changed && flag.Value.String() == "" {
			return fault.New(fault.InvalidInput, "--%s is empty", name)
		}
	}
	if r.Publish, err = f.publish.request(c, f.attempts); err != nil {
		return err
	}
	if err := f.check.apply(a, c, r); err != nil {
		return err
	}
	if f.cpu != "" {
		if r.CPUMillis, err = sandbox.MilliCPU(f.cpu); err != nil {
			return err
		}
	}
	if f.memory != "" {
		if r.MemoryBytes, err = sandbox.Bytes(f.memory, "Mi"); err != nil {
			return err
		}
	}
	if f.disk != "" {
		if r.DiskBytes, err = sandbox.Bytes(f.disk, "Gi"); err != nil {
			return err
		}
		if r.DiskBytes == 0 {
			return fault.New(fault.InvalidInput, "--disk %s: must be positive", f.disk)
		}
	}
	r.Setup, r.SilenceTimeoutSeconds = f.setup.request(c), a.Seconds(f.silence)
	r.Network, r.TimeoutSeconds, r.KeepOpen = f.network.Config(a, c), a.Seconds(f.timeout), r.KeepOpen || f.interactive
	if err := f.config.apply(a, c, r); err != nil {
		return err
	}
	return cmp.Or(cli.RequireUTF8("--setup", f.setup.setup.Command), cli.RequireUTF8("--start", r.Start))
}

// start creates the runs and, unless they are detached, follows them to their end.
func (s session) start(ctx context.Context, flags startFlags, args []string) (err error) {
	r := flags.request
	var lines *lineReader
	if flags.interactive {
		lines = newLineReader(s)
	}
	if flags.from != "" {
		err = s.draftFrom(ctx, flags.from, args, lines, &r)
		if r.Resume != "" { // it inherits the template and the setup
			flags.config.devcontainer = ""
		}
	} else {
		r.Prompt, err = s.readMessage(ctx, "prompt", args, lines)
	}
	if err != nil {
		return err
	}
	if err := s.prepareSource(ctx, flags.config, &r); err != nil {
		return err
	}
	runs, err := s.create(ctx, r, flags.attempts)
	switch {
	case err != nil:
		return err
	case flags.detach:
		return s.printIDs(runs)
	}
	return s.attach(ctx, runs, flags.verbose, lines)
}

// chooseSource sets the repository, the run to resume and the Git identity of r.
func (s session) chooseSource(ctx context.Context, r *workspaces.RunRequest) error {
	dir := "."
	if r.Resume != "" {
		prior, err := s.findRun(ctx, r.Resume)
		if err != nil {
			return err
		}
		r.Resume = prior.ID
		s.warnOfAutosave(prior)
	}
	// Without --repo, a resumed run inherits its repository.
	if !isURL(r.Repository) && (r.Repository != "" || r.Resume == "") {
		var err error
		if dir, err = localPath(r.Repository); err != nil {
			return err
		}
		if r.Publish != nil && !r.Publish.Disabled {
			err = s.useOrigin(ctx, dir, r)
		} else {
			r.Repository, r.Ref, err = s.uploadBranch(ctx, dir, *r)
		}
		if err != nil {
			return err
		}
		r.RepositoryName = gitrepo.Name(ctx, dir)
	}
	r.GitName, r.GitEmail = gitrepo.Config(ctx, dir, "user.name"), gitrepo.Config(ctx, dir, "user.email")
	return nil
}

// create starts n runs, or none: after a failure it cancels those that it has started.
func (s session) create(ctx context.Context, r workspaces.RunRequest, n int) ([]workspaces.Run, error) {
	// An interrupted request could leave a run whose ID the user never learns.
	uninterrupted, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Minute)
	defer cancel()
	var runs []workspaces.Run
	for range n {
		var run workspaces.Run
		err := ctx.Err()
		if err == nil {
			run, err = s.api.CreateRun(uninterrupted, r)
		}
		if err != nil {
			for _, started := range runs {
				if _, cancelErr := s.api.CancelRun(uninterrupted, started.ID, false); cancelErr != nil {
					err = errors.Join(err, fmt.Errorf("cancel run %s: %w", started.ID, cancelErr))
				}
			}
			return nil, err
		}
		runs = append(runs, run)
	}
	return runs, nil
}

func (s session) printIDs(runs []workspaces.Run) error {
	for _, run := range runs {
		if err := s.showItem(run, func(w io.Writer) { cli.Printf(w, "%s\n", run.ID) }); err != nil {
			return err
		}
	}
	return nil
}
