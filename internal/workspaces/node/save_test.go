package node_test

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/tier"
)

// Each state is saved, survives a resumed run that changes nothing, and can be used in the next.
func TestGitStatesAreSavedAndRestored(t *testing.T) {
	const conflict = "conflict/base conflict/ours conflict/theirs "
	const lfs = "echo '*.bin filter=lfs -text' >.gitattributes; "
	type state struct{ name, script, files, names, resumed string }
	for _, s := range tier.Sample(t, []state{
		{"side branch", "git switch -qc topic; commit a; git switch -q main", "README dir/file", "heads/topic", "git show topic:a"},
		{"switched branch", "commit a; git switch -qc topic v1; edit b", "README b dir/file", "heads/main", "git show main:a topic:b"},
		{"renamed branch", "git branch -m main/new; commit a", "README a dir/file", "", "git show main/new:a"},
		{"deleted .git", "rm -rf .git; edit a", "README a dir/file", "", "git show main:a v1"},
		{"tags and notes", "git tag -am x v2; git notes add -m x; git tag blob $(echo x | git hash-object -w --stdin); git pack-refs --all", "README dir/file", "notes/commits tags/blob tags/v2", "git notes show v2^0"},
		{"stashes", "edit README; git stash; edit a; git stash -u", "README dir/file", "stash/0 stash/1", "git stash pop; test -e a; git stash pop"},
		{"index", "edit a; git add a; rm a; git update-index --split-index", "README dir/file", "index", "git show :a; test ! -e a"},
		{"ignored but staged", "printf 'a\nREADME\n' >.gitignore; edit a; git add -f a; git rm --cached README", ".gitignore a dir/file", "", "test -e a"},
		{"staged removal", "git rm --cached README", "README dir/file", "index", "git status -s | grep '^D  README'"},
		{"ignored repository", "echo deps >.gitignore; git clone -q . deps/unused; git init -qb m deps/x; cd deps/x; commit a", ".gitignore README dir/file", "repositories/deps%2Fx/heads/m repositories/deps%2Fx/work", "git -C deps/x show m:a"},
		{"detached", "git switch -qd; commit a; commit b; git switch -q main", "README dir/file", "detached", "git log --all | grep 'Change b'"},
		{"orphan", "git switch -q --orphan pages; commit a; git switch -q main", "README dir/file", "heads/pages", "git show pages:a"},
		{"work trees", "git worktree add -d in; edit in/a; git worktree add $SHARED/trees/out; edit $SHARED/trees/out/b", "README dir/file", "heads/out worktrees/in/work worktrees/out/work", "git -C in add a; git -C $SHARED/trees/out add b"},
		{"clean work tree", "git worktree add $SHARED/trees/out; cd $SHARED/trees/out; edit a; git stash -u", "README dir/file", "heads/out stash/0 worktrees/out/work", "git -C $SHARED/trees/out stash pop"},
		{"nested", "git init -qb m app; (cd app; commit a; edit b); git add app; git commit -qm x", "README app/a app/b dir/file", "repositories/app/heads/m repositories/app/work", "git -C app show m:a"},
		{"nested in tracked paths", "rm README; git init -q README; edit README/a; cd dir; git init -qb m; commit file", "README/a dir/file", "repositories/README/work repositories/dir/heads/m repositories/dir/work", "git -C dir show m:file"},
		{"merge", "diverge x; edit dir/file; ! git merge --autostash x", "README dir/file later", "autostash " + conflict + "heads/x index operation", "git commit -am x; git show HEAD^2; grep edit dir/file"},
		{"rebase", "diverge x; git switch -q x; edit later; ! git rebase --autostash main", "README dir/file", "autostash " + conflict + "heads/main heads/x index operation", "git add README; git rebase --continue; git status -s | grep 'M later'"},
		{"cherry-pick", "diverge x; ! git cherry-pick ..x; git branch -D x; rm -r .git/logs", "README dir/file", conflict + "detached index operation", "git add README; git cherry-pick --continue; test -e later"},
		{"revert", "commit README; commit README; ! git revert HEAD~", "README dir/file", conflict + "index operation", "git revert --abort"},
		{"am", "diverge x; ! git format-patch --stdout ..x | git am", "README dir/file", "heads/x operation", "git am --skip; test -e later"},
		{"bisect", "commit a; git bisect start; git bisect bad; git checkout -q v1~", "README", "heads/main operation other/bisect/bad", "git bisect reset; test -e a"},
		{"index flags", "git update-index --assume-unchanged README; git update-index --skip-worktree dir/file; edit README; edit dir/file", "README dir/file", "", "grep edit README; grep edit dir/file"},
		{"sparse", "git sparse-checkout set --sparse-index none; test ! -e dir; edit outside/a; rm README", "dir/file outside/a", "", "test -e dir/file"},
		{"directory to link", "mv dir real; ln -s real dir; edit real/file", "README dir real/file", "", "test -L dir"},
		{"LFS", lfs + "commit a.bin; edit a.bin", ".gitattributes README a.bin dir/file", "LFS LFS", "grep 'edit 2' a.bin; git checkout HEAD~ a.bin; grep 'edit 1' a.bin"},
		{"submodule work", "cd lib; commit a; edit a; git stash; edit b", ".gitmodules README dir/file lib", "submodule-changes submodules/lib/stash/0 submodules/lib/work", `test -z "$(git status -s)"; git -C lib show HEAD:b stash`},
		{"submodule deinit", "(cd lib; commit a); git submodule deinit -f lib", ".gitmodules README dir/file lib", "submodules/lib/detached", "git -C lib log --all | grep 'Change a'"},
		{"submodule left behind", "git switch -qc old v1; commit a; edit lib/b", "README a dir/file", "submodules/lib/work", "git -C lib add b"},
		{"unavailable submodule", "edit lib/a", ".gitmodules README dir/file lib", "directories/lib/work submodule-changes", "test -e lib/a"},
		{"submodule moved", "mkdir third; git mv lib third/lib; edit third/lib/a", ".gitmodules README dir/file third/lib", "submodule-changes submodules/lib/work", "test ! -e lib; git -C third/lib show HEAD:a"},
		{"submodule removed", "git rm -q lib", ".gitmodules README dir/file", "", "test ! -e lib"},
		{"submodule added", "git init -qb m new; (cd new; commit a; edit b); git submodule add ./new; git submodule absorbgitdirs", ".gitmodules README dir/file lib new", "submodule-changes repositories/new/heads/m repositories/new/work", "git submodule status new | grep '^ '"},
	}) {
		t.Run(s.name, func(t *testing.T) {
			c := newChain(t, strings.Contains(s.name, "submodule"))
			if strings.HasPrefix(s.name, "unavailable") {
				c.gateway.commit(t, ".gitmodules", "[submodule \"lib\"]\npath = lib\nurl = /nowhere\n")
			}
			c.wantFiles(c.work("set -ex; "+s.script+listObjects), s.files)
			if names := c.wantObjects(); names != s.names {
				t.Fatalf("saved %q, want %q", names, s.names)
			}
			if c.work("").Bundle != nil {
				t.Errorf("a resumed run that did nothing has changes: %s", c.summary)
			}
			c.work("set -ex; " + s.resumed + listObjects)
			c.wantObjects()
		})
	}
}

