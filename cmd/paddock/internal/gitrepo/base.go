package gitrepo

import (
	"context"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
)

// NewScratch creates an empty repository for rev in dir, an empty directory that the caller removes.
func NewScratch(ctx context.Context, dir string, rev Revision) (Repo, error) {
	return initBare(ctx, dir, rev.Base)
}

// AddBundle adds the objects of a bundle file that has no prerequisites.
func (r Repo) AddBundle(ctx context.Context, file string) error {
	return r.run(ctx, nil, nil, "bundle", "unbundle", file)
}

// Remote is where missing commits come from.
type Remote struct {
	Name   string // a remote's name or a URL
	Branch string // fetched if the server does not serve commits by ID
	// Shallow allows omitting history that a diff does not need.
	Shallow bool
}

// FetchBase fetches the commits that rev builds on, if the repository lacks any. It changes no ref.
func (r Repo) FetchBase(ctx context.Context, rev Revision, from Remote) error {
	needed := slices.Compact(slices.Sorted(slices.Values(append([]string{rev.Base}, rev.prerequisites...))))
	missing := func() []string {
		return slices.DeleteFunc(slices.Clone(needed), func(id string) bool { return r.commit(ctx, id) == id })
	}
	fetch := func(options []string, what ...string) error {
		return r.run(ctx, nil, nil, slices.Concat(
			[]string{"fetch", "--quiet", "--no-tags", "--no-prune", "--no-write-fetch-head", "--no-recurse-submodules", "--no-auto-gc", "--refmap="},
			options, []string{"--", from.Name}, what)...)
	}
	ids := missing()
	if len(ids) == 0 {
		return nil
	}
	var options []string
	if from.Shallow && len(needed) == 1 && len(rev.prerequisites) == 1 {
		options = []string{"--depth=1"}
	}
	err := fetch(options, ids...)
	if failed(err) {
		ref := "HEAD"
		if r.checkBranchName(ctx, from.Branch) == nil {
			ref = branchPrefix + from.Branch
		}
		err = fetch(nil, ref)
	}
	if err != nil && !failed(err) {
		return err
	}
	if ids = missing(); len(ids) == 0 {
		return nil
	}
	return &fault.Error{
		Code: fault.NotFound, Cause: err,
		Message: "the run builds on commit " + strings.Join(ids[:min(len(ids), 3)], ", ") + ", which is neither in this repository nor at " + from.Name,
		Remedy:  "run the command in a clone of the run's repository; if the run started from a local branch, push that branch first",
	}
}
