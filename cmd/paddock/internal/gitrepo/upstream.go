package gitrepo

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/workspaces/gitsource"
)

// Upstream is a branch of the repository that a clone came from.
type Upstream struct {
	URL, Branch string
	Untracked   []string // see Source
}

// Upstream returns the branch of origin that has all the commits of a local branch, as of the last
// fetch. branch is as for [Repo.Source].
func (r Repo) Upstream(ctx context.Context, branch string) (Upstream, error) {
	source, err := r.Source(ctx, branch)
	if err != nil {
		return Upstream{}, err
	}
	address, _ := r.output(ctx, "remote", "get-url", "origin") // every failure means that there is none
	u := Upstream{URL: gitsource.HTTPS(address), Branch: source.Branch, Untracked: source.Untracked}
	if u.URL == "" {
		return u, cmp.Or(ctx.Err(), error(&fault.Error{
			Code: fault.InvalidInput, Message: "a pull request needs a Git server, and the clone in " + r.dir + " has none as its origin",
			Remedy: "pass the repository's https:// URL with --repo",
		}))
	}
	if r.commit(ctx, "refs/remotes/origin/"+u.Branch) == "" && Config(ctx, r.dir, "branch."+u.Branch+".remote") == "origin" {
		u.Branch = cmp.Or(strings.TrimPrefix(Config(ctx, r.dir, "branch."+u.Branch+".merge"), branchPrefix), u.Branch)
	}
	if _, err = r.output(ctx, "merge-base", "--is-ancestor", source.Commit, "refs/remotes/origin/"+u.Branch); failed(err) {
		err = &fault.Error{
			Code: fault.InvalidInput, Message: fmt.Sprintf("a pull request must start from a branch of origin, and origin has no branch %s with commit %.12s", u.Branch, source.Commit),
			Remedy: "push your branch first, or name a branch of origin with --ref",
		}
	}
	return u, err
}