func TestSubmodulesFollowTheResumedBranch(t *testing.T) {
	c := newChain(t, true)
	origin := c.gateway.origin
	pinned := service.Git(t, origin, "rev-parse", "HEAD:lib")
	// The agent moves the submodule, and then moves it back without staging that.
	c.work("set -ex; git -C lib checkout -q v1; git commit -qam x; git -C lib checkout -q " + pinned)
	service.Git(t, origin, "update-index", "--cacheinfo", "160000,"+service.Git(t, origin, "rev-parse", "HEAD")+",lib")
	c.gateway.commit(t, "later", "")
	if c.work("set -ex; test $(git -C lib rev-parse HEAD) = "+pinned).Bundle != nil {
		t.Errorf("the resumed run has changes: %s", c.summary)
	}
}

func TestCommitsInAPartialCloneAreSaved(t *testing.T) {
	c := newChain(t, false)
	c.work(`set -ex; unset GIT_NO_LAZY_FETCH; commit README; git config uploadpack.allowFilter true
		git clone -q --filter=blob:none file://$PWD copy; cd copy; commit a; edit a; git stash`)
	c.contains("the summary", c.summary, "only its files and new commits")
	c.work("set -ex; cd copy; git fsck; git stash pop; git show HEAD:a HEAD~:README")
}

func TestLookingAroundIsNotWork(t *testing.T) {
	c := newChain(t, true)
	script := "set -ex; git checkout -q v1; git switch -qc topic main; edit README; git stash; git stash pop; git restore .; git gc -q; git worktree add -d $SHARED/trees/old v1"
	if c.work(script).Bundle != nil || c.summary != "" {
		t.Errorf("the run has changes: %s", c.summary)
	}
}

