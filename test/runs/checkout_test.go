package runs

import (
	"crypto/rand"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/service"
)

func TestCheckouts(t *testing.T) {
	scenarios{
		"third party": thirdPartySubmodule,
		"complete":    completeCheckout,
		"incomplete":  incompleteCheckout,
		"incremental": incrementalUpload,
		"shallow":     shallowCheckout,
		"oversized":   oversizedCheckout,
		"unsaved":     unsavedFiles,
	}.runOn(t, cluster.New(t, cluster.Options{Env: []string{"PADDOCK_CONTROLLER_ALLOWED_ADDRESSES=127.0.0.1"}}))
}

// assertInCheckout starts a run in which each shell command must succeed.
func assertInCheckout(t *testing.T, c *cluster.Cluster, flags []string, commands ...string) (id, stderr string) {
	t.Helper()
	script := "run exec 2>&1; set -ex; " + strings.Join(commands, "; ") + "; echo passed-$((6*7))"
	started := c.Try(c.RunArgs(script, append(flags, "--detach")...)...)
	if id = strings.TrimSpace(started.Stdout); id == "" {
		t.Fatal(started.Stderr)
	}
	c.Must("run", "wait", id)
	wantContains(t, c.Must("run", "logs", id), "passed-42")
	return id, started.Stderr
}

func commitContent(t *testing.T, c *cluster.Cluster, dir, name, content string, flags ...string) {
	t.Helper()
	c.Check(os.WriteFile(filepath.Join(dir, name), []byte(content), 0o644))
	service.Git(t, dir, "add", name)
	service.Git(t, dir, append([]string{"commit", "--quiet", "-m", "Write " + name}, flags...)...)
}

// linkSubmodule commits a submodule without cloning it.
func linkSubmodule(t *testing.T, dir, path, url, commit string) {
	t.Helper()
	service.Git(t, dir, "config", "--file=.gitmodules", "submodule."+path+".path", path)
	service.Git(t, dir, "config", "--file=.gitmodules", "submodule."+path+".url", url)
	service.Git(t, dir, "update-index", "--add", "--cacheinfo", "160000,"+commit+","+path, ".gitmodules")
	service.Git(t, dir, "commit", "--quiet", "-m", "Add "+path)
}

func completeCheckout(t *testing.T, c *cluster.Cluster) {
	for _, name := range []string{"private-top", "private-lib", "inner"} {
		c.Git.Create(t, name, map[string]string{"name": name, "raw.bin": "committed without LFS"})
	}
	top, lib := c.Git.Dir("private-top"), c.Git.Dir("private-lib")
	service.CommitLFS(t, lib, "lib.bin", "in the submodule")
	linkSubmodule(t, lib, "in ner", "../inner", service.Git(t, c.Git.Dir("inner"), "rev-parse", "HEAD"))
	linkSubmodule(t, top, "deps/lib", "../private-lib", service.Git(t, lib, "rev-parse", "HEAD"))
	service.CommitLFS(t, top, "data.bin", "on main")
	service.Git(t, top, "tag", "--annotate", "--message=Release", "v1.2.0")
	service.Git(t, top, "switch", "--quiet", "--create", "feature")
	service.CommitLFS(t, top, "data.bin", strings.Repeat("x", 200_000))
	service.Git(t, top, "switch", "--quiet", "main")
	checks := []string{
		`git describe | grep ^v1.2.0-`, `git fetch`, `git fetch origin main`, `git diff --name-only main | grep data.bin`, `git diff --quiet main origin/HEAD`,
		`test $(wc -c < data.bin) = 200000`, `grep submodule deps/lib/lib.bin`, `grep inner "deps/lib/in ner/name"`, `test -d ".git/modules/deps/lib/modules/in ner"`,
		`touch *.bin`, `test -z "$(git status --short)"`, `grep without raw.bin`, `git fsck`, `if git push origin HEAD:new; then false; fi`,
		`git checkout main -- data.bin`, `grep "on main" data.bin`,
		`echo new > data.bin`, `git commit -am Change`, `git show HEAD:data.bin | grep "size 4"`, `rm data.bin`, `git checkout .`, `grep new data.bin`,
	}
	assertInCheckout(t, c, []string{"--repo", c.Git.URL("private-top"), "--ref", "feature"}, checks...)

	service.Git(t, top, "switch", "--quiet", "feature")
	service.Git(t, top, "-c", "protocol.file.allow=always", "submodule", "update", "--quiet", "--init", "--recursive")
	service.CommitLFS(t, filepath.Join(top, "deps/lib"), "lib.bin", "unpushed, in the submodule")
	service.Git(t, top, "commit", "--quiet", "-am", "Update the submodule")
	c.Check(os.WriteFile(filepath.Join(top, "key.txt"), nil, 0o644))
	id, stderr := assertInCheckout(t, c, []string{"--repo", top}, append(checks, "grep unpushed deps/lib/lib.bin", "git -C deps/lib fetch", "test ! -e key.txt")...)
	wantContains(t, stderr, "until you commit them: key.txt")
	assertInCheckout(t, c, []string{"--repo", top, "--resume", id}, "grep new data.bin", "grep unpushed deps/lib/lib.bin")
}

