package gitrepo

import (
	"context"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
)

const branchPrefix = "refs/heads/"

// currentBranch returns the branch that is checked out, or "" if HEAD is detached.
func (r Repo) currentBranch(ctx context.Context) string {
	ref, _ := r.output(ctx, "symbolic-ref", "--quiet", "HEAD") // it fails if HEAD is detached
	return strings.TrimPrefix(ref, branchPrefix)
}

// checkBranchName rejects what is not a plain branch name, including revision syntax such as main~1.
func (r Repo) checkBranchName(ctx context.Context, name string) error {
	_, err := r.output(ctx, "check-ref-format", branchPrefix+name)
	if failed(err) || name == "HEAD" || name == "@" || strings.HasPrefix(name, "-") {
		return fault.New(fault.InvalidInput, "%q is not a valid branch name", name)
	}
	return err
}

// CheckBranch reports whether SetBranch may point a branch at commit. It refuses to
// move the current branch, and without force any existing branch.
func (r Repo) CheckBranch(ctx context.Context, name, commit string, force bool) error {
	if err := r.checkBranchName(ctx, name); err != nil {
		return err
	}
	switch existing := r.commit(ctx, branchPrefix+name); {
	case existing == commit:
		return nil
	case name == r.currentBranch(ctx):
		return &fault.Error{Code: fault.StateConflict, Message: "branch " + name + " is checked out", Remedy: "choose another name with --branch, or switch to another branch first"}
	case existing != "" && !force:
		return &fault.Error{Code: fault.AlreadyExists, Message: "branch " + name + " exists", Remedy: "choose another name with --branch, or pass --force to replace the branch"}
	}
	return nil
}

// SetBranch points a branch at commit, under the conditions of CheckBranch.
func (r Repo) SetBranch(ctx context.Context, name, commit string, force bool) error {
	if err := r.CheckBranch(ctx, name, commit, force); err != nil || r.commit(ctx, branchPrefix+name) == commit {
		return err
	}
	// Unlike update-ref, git branch refuses a branch that another work tree has checked out.
	args := []string{"branch", "--no-track"}
	if force {
		args = append(args, "--force")
	}
	_, err := r.output(ctx, append(args, "--", name, commit)...)
	if failed(err) {
		return &fault.Error{Code: fault.StateConflict, Message: "set branch " + name, Cause: err, Remedy: "choose another name with --branch"}
	}
	return err
}