func TestWhatCannotBeSavedIsReported(t *testing.T) {
	c := newChain(t, false)
	c.wantFiles(c.work(`set -ex
		git switch -qc good; commit a; git switch -qc damaged; commit b; git switch -q main
		rm -f .git/objects/$(git rev-parse damaged:b | sed 's|..|&/|')
		edit closed/a; edit secret; chmod 0 closed secret; edit .GIT/a; edit new
		mkdir -p .git/lfs; printf 'version https://git-lfs.github.com/spec/v1\noid sha256:%064d\nsize 5\n' 1 >pointer
		git worktree add -d $SHARED/trees/moved; mv $SHARED/trees/moved $SHARED/trees/away
		echo '[' >.git/config`), "README dir/file new pointer")
	_, warning, _ := strings.Cut(c.summary, `"warning"`)
	c.contains("the warning", warning, "heads/damaged", "trees/moved", "closed/", "secret", ".GIT/a", `LFS content of \"pointer\"`)
	if names, _ := c.unpack(); names != "heads/good" {
		t.Errorf("saved %q", names)
	}
}

func TestAutomaticCommitNamesTheTask(t *testing.T) {
	r := newRig(t, options{})
	base := r.prepare()
	r.converse("session", session("---", "## Fix\x00the\u202e  footer "+strings.Repeat("é", 80), "write a 1"))
	delivered := r.run("deliver", delivery("session", base))
	want := "Fix the footer " + strings.Repeat("é", 54) + "...|Paddock-Run: run-1\n"
	if got := service.Git(t, r.fetch(delivered), "log", "-1", "--format=%s|%(trailers)", delivered.Commit); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// In a random command, FILE and BRANCH are one of a few names, and NUM is a number. Many fail.
var randomCommands = []string{
	"edit FILE", "edit FILE", "commit FILE", "commit FILE", "commit README", "rm FILE", "git mv FILE fNUM", "chmod +x FILE",
	"git add -A", "edit FILE; git add FILE; edit FILE", "git add -N .", "git rm --cached FILE", "git commit -am NUM", "git commit --amend -m NUM",
	"git switch -c BRANCH", "git switch BRANCH", "git switch --detach HEAD~", "git branch -D BRANCH", "git checkout --orphan oNUM; commit FILE",
	"git reset --hard HEAD~", "git reset --soft HEAD~", "git tag tNUM", "git tag -am x tNUM", "git notes add -fm NUM",
	"edit README; git stash", "git stash -u", "git stash pop", "git stash --keep-index",
	"diverge BRANCH; git merge --autostash BRANCH", "diverge BRANCH; edit README; git rebase --autostash BRANCH", "git rebase --apply BRANCH",
	"git cherry-pick ..BRANCH", "git revert HEAD~", "git format-patch --stdout ..BRANCH | git am -3", "git bisect start HEAD HEAD~3",
	"git add -u; git rebase --continue", "git merge --abort", "git gc -q", "git update-index --assume-unchanged FILE; edit FILE",
	"git worktree add -b wNUM $SHARED/trees/NUM && edit $SHARED/trees/NUM/own", "git init nNUM && cd nNUM && commit FILE",
	"visit NUM", "visit NUM", "visit NUM", "cd $top",
}

func randomScript(random *rand.Rand) string {
	pick := func(from ...string) string { return from[random.IntN(len(from))] }
	var script strings.Builder
	for range 5 + random.IntN(25) {
		fill := strings.NewReplacer("FILE", pick("README", "a", "dir/file", "'b c'"), "BRANCH", pick("main", "x", "y/z"), "NUM", strconv.Itoa(random.IntN(1e6)))
		script.WriteString(fill.Replace(pick(randomCommands...)) + "\n")
	}
	return script.String()
}

func TestRandomGitCommandsLoseNothing(t *testing.T) {
	for i := range tier.Rounds(3, 10, 150) {
		seed := tier.Seed(t) + uint64(i)
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			c, random := newChain(t, seed%2 == 0), rand.New(rand.NewPCG(seed, 0))
			for range 2 {
				script := randomScript(random)
				t.Logf("run %d:\n%s", c.runs+1, script)
				c.work(script + listObjects + "; describe >$SHARED/before")
				c.wantObjects()
				// The next Revision must hold all of that again.
				c.work("describe >$SHARED/after; git tag again" + strconv.Itoa(c.runs) + " v1")
				c.wantObjects()
				after := c.read(c.shared("after")) + "\n"
				for line := range strings.Lines(c.read(c.shared("before"))) {
					if !strings.Contains(after, line) {
						t.Fatalf("the resumed run lacks %q:\n%s", line, after)
					}
				}
			}
		})
	}
}
