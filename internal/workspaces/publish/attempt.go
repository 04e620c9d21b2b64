package publish

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/fail"
	"github.com/paddock-dev/paddock/internal/workspaces/cloud"
	"github.com/paddock-dev/paddock/internal/workspaces/forge"
	"github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

// maxEarlierPrompt keeps the first prompts of a branch from displacing the later ones in a description.
const maxEarlierPrompt = 2 << 10

// attempt is the state of one try at a publication.
type attempt struct {
	*cloud.PublishJob
	store    *cloud.Store
	api      *forge.Client
	proposal forge.Proposal

	pr         *forge.PullRequest // nil if the branch has none
	pusher     *pusher
	fetcher    *fetcher
	bundle     *bundle
	baseCommit string // the head of the branch that the pull request targets, if it exists
}

func (p *Publisher) publish(ctx context.Context, job *cloud.PublishJob) (none workspace.PullRequest, _ error) {
	target, err := p.Store.PushTarget(ctx, job)
	if err != nil {
		return none, err
	}
	transport, err := p.OpenTransport()
	if err != nil {
		return none, err
	}
	defer transport.CloseIdleConnections()
	a := &attempt{PublishJob: job, store: p.Store, bundle: &bundle{}}
	defer a.bundle.close()
	token, hc := target.Password.Reveal(), &http.Client{Transport: transport}
	if target.AppID != "" {
		if token, err = (forge.App{ID: target.AppID, Key: token}).Token(ctx, target.URL, forge.ToPublish, hc); err != nil {
			return none, err
		}
	}
	if a.api, err = forge.New(forge.Kind(target.Forge), target.URL, token, hc); err != nil {
		return none, err
	}
	origin := &remote{http: transport, username: target.Username, password: token}
	if origin.url, err = url.Parse(target.URL); err != nil {
		return none, err
	}
	if err := a.describe(ctx); err != nil {
		return none, err
	}
	if err := a.prepare(ctx, origin); err != nil {
		return none, err
	}
	if err := a.push(ctx); err != nil {
		return none, err
	}
	if err := fail.Point("publish.pushed"); err != nil {
		return none, err
	}
	if a.pr == nil {
		if a.proposal.Pushed, err = true, a.readTemplate(ctx); err == nil {
			a.pr, err = a.api.Create(ctx, a.proposal)
		}
	} else {
		a.pr, err = a.api.Get(ctx, a.pr.Number) // a person may have edited it meanwhile
	}
	if err == nil {
		err = cmp.Or(checkOpen(a.pr), a.api.Update(ctx, a.pr, a.proposal.Body))
	}
	if err != nil {
		return none, err
	}
	return workspace.PullRequest{URL: a.pr.URL, Number: a.pr.Number}, fail.Point("publish.opened")
}

// describe fills in the proposal, except for its base.
func (a *attempt) describe(ctx context.Context) error {
	activity, err := a.store.Activity(ctx, a.PublishJob)
	for i := range len(activity.Prompts) - 1 {
		activity.Prompts[i] = fault.Clip(activity.Prompts[i], maxEarlierPrompt)
	}
	r := a.Run
	report := forge.Report{
		RunID: string(r.ID), Task: strings.Join(activity.Prompts, "\n\nFollow-up: "), Summary: activity.Summary,
		InputTokens: activity.Usage.InputTokens, OutputTokens: activity.Usage.OutputTokens, Estimated: activity.Usage.EstimatedTokens > 0, Hosts: activity.Hosts,
	}
	if command, c := r.Options.CheckOptions.Command, r.CheckResult; command != "" {
		report.Check = &forge.Check{Command: command, State: string(c.State), ExitCode: c.ExitCode, Milliseconds: c.Milliseconds, Output: c.Output}
	}
	a.proposal = forge.Proposal{Head: r.Publication.Branch, Since: r.Created}
	a.proposal.Title, a.proposal.Body = forge.Describe(report)
	for _, earlier := range a.Earlier.On(a.proposal.Head) {
		a.proposal.Number, a.proposal.Since = cmp.Or(a.proposal.Number, earlier.Publication.Number), earlier.Created
	}
	return err
}

