package gitrepo

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/paddock-dev/paddock/internal/fault"
)

func TestBundleHasOnlyTheChosenBranch(t *testing.T) {
	t.Parallel()
	origin := newFixture(t)
	first := origin.commitFile("sub/a", "1")
	origin.git("branch", "upstream")
	origin.git("tag", "--annotate", "--message=v1", "v1")
	f := origin.clone()
	second := f.commitFile("b", "2")
	f.git("switch", "--quiet", "--create", "private")
	private := f.commitFile("secret", "3")
	f.git("switch", "--quiet", "main")
	f.write("untracked", "4")
	refs := f.git("for-each-ref")

	export := func(r Repo, ref string, want Source) []byte {
		t.Helper()
		source, err := r.Source(t.Context(), ref)
		if check(t, err); source.Branch != want.Branch || source.Commit != want.Commit || source.Dirty != want.Dirty {
			t.Errorf("ref %q: %+v, want %+v", ref, source, want)
		}
		var bundle bytes.Buffer
		check(t, source.WriteBundle(t.Context(), &bundle))
		copied := fixture{Repo{dir: t.TempDir()}, t}
		copied.write("bundle", bundle.String())
		copied.git("clone", "--quiet", "bundle", "copy")
		copied.dir += "/copy"
		if copied.git("branch", "--show-current") != want.Branch || copied.git("rev-parse", "HEAD") != want.Commit || copied.has(private) {
			t.Errorf("ref %q: the clone has %s", ref, copied.git("log", "--all", "--oneline", "--decorate"))
		}
		return bundle.Bytes()
	}
	current := export(f.Repo, "", Source{Branch: "main", Commit: second, Dirty: true})
	if again := export(Repo{dir: f.dir + "/sub"}, "main", Source{Branch: "main", Commit: second, Dirty: true}); !bytes.Equal(again, current) {
		t.Error("the same branch gave another bundle")
	}
	export(f.Repo, "upstream", Source{Branch: "upstream", Commit: first})
	export(f.Repo, "v1", Source{Branch: "v1", Commit: first})
	check(t, os.Remove(filepath.Join(f.dir, "untracked")))
	f.git("switch", "--quiet", "--detach", first)
	export(f.Repo, "", Source{Branch: "detached", Commit: first})
	if now := f.git("for-each-ref"); now != refs {
		t.Errorf("the refs changed to\n%s", now)
	}
}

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

	_, err = f.clone("--depth=1").Source(ctx, "")
	wantError(t, err, fault.InvalidInput, "shallow clone")

	f.git("config", "uploadpack.allowFilter", "true")
	source, err := f.clone("--filter=blob:none").Source(ctx, "")
	check(t, err)
	wantError(t, source.WriteBundle(ctx, io.Discard), fault.InvalidInput, "partial clone")
}
