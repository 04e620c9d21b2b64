package gitrepo

import (
	"encoding/hex"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/fault"
)

func TestFetchChangesOnlyTheBranch(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct{ init, clone []string }{
		"full":    {},
		"shallow": {clone: []string{"--depth=1"}},
		"sha256":  {init: []string{"--object-format=sha256"}},
		// The first protocol serves only the tips of refs by ID.
		"old protocol": {clone: []string{"--config=protocol.version=0"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			origin := newFixture(t, test.init...)
			origin.commitFile("a", "0")
			origin.commitFile("a", "1")
			user := origin.clone(test.clone...)
			base := origin.commitFile("a", "2") // the user's clone lacks it
			agent := origin.clone()
			origin.commitFile("a", "3")
			agent.commitFile("b", "work")
			rev := agent.revision(base)

			user.write("a", "staged")
			user.git("add", "a")
			user.write("a", "edited")
			state := func() string { return user.git("status", "--porcelain=v2", "--branch") + user.git("for-each-ref") }
			before := state()
			user.accept(rev)
			if after := state(); after != before {
				t.Errorf("the repository changed from\n%s\nto\n%s", before, after)
			}
			check(t, user.SetBranch(t.Context(), "fix", rev.Final, false))
			if got := user.git("show", "fix:b"); got != "work" {
				t.Errorf("fix:b is %q", got)
			}
			user.git("fsck", "--strict")
		})
	}
}

func TestBaseThatOriginLacks(t *testing.T) {
	t.Parallel()
	origin := newFixture(t)
	origin.commitFile("a", "1")
	agent := origin.clone()
	base := agent.commitFile("a", "not pushed")
	agent.commitFile("b", "work")
	for _, f := range []fixture{origin.clone(), newFixture(t)} {
		_, err := f.quarantine(agent.revision(base))
		wantError(t, err, fault.NotFound, base)
	}
}

func TestSetBranch(t *testing.T) {
	t.Parallel()
	ctx, f := t.Context(), newFixture(t)
	old, current := f.commitFile("a", "1"), f.commitFile("a", "2")
	f.git("worktree", "add", "--quiet", "-b", "elsewhere", t.TempDir())
	check(t, f.SetBranch(ctx, "fix", old, false))
	check(t, f.SetBranch(ctx, "fix", old, false))
	wantError(t, f.SetBranch(ctx, "fix", current, false), fault.AlreadyExists, "fix")
	wantError(t, f.SetBranch(ctx, "main", old, true), fault.StateConflict, "checked out")
	wantError(t, f.SetBranch(ctx, "elsewhere", old, true), fault.StateConflict, "elsewhere")
	wantError(t, f.SetBranch(ctx, "fix/below", old, true), fault.StateConflict, "fix/below")
	for _, name := range []string{"", "-D", "HEAD", "@", "@{-1}", "a b", "../../config"} {
		wantError(t, f.SetBranch(ctx, name, old, true), fault.InvalidInput, "not a valid branch name")
	}
	check(t, f.SetBranch(ctx, "fix", current, true))
	if got := f.git("for-each-ref", "--format=%(objectname)"); got != current+"\n"+current+"\n"+current {
		t.Errorf("the branches are at\n%s", got)
	}
}

