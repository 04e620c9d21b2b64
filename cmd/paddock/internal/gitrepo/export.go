package gitrepo

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/workspaces/gitsource"
)

// detachedBranch names the branch of an upload that is made from a detached HEAD.
const detachedBranch = "detached"

// Source is a local branch that a run can start from.
type Source struct {
	Branch, Commit string
	// Untracked has the new files that git does not know yet, if visible is set.
	Untracked []string
	// visible is set for the branch that is checked out, of which the user expects the files of the working tree.
	visible bool

	repo  Repo
	isTag bool
}

// Source finds a local branch, or else a branch of origin or a tag. HEAD means the commit that is checked out.
// So do an empty name and that of the current branch, which are errors if tracked files differ from that commit.
func (r Repo) Source(ctx context.Context, branch string) (Source, error) {
	refuse := func(code *fault.Code, remedy, format string, args ...any) (Source, error) {
		return Source{}, &fault.Error{Code: code, Message: fmt.Sprintf(format, args...), Remedy: remedy}
	}
	current := r.currentBranch(ctx)
	s := Source{Branch: branch, repo: r}
	if branch == "" || branch == "HEAD" {
		s.Branch, s.Commit = cmp.Or(current, detachedBranch), r.commit(ctx, "HEAD")
	} else if err := r.checkBranchName(ctx, branch); err != nil {
		return Source{}, err
	} else {
		for _, prefix := range []string{branchPrefix, "refs/remotes/origin/", "refs/tags/"} {
			if s.Commit = r.commit(ctx, prefix+branch); s.Commit != "" {
				s.isTag = prefix == "refs/tags/"
				break
			}
		}
	}
	if s.Commit == "" {
		if newest, err := r.output(ctx, "rev-list", "--max-count=1", "--all"); err == nil && newest == "" {
			return refuse(fault.RepositoryEmpty, "make a first commit", "the repository in %s is empty: it has no commits", r.dir)
		}
		return refuse(fault.NotFound, "pass one of the branches that `git branch` lists with --ref", "the repository in %s has no branch %s", r.dir, s.Branch)
	}

	// Git searches the parent directories, and must not find an unrelated repository there.
	if prefix, _ := r.output(ctx, "rev-parse", "--show-prefix"); prefix != "" {
		if tracked, err := r.output(ctx, "ls-tree", "--name-only", "HEAD"); err == nil && tracked == "" {
			return refuse(fault.InvalidInput, "pass a repository's top directory or URL with --repo", "%s is not a Git repository, and the repository above it has no files there", r.dir)
		}
	}
	s.visible = branch == "" || branch == current && !s.isTag
	if !s.visible {
		return s, ctx.Err()
	}
	if inside, _ := r.output(ctx, "rev-parse", "--is-inside-work-tree"); inside == "false" { // After an error, git status says why.
		return s, nil
	}
	var changed []string
	err := r.bound(ctx).Each(nil, 0, func(entry string) {
		if name, untracked := strings.CutPrefix(entry, "?? "); untracked {
			s.Untracked = append(s.Untracked, name)
		} else {
			changed = append(changed, entry[len("XY "):])
		}
	}, "--no-optional-locks", "--no-replace-objects", "status", "--porcelain", "-z", "--no-renames", "--untracked-files=normal")
	switch {
	case ctx.Err() != nil:
		return s, ctx.Err()
	case err != nil:
		return refuse(fault.InvalidInput, remedyUnseen, "git cannot tell whether %s has uncommitted changes: %v", r.dir, err)
	case len(changed) > 0:
		return refuse(fault.InvalidInput, "commit or stash them, or "+remedyUnseen,
			"%s has uncommitted changes, which the agent would not get: %s", r.dir, gitsource.ListPaths(changed))
	}
	return s, nil
}

const remedyUnseen = "pass --ref HEAD to go on without them"
