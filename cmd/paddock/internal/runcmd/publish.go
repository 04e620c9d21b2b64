package runcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client/workspaces"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/gitrepo"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/workspaces/gitsource"
)

const (
	allowCIUsage           = "publish even if the run changed CI configuration, which the forge may then execute with the repository's secrets"
	allowConfidentialUsage = "publish even if the run works on a confidential issue, whose title the pull request then shows"
	branchUsage            = "name of the pull request's branch, which must be new (default: the resumed run's, or paddock/ID)"
)

// publishFlags are the flags of `paddock run` that ask for a pull request.
type publishFlags struct {
	pr, allowCIChanges, allowConfidential bool
	branch                                string
}

func (p *publishFlags) addTo(c *cobra.Command) {
	c.Flags().BoolVar(&p.pr, "pr", false, "when the run completes, push its branch and open or update a draft pull request; --resume inherits it, unless --pr=false")
	c.Flags().BoolVar(&p.allowCIChanges, "allow-ci-changes", false, "with --pr, "+allowCIUsage)
	c.Flags().BoolVar(&p.allowConfidential, "allow-confidential", false, "with --pr, "+allowConfidentialUsage)
	c.Flags().StringVar(&p.branch, "pr-branch", "", "with --pr, "+branchUsage)
}

func (p *publishFlags) request(c *cobra.Command, attempts int) (*workspaces.RunPublish, error) {
	switch {
	case p.allowCIChanges && !p.pr:
		return nil, fault.New(fault.InvalidInput, "--allow-ci-changes needs --pr")
	case p.allowConfidential && !p.pr:
		return nil, fault.New(fault.InvalidInput, "--allow-confidential needs --pr")
	case p.branch != "" && !p.pr:
		return nil, fault.New(fault.InvalidInput, "--pr-branch needs --pr")
	case p.branch == "" && c.Flags().Changed("pr-branch"):
		return nil, fault.New(fault.InvalidInput, "--pr-branch is empty")
	case p.pr && attempts > 1:
		return nil, &fault.Error{Code: fault.InvalidInput, Message: "--pr cannot be combined with -n", Remedy: "compare the attempts, then publish one with `paddock run publish RUN`"}
	case p.pr:
		return &workspaces.RunPublish{AllowCIChanges: p.allowCIChanges, Branch: p.branch, AllowConfidential: p.allowConfidential}, nil
	case c.Flags().Changed("pr"), attempts > 1 && (c.Flags().Changed("resume") || c.Flags().Changed("from")):
		return &workspaces.RunPublish{Disabled: true}, nil
	}
	return nil, nil
}

// useOrigin points r at the repository that the clone in dir came from, because a pull request cannot
// build on an upload.
func (s session) useOrigin(ctx context.Context, dir string, r *workspaces.RunRequest) error {
	repo, err := gitrepo.Open(ctx, dir)
	if err != nil {
		return withRemedy(err, fault.InvalidInput, "pass an https:// URL or the path of a clone with --repo")
	}
	upstream, err := repo.Upstream(ctx, r.Ref)
	if err != nil {
		return err
	}
	if len(upstream.Untracked) > 0 {
		s.Warnf("%s has untracked files, which are not uploaded until you commit them: %s", dir, gitsource.ListPaths(upstream.Untracked))
	}
	r.Repository, r.Ref = upstream.URL, upstream.Branch
	s.screen.statusf("Using %s of %s\n", r.Ref, r.Repository)
	return nil
}

func publishCommand(a *cli.App) *cobra.Command {
	var r workspaces.PublishRequest
	c := &cobra.Command{
		Use: "publish RUN", Short: "Push a run's branch and open a draft pull request", Args: cli.Args(1, 1),
		Long: `Push the work of a run that has ended to its own branch, open a draft pull request, and print its URL.
A resumed run updates the branch and the pull request of the run before it. Repeating the command
never opens a second pull request. The repository's host needs a credential with --allow-push.`,
		Example: "  paddock run diff $id && paddock run publish $id",
		RunE: onRun(a, func(ctx context.Context, s session, run workspaces.Run) error {
			if p := run.Publication; r.NewBranch && p != nil && p.State == "published" {
				s.Warnf("run %s is already published, so --new-branch has no effect; it applies after branch_diverged or pull_request_closed", run.ID)
			}
			run, err := s.api.PublishRun(ctx, run.ID, r)
			if err == nil && run.Publishing() {
				run, err = s.waitPublication(ctx, run.ID)
			}
			if ctx.Err() != nil {
				return interrupted
			} else if err != nil {
				return err
			}
			return cmp.Or(s.showItem(run, func(w io.Writer) {
				if p := run.Publication; p != nil && p.URL != "" {
					cli.Printf(w, "%s\n", p.URL)
				}
			}), publicationFailure(run))
		}),
	}
	c.PreRunE = func(c *cobra.Command, _ []string) error {
		if r.Branch == "" && c.Flags().Changed("branch") {
			return fault.New(fault.InvalidInput, "--branch is empty")
		}
		return nil
	}
	f := c.Flags()
	f.StringVar(&r.Branch, "branch", "", branchUsage)
	f.BoolVar(&r.AllowConfidential, "allow-confidential", false, allowConfidentialUsage)
	f.BoolVar(&r.AllowCIChanges, "allow-ci-changes", false, allowCIUsage)
	f.BoolVar(&r.NewBranch, "new-branch", false, "open another pull request, if the branch has diverged or its pull request is closed")
	f.StringVar(&r.Credential, "credential", "", "Git login that allows pushing (default: the run's, or the only one for the host)")
	return c
}

