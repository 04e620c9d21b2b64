package gitrepo

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"

	"github.com/paddock-dev/paddock/internal/fault"
)

// detachedBranch names the branch of a bundle that is made from a detached HEAD.
const detachedBranch = "detached"

// Source is a local branch that a run can start from.
type Source struct {
	Branch, Commit string
	// Dirty reports that the branch is checked out with changes that are not committed.
	Dirty bool

	repo Repo
}

// Source finds a local branch, or else a branch of origin or a tag. An empty name or HEAD
// means what is checked out.
func (r Repo) Source(ctx context.Context, branch string) (Source, error) {
	refuse := func(code *fault.Code, remedy, format string, args ...any) (Source, error) {
		return Source{}, &fault.Error{Code: code, Message: fmt.Sprintf(format, args...), Remedy: remedy}
	}
	if shallow, err := r.output(ctx, "rev-parse", "--is-shallow-repository"); err != nil {
		return Source{}, err
	} else if shallow == "true" {
		return refuse(fault.InvalidInput, "run `git fetch --unshallow`, or pass the repository's URL with --repo", "%s is a shallow clone, which cannot be uploaded", r.dir)
	}

	current := r.currentBranch(ctx)
	s := Source{Branch: branch, repo: r}
	if branch == "" || branch == "HEAD" {
		s.Branch, s.Commit = cmp.Or(current, detachedBranch), r.commit(ctx, "HEAD")
		current = s.Branch
	} else if err := r.checkBranchName(ctx, branch); err != nil {
		return Source{}, err
	} else {
		for _, prefix := range []string{branchPrefix, "refs/remotes/origin/", "refs/tags/"} {
			if s.Commit = r.commit(ctx, prefix+branch); s.Commit != "" {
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
	if s.Branch == current {
		status, _ := r.output(ctx, "--no-optional-locks", "status", "--porcelain") // it fails without a work tree
		s.Dirty = status != ""
	}
	return s, ctx.Err()
}

// WriteBundle writes a bundle of the branch and its whole history. An unchanged
// repository gives the same bytes, so that a second upload can be skipped.
func (s Source) WriteBundle(ctx context.Context, w io.Writer) error {
	objects, err := s.repo.objectDir(ctx)
	if err != nil {
		return err
	}
	// A bundle names refs. They are made in a temporary repository, to leave the user's alone.
	dir, err := os.MkdirTemp("", "paddock-git-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	scratch, err := initBare(ctx, dir, s.Commit)
	if err != nil {
		return err
	}
	scratch = scratch.borrowing(objects)
	ref := branchPrefix + s.Branch
	for _, args := range [][]string{{"update-ref", ref, s.Commit}, {"symbolic-ref", "HEAD", ref}} {
		if _, err := scratch.output(ctx, args...); err != nil {
			return err
		}
	}
	err = scratch.run(ctx, nil, w, "-c", "pack.threads=1", "bundle", "create", "--quiet", "-", "HEAD", ref)
	if !failed(err) {
		return err
	}
	if promisors, _ := s.repo.output(ctx, "config", "--get-regexp", `^remote\..*\.promisor$`); promisors != "" {
		return &fault.Error{Code: fault.InvalidInput, Message: s.repo.dir + " is a partial clone, which cannot be uploaded", Remedy: "use a full clone, or pass the repository's URL with --repo"}
	}
	return fmt.Errorf("bundle branch %s: %w", s.Branch, err)
}