func incompleteCheckout(t *testing.T, c *cluster.Cluster) {
	url, dir := c.Git.Create(t, "incomplete", map[string]string{"a": "a"}), c.Git.Dir("incomplete")
	for path, url := range map[string]string{"gone": "../gone", "unpushed": "../app", "path": c.Git.Dir(cluster.Repo)} {
		linkSubmodule(t, dir, path, url, strings.Repeat("1", 40))
	}
	c.Check(os.Remove(service.CommitLFS(t, dir, "absent.bin", "absent")))
	c.Check(os.WriteFile(service.CommitLFS(t, dir, "damaged.bin", "right"), []byte("wrong"), 0o644))
	service.CommitLFS(t, dir, "good.bin", "good")
	checks := []string{"grep ^oid absent.bin", "grep ^oid damaged.bin", "grep good good.bin", `test -z "$(git status --short)"`}

	id, _ := assertInCheckout(t, c, []string{"--repo", url}, checks...)
	wantContains(t, c.Must("run", "logs", id), "Submodule gone", "repository_not_found", "Submodule unpushed", "Submodule path", "(absent.bin)", "(damaged.bin)")
	wantEqual(t, "delivery", c.WaitDone(id).Delivery.State, "unchanged")
	_, stderr := assertInCheckout(t, c, []string{"--repo", dir, "--ref", "HEAD"}, checks...)
	wantContains(t, stderr, "submodule gone is not included", "absent.bin, damaged.bin")
}

func oversizedCheckout(t *testing.T, c *cluster.Cluster) {
	url := c.Git.Create(t, "oversized", map[string]string{"a": "a"})
	service.CommitLFS(t, c.Git.Dir("oversized"), "large.bin", strings.Repeat("x", 80<<20))
	id := c.Detach("say started$((1))", "--repo", url, "--disk", "64Mi")
	run := c.WaitDone(id)
	wantEqual(t, "status", run.Status, "failed")
	wantContains(t, run.Error.Message+run.Error.Remedy, "--disk")
	wantEqual(t, "the agent started", strings.Contains(c.Output(id), "started"), false)
}

func unsavedFiles(t *testing.T, c *cluster.Cluster) {
	result := c.Try(c.RunArgs("run echo kept >kept.txt; echo lost >lost.txt; chmod 0 lost.txt")...)
	wantEqual(t, "the command failed", result.Code != 0, true)
	wantContains(t, result.Stderr, "lost.txt", "only a part of its work was saved")
}

// A submodule on another host must not get a private repository with the run's credential.
func thirdPartySubmodule(t *testing.T, c *cluster.Cluster) {
	other, files := service.NewGitServer(t), map[string]string{"a": "a"}
	url, libURL := c.Git.Create(t, "consumer", files), other.Create(t, "lib", files)
	linkSubmodule(t, other.Dir("lib"), "private", c.Git.URL(cluster.PrivateRepo), service.Git(t, c.Git.Dir(cluster.PrivateRepo), "rev-parse", "HEAD"))
	linkSubmodule(t, c.Git.Dir("consumer"), "lib", libURL, service.Git(t, other.Dir("lib"), "rev-parse", "HEAD"))
	id, _ := assertInCheckout(t, c, []string{"--repo", url}, "test -e lib/a", "test ! -e lib/private/README.md", "git ls-remote --get-url "+url+"-utils | grep ^https")
	wantContains(t, c.Must("run", "logs", id), "Submodule lib/private", "repository_auth_failed")
}

func incrementalUpload(t *testing.T, c *cluster.Cluster) {
	noise := make([]byte, 1<<20)
	rand.Read(noise)
	c.Git.Create(t, "large", map[string]string{"noise": string(noise)})
	one, other := c.Git.Clone(t, "large"), c.Git.Clone(t, "large")
	commitContent(t, c, one, "secret", "only in the first clone")
	first, _ := assertInCheckout(t, c, []string{"--repo", one}, "test -e secret")
	c.WaitDone(first)
	c.Must("run", "delete", first)

	commitContent(t, c, other, "noise", string(noise)+"one line\n")
	secret := service.Git(t, one, "rev-parse", "HEAD:secret")
	id, stderr := assertInCheckout(t, c, []string{"--repo", other}, "git fsck", "grep -q 'one line' noise", "if git cat-file -e "+secret+"; then false; fi", "echo done > result")
	if !regexp.MustCompile(`\(\d+ B\)`).MatchString(stderr) {
		t.Errorf("the second upload is not small: %s", stderr)
	}
	wantContains(t, c.MustIn(t.TempDir(), "run", "diff", id), "+done")
}

func shallowCheckout(t *testing.T, c *cluster.Cluster) {
	c.Git.Create(t, "deep", map[string]string{"depth": "1"})
	commitContent(t, c, c.Git.Dir("deep"), "depth", "2")
	service.Git(t, c.Git.Dir("deep"), "tag", "--annotate", "--message=Release", "v2")
	dir := t.TempDir()
	service.Git(t, dir, "clone", "--quiet", "--depth=1", "file://"+c.Git.Dir("deep"), ".")
	id, _ := assertInCheckout(t, c, []string{"--repo", dir, "--ref", "v2"}, "git fsck", "git fetch", "test $(git describe) = v2", "echo 3 > depth")
	c.MustIn(dir, "run", "fetch", id, "--branch", "result")
	wantEqual(t, "depth", service.Git(t, dir, "show", "result:depth"), "3")
	wantContains(t, c.MustIn(t.TempDir(), "run", "diff", id), "+3")
}