// waitPublication waits for the result of a run's publication, and says what delays it.
func (s session) waitPublication(ctx context.Context, id string) (workspaces.Run, error) {
	var last workspaces.Run
	for event, err := range s.api.Follow(ctx, id, workspaces.NoEntries) {
		switch run := event.Run; {
		case err != nil:
			return last, err
		case run == nil:
		case finished(*run):
			return *run, nil
		default:
			s.warnOfDelay(last, *run)
			last = *run
		}
	}
	return s.api.GetRun(ctx, id)
}

// warnOfDelay prints why a publication waits, unless that was known before.
func (s session) warnOfDelay(before, run workspaces.Run) {
	if now := delayOf(run); now.Code != "" && now.Code != delayOf(before).Code {
		s.screen.statusf("Publishing is delayed, and will be tried again: %s\n", cli.OneLine(now.Message))
	}
}

func delayOf(run workspaces.Run) (none workspaces.RunError) {
	if run.Publishing() && run.Publication.Waiting != nil {
		return *run.Publication.Waiting
	}
	return none
}

// finished reports whether the outcome of a run, and of its publication, is known.
func finished(run workspaces.Run) bool { return run.Settled() && !run.Publishing() }

// publicationFailure returns the coded error of a publication that failed, or nil.
func publicationFailure(run workspaces.Run) error {
	if run.Publication == nil || run.Publication.Error == nil {
		return nil
	}
	code, cause := explanation(run.Publication.Error)
	return &fault.Error{Code: code, Message: "run " + run.ID + " was not published: " + cause, Remedy: run.Publication.Error.Remedy}
}

// skippedPublication reports whether a run was not published only because it did not complete.
func skippedPublication(run workspaces.Run) bool {
	p := run.Publication
	return !run.Succeeded() && p != nil && p.Error != nil &&
		(p.Error.Code == fault.StateConflict.Name || p.Error.Code == fault.NothingToPublish.Name)
}

// outcome returns the failures of a run and of its publication as one error, which has the code of the
// first and the remedies of both.
func outcome(run workspaces.Run) error {
	first, second := failure(run), publicationFailure(run)
	switch {
	case first == nil:
		return second
	case second == nil || skippedPublication(run):
		return first
	}
	d := fault.Describe(first)
	d.Remedy += "; for the pull request, " + fault.Describe(second).Remedy
	return errors.Join(fault.Parse(d, 0), second)
}

// reportPublication is outcome for `paddock run`. In the structured formats, which have no
// summary, it first prints a run that has a publication.
func (s session) reportPublication(run workspaces.Run) error {
	if run.Publication != nil && s.Output != "table" {
		if err := s.showItem(run, nil); err != nil {
			return errors.Join(failure(run), err)
		}
	}
	return outcome(run)
}

// printPullRequest ends the summary of a run with its pull request.
func printPullRequest(w io.Writer, run workspaces.Run) {
	if p := run.Publication; p != nil && p.URL != "" {
		cli.Printf(w, "Pull request: %s\n", p.URL)
	} else if skippedPublication(run) {
		cli.Printf(w, "Not published, because the run did not complete.\n")
		if p.Error.Code == fault.StateConflict.Name {
			cli.Printf(w, "Publish: paddock run publish %s\n", run.ID)
		}
	} else if p != nil && p.Error != nil {
		cli.Printf(w, "Not published (%s).\n", p.Error.Code)
	}
}

func printPublication(w io.Writer, p *workspaces.Publication) {
	if p == nil {
		return
	}
	cli.Field(w, "Publication", fmt.Sprintf("%s (branch %s)", p.State, p.Branch))
	cli.Field(w, "Pull request", p.URL)
	if e := p.Waiting; e != nil {
		cli.Field(w, "Waiting for", e.Code+": "+cli.OneLine(e.Message))
	}
	if e := p.Error; e != nil {
		cli.Field(w, "Publish error", e.Code+": "+cli.OneLine(e.Message))
		cli.Field(w, "Remedy", e.Remedy)
	}
}