func TestBadBundlesAreRejected(t *testing.T) {
	t.Parallel()
	agent := newFixture(t)
	base := agent.commitFile("a", "1")
	user := agent.clone()
	final := agent.commitFile("b", "2")
	blob := agent.git("rev-parse", "HEAD:b")
	id, err := hex.DecodeString(blob)
	check(t, err)
	tree := agent.pipe("100644 .git\x00"+string(id), "hash-object", "-w", "-t", "tree", "--literally", "--stdin")
	dotGit := agent.git("commit-tree", "-p", base, "-m", "unsafe", tree)
	extra := agent.pipe("unreachable", "hash-object", "-w", "--stdin")

	header := func(head string) string { return "# v2 git bundle\n-" + base + " base\n" + head + " refs/heads/main\n" }
	pack := func(objects ...string) string {
		return "\n" + agent.raw(strings.Join(objects, "\n")+"\n", "pack-objects", "--quiet", "--stdout")
	}
	good := pack(final, agent.git("rev-parse", "HEAD^{tree}"), blob, extra)
	objects := user.git("count-objects", "-v")
	for name, test := range map[string]struct{ final, bundle, want string }{
		"not a bundle":   {final, "<html>\n", "not a Git bundle"},
		"endless header": {final, "# v2 git bundle\n" + strings.Repeat("-", 1<<17), "malformed"},
		"option as ID":   {"--output=x", header(final) + good, "malformed"},
		"other commit":   {final, header(dotGit) + good, "instead of " + final},
		"second ref":     {final, header(final) + final + " refs/tags/v1\n" + good, "2 refs"},
		"filtered":       {final, "# v3 git bundle\n@filter=blob:none\n", "unsupported"},
		"truncated":      {final, header(final) + good[:len(good)-30], "git:"},
		"missing object": {final, header(final) + pack(final), "git:"},
		"not a commit":   {blob, header(blob) + pack(blob), "not a commit"},
		"path .git":      {dotGit, header(dotGit) + pack(dotGit, tree, blob), "hasDotgit"},
	} {
		t.Run(name, func(t *testing.T) {
			rev, err := NewRevision(base, test.final, section(test.bundle))
			if err == nil {
				_, err = user.quarantine(rev)
			}
			wantError(t, err, fault.RevisionRejected, test.want)
		})
	}
	if now := user.git("count-objects", "-v"); now != objects {
		t.Errorf("rejected bundles left objects behind:\n%s", now)
	}

	// The name of the bundle's ref and its unreachable objects are not taken over.
	rev, err := NewRevision(base, final, section(header(final)+good))
	check(t, err)
	if user.accept(rev); !user.has(blob) || user.has(extra) || user.git("rev-parse", "main") != base {
		t.Error("the repository got other than the Revision's objects")
	}
}

func TestDiff(t *testing.T) {
	t.Parallel()
	origin := newFixture(t)
	origin.write(".gitattributes", "*.txt diff=custom\n")
	start := origin.commitFile("sub/a.txt", "old\n")
	agent := origin.clone()
	agent.write("image", "\x00\xff")
	agent.commitFile("sub/a.txt", "\x1b[2Jnew\xfe\r\n")
	// As for a resumed run, the base is newer than the commit that the work builds on.
	rev := agent.revision(start)
	rev.Base = origin.commitFile("later", "upstream\n")

	user := origin.clone()
	marker := filepath.Join(t.TempDir(), "ran")
	for _, key := range []string{"diff.external", "diff.custom.command", "diff.custom.textconv"} {
		user.git("config", key, "touch '"+marker+"'; :")
	}
	user.git("config", "diff.noprefix", "true")
	scratch, err := NewScratch(t.Context(), t.TempDir(), rev)
	check(t, err)
	check(t, scratch.FetchBase(t.Context(), rev, Remote{Name: origin.dir, Branch: "main", Shallow: true}))

	for name, repo := range map[string]Repo{"subdirectory of a clone": {dir: user.dir + "/sub"}, "scratch": scratch} {
		q, err := repo.Quarantine(t.Context(), rev, t.TempDir())
		check(t, err)
		var patch strings.Builder
		check(t, q.Diff(t.Context(), &patch, BinaryPatch))
		patched := agent.clone()
		patched.git("reset", "--quiet", "--hard", start)
		patched.pipe(patch.String(), "apply", "--index")
		if patched.git("write-tree") != agent.git("rev-parse", "HEAD^{tree}") {
			t.Errorf("%s: the patch does not reproduce the work:\n%q", name, &patch)
		}
	}
	if _, err := os.Stat(marker); err == nil || user.has(rev.Final) {
		t.Error("the diff ran a driver or added objects to the repository")
	}
}
