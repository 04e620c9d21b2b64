package publish

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/workspaces/gitpack"
	"github.com/paddock-dev/paddock/internal/workspaces/gitsource"
	"github.com/paddock-dev/paddock/internal/workspaces/savedwork"
)

const (
	maxReferences = 8    // commits that CI configuration is compared with
	maxCIFiles    = 1000 // above this, the files are not compared with further commits
)

// references returns commits that no agent chose: those that the runs started from, newest first, and
// the current heads of the two branches. What a file has in one of them is not the agent's change.
func (a *attempt) references() (commits []string) {
	all := []string{a.Run.Delivery.Revision.BaseCommit}
	for _, r := range a.Earlier {
		all = append(all, r.BaseCommit)
	}
	for _, id := range append(all, a.pusher.head, a.baseCommit) {
		if id != "" && !slices.Contains(commits, id) {
			commits = append(commits, id)
		}
	}
	// The ones that the branch builds on are in the store, and are the best to compare with.
	others := slices.DeleteFunc(slices.Clone(commits), func(id string) bool { return slices.Contains(a.bundle.boundary, id) })
	commits = slices.DeleteFunc(commits, func(id string) bool { return slices.Contains(others, id) })
	return append(commits, others[max(0, len(others)-maxReferences):]...)
}

// checkChanges compares the branch's files with the repository's, and returns an error unless they may be pushed.
func (a *attempt) checkChanges(ctx context.Context) error {
	b, references := a.bundle, a.references()
	if err := a.fetchReference(ctx, references[0]); err != nil {
		return unpublishable(err)
	}
	changed, submodule, ci := false, "", map[string]gitpack.Entry{}
	err := b.store.Diff(ctx, references[0], b.tip, func(path string, now gitpack.Entry) {
		if changed = true; now.IsSubmodule() && b.hasSubmoduleCommits(path, now.ID) {
			submodule = path
		}
		if !a.Run.Publication.AllowCIChanges && len(ci) <= maxCIFiles && isCIConfiguration(path) {
			ci[path] = now
		}
	})
	switch {
	case err != nil:
		return unpublishable(err)
	case !changed && a.pusher.head == "":
		return fault.New(fault.NothingToPublish, "the branch of run %s changes no file", a.Run.ID)
	case submodule != "":
		return &fault.Error{
			Code: fault.RevisionNotPublishable, Message: "submodule " + fault.Clip(submodule, 200) + " has commits that only the Revision holds",
			Remedy: "get them with `paddock run fetch RUN`, and push the submodule and then the branch with Git",
		}
	}
	for _, commit := range references[1:] {
		if len(ci) == 0 || len(ci) > maxCIFiles {
			break
		}
		if err := a.fetchReference(ctx, commit); errors.As(err, new(refusal)) {
			continue // the server no longer has it
		} else if err != nil {
			return unpublishable(err)
		}
		maps.DeleteFunc(ci, func(path string, now gitpack.Entry) bool {
			before, err := b.store.Lookup(commit, path)
			return err == nil && before == now
		})
	}
	if len(ci) > 0 {
		return fault.New(fault.CIChangeNotAllowed, "the run changed CI configuration: %s", gitsource.ListPaths(slices.Sorted(maps.Keys(ci))))
	}
	return nil
}

func (a *attempt) fetchReference(ctx context.Context, commit string) error {
	if a.bundle.contains(commit) {
		return nil
	}
	return a.fetcher.fetch(ctx, a.bundle.store, gitpack.Commit, commit)
}

// hasSubmoduleCommits reports whether the run made commits in the submodule at path, whose own server lacks them.
func (b *bundle) hasSubmoduleCommits(path, commit string) bool {
	return b.pack.Manifest != nil && slices.ContainsFunc(b.pack.Manifest.Repositories[1:], func(r *savedwork.Repository) bool {
		return r.Pack != "" && (r.Path == path || slices.Contains(slices.Collect(maps.Values(r.Refs)), commit))
	})
}