// prepare reads the Revision and the state of the forge. It changes nothing.
func (a *attempt) prepare(ctx context.Context, origin *remote) error {
	var errPusher, errPull, errBase error
	var reads sync.WaitGroup
	reads.Go(func() { a.pusher, errPusher = origin.openPusher(ctx, a.proposal.Head) })
	reads.Go(func() {
		if a.proposal.Number != 0 {
			a.pr, errPull = a.api.Get(ctx, a.proposal.Number)
		} else {
			a.pr, errPull = a.api.Find(ctx, a.proposal.Head, a.proposal.Since)
		}
	})
	var err error
	if a.fetcher, err = origin.openFetcher(ctx); err == nil {
		reads.Go(func() { a.proposal.Base, a.baseCommit, errBase = a.fetcher.findBranch(ctx, a.Run.Ref) })
		err = a.bundle.load(ctx, a.store.Files.Store, a.Run.Delivery.Revision, a.fetcher)
	}
	reads.Wait()
	if err = cmp.Or(errPusher, errPull, errBase, err); err != nil {
		return err
	}
	switch err = a.checkName(); {
	case err != nil:
		return err
	case a.pr != nil:
		return checkOpen(a.pr)
	case a.baseCommit == "":
		return &fault.Error{
			Code: fault.BranchNotFound, Message: fmt.Sprintf("the run started from %q, which is not a branch that a pull request could target", a.Run.Ref),
			Remedy: "continue from a branch with `paddock run --resume RUN --ref BRANCH --pr`",
		}
	}
	return nil
}

// checkName returns an error unless the branch is free or the runs' own. A name that a user chose may
// have been used before, so it also forgets a former pull request of that name.
func (a *attempt) checkName() error {
	name, runs := a.proposal.Head, append(workspace.Lineage{a.Run}, a.Earlier.On(a.proposal.Head)...)
	if a.pusher.obstacle != "" {
		return fault.New(fault.BranchTaken, "Git cannot store branch %s beside the repository's branch %.200q", name, a.pusher.obstacle)
	} else if !a.Run.Publication.Named {
		return nil
	}
	// Pushed is also set after a push that failed, and someone else may have taken the name since.
	ours := slices.ContainsFunc(runs, func(r *workspace.Run) bool {
		return r.Publication.Number != 0 || r.Publication.Pushed && r.Delivery.Revision.FinalCommit == a.pusher.head
	})
	if !ours && (a.pusher.head != "" || a.pr != nil && a.pr.State == forge.Open) {
		return fault.New(fault.BranchTaken, "the repository already has a branch %s", name)
	}
	if a.pr != nil && a.pr.State != forge.Open && a.proposal.Number == 0 &&
		!slices.ContainsFunc(runs, func(r *workspace.Run) bool { return strings.Contains(a.pr.Body, string(r.ID)) }) {
		a.pr = nil
	}
	return nil
}

func checkOpen(pr *forge.PullRequest) error {
	switch pr.State {
	case forge.Merged:
		return &fault.Error{Code: fault.PullRequestClosed, Message: pr.URL + " was merged", Remedy: "open another pull request with `paddock run publish RUN --new-branch`"}
	case forge.Closed:
		return &fault.Error{
			Code: fault.PullRequestClosed, Message: pr.URL + " was closed",
			Remedy: "reopen it and repeat `paddock run publish RUN`, or open another with `paddock run publish RUN --new-branch`",
		}
	default:
		return nil
	}
}

// push moves the branch to the Revision's commit, if the rules allow that.
func (a *attempt) push(ctx context.Context) error {
	b, head := a.bundle, a.pusher.head
	if head == b.tip {
		return nil
	}
	keep, err := a.checkHistory()
	if err != nil {
		return err
	}
	if err := a.checkChanges(ctx); err != nil {
		return err
	}
	if err := a.pusher.uploadLFS(ctx, b); err != nil {
		return err
	}
	if err := a.store.BeginPush(ctx, a.PublishJob, keep); err != nil {
		return err
	}
	err = a.pusher.push(ctx, b.tip, b.pack.Branch(), b.packSize)
	if errors.Is(err, fault.PushRejected) {
		if now, errNow := a.pusher.openPusher(ctx, a.proposal.Head); errNow == nil && now.head != head {
			return fault.New(fault.RepositoryUnreachable, "branch %s changed during the push", a.proposal.Head) // the next attempt sees how
		}
	}
	return err
}

// checkHistory returns an error if the push would remove a commit that someone else put on the branch.
// It may replace the commits that the runs before this one pushed. keep is the publication's new Keep.
func (a *attempt) checkHistory() (keep string, _ error) {
	head, earlier := a.pusher.head, a.Earlier.On(a.proposal.Head)
	keep = a.Run.Publication.Keep
	for _, r := range earlier {
		keep = cmp.Or(keep, r.Publication.Keep)
	}
	if !slices.ContainsFunc(earlier, func(r *workspace.Run) bool {
		return r.Publication.Pushed && r.Delivery.Revision.FinalCommit == head
	}) {
		keep = head
	}
	if keep == "" || a.bundle.contains(head) || a.bundle.contains(keep) {
		return keep, nil
	}
	return "", &fault.Error{
		Code: fault.BranchDiverged, Message: fmt.Sprintf("branch %s has commit %.12s, which the run lacks", a.proposal.Head, keep),
		Remedy: fmt.Sprintf("merge it with `paddock run --resume RUN --pr 'Run git pull --no-rebase --no-edit origin %s, and resolve any conflicts'`, "+
			"or open another pull request with `paddock run publish RUN --new-branch`", a.proposal.Head),
	}
}
