package gitrepo

import (
	"slices"
	"testing"

	"github.com/paddock-dev/paddock/internal/fault"
)

func TestUnusableSources(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	_, err := Open(ctx, t.TempDir())
	wantError(t, err, fault.InvalidInput, "not a Git repository")

	f := newFixture(t)
	_, err = f.Source(ctx, "")
	wantError(t, err, fault.RepositoryEmpty, "is empty")

	f.commitFile("a", "1")
	f.commitFile("a", "2")
	_, err = f.Source(ctx, "nosuch")
	wantError(t, err, fault.NotFound, "no branch nosuch")
	for _, ref := range []string{"main~1", "--all", "a..b", "@{-1}"} {
		_, err = f.Source(ctx, ref)
		wantError(t, err, fault.InvalidInput, "not a valid branch name")
	}

	f.write("untracked/file", "")
	_, err = Repo{dir: f.dir + "/untracked"}.Source(ctx, "")
	wantError(t, err, fault.InvalidInput, "not a Git repository")
}

func TestUncommittedChangesStopARun(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.commitFile("a", "1")
	f.write("new", "")
	if s, err := f.Source(t.Context(), ""); err != nil || !slices.Equal(s.Untracked, []string{"new"}) {
		t.Errorf("with an untracked file: %+v, %v", s, err)
	}
	f.write("a", "2")
	for _, ref := range []string{"", "main"} {
		_, err := f.Source(t.Context(), ref)
		wantError(t, err, fault.InvalidInput, "would not get: a")
	}
	if _, err := f.Source(t.Context(), "HEAD"); err != nil {
		t.Error(err)
	}
}
