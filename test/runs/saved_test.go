package runs

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/workspaces/savedwork"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/service"
)

// runScript runs a shell script that must succeed. It returns the run, its refs' prefix and the output.
func runScript(t *testing.T, c *cluster.Cluster, script string, flags ...string) (id, refs, output string) {
	t.Helper()
	args := append([]string{"run", "--agent", cluster.Agent, "--model", cluster.Model, "--template", cluster.Template}, flags...)
	output = c.Must(append(args, "run set -e; "+strings.ReplaceAll(script, "\n", ";")+"; echo done=$((6*7))")...)
	wantContains(t, output, "done=42")
	id = followedRun(t, output)
	return id, "refs/paddock/" + id[len(id)-8:] + "/", output
}

// repositoryWithVersions creates a repository whose two commits change the file version.
func repositoryWithVersions(t *testing.T, c *cluster.Cluster) string {
	t.Helper()
	dir := t.TempDir()
	service.Git(t, dir, "init", "--quiet", "--initial-branch=main")
	for _, version := range []string{"1\n", "2\n"} {
		c.Check(os.WriteFile(filepath.Join(dir, "version"), []byte(version), 0o644))
		service.Git(t, dir, "add", ".")
		service.Git(t, dir, "commit", "--quiet", "-m", dir)
	}
	return dir
}

func onlySideWork(t *testing.T, c *cluster.Cluster) {
	local := repositoryWithVersions(t, c)
	id, refs, output := runScript(t, c, "git switch -qc topic; echo 3 >version; git commit -qam x; git switch -q main; echo 4 >version; git stash", "--repo", local)
	wantContains(t, output, "Also saved", "heads/topic", "stash/0")
	wantEqual(t, "the diff", c.MustIn(local, "run", "diff", id), "")
	wantContains(t, c.MustIn(local, "run", "fetch", id), refs+"heads/topic", refs+"stash/0")

	id, refs, _ = runScript(t, c, "git stash show; git tag v3 topic", "--resume", id)
	wantContains(t, c.MustIn(local, "run", "fetch", id, "-o", "json"), `"`+refs+`tags/v3"`)
	wantEqual(t, "the user's tags and stash", service.Git(t, local, "for-each-ref", "refs/tags", "refs/stash"), "")
	service.Git(t, local, "stash", "apply", "--quiet", refs+"stash/0")
	wantContains(t, service.Git(t, local, "diff", refs+"heads/topic"), "-3\n+4")
}

func submoduleAndLFSWork(t *testing.T, c *cluster.Cluster) {
	local := repositoryWithVersions(t, c)
	service.Git(t, local, "-c", "protocol.file.allow=always", "submodule", "--quiet", "add", repositoryWithVersions(t, c), "lib")
	service.Git(t, local, "commit", "--quiet", "-m", "Add lib")
	id, refs, output := runScript(t, c, "echo 3 >lib/version; echo '*.bin filter=lfs -text' >.gitattributes; echo large >a.bin", "--repo", local)
	wantContains(t, output, "\n  lib/version ")

	// A clone without the submodule gets its changed files.
	other := t.TempDir()
	service.Git(t, other, "clone", "--quiet", local, ".")
	wantContains(t, c.MustIn(other, "run", "fetch", id, "-o", "json"), "git submodule update --init")
	wantEqual(t, "lib/version", service.Git(t, other, "show", refs+"submodule-changes:lib/version"), "3")
	patch := filepath.Join(other, "patch")
	c.Check(os.WriteFile(patch, []byte(c.MustIn(t.TempDir(), "run", "diff", id)), 0o644))
	wantContains(t, service.Git(t, local, "apply", "--check", "--numstat", patch), "1\t1\tlib/version")

	wantContains(t, c.MustIn(local, "run", "fetch", id, "--branch", "fix"), refs+"submodules/lib/work (in lib)", "1 LFS object")
	service.Git(t, local, "switch", "--quiet", "--recurse-submodules", "fix")
	digest := fmt.Sprintf("%x", sha256.Sum256([]byte("large\n")))
	wantContains(t, service.Git(t, local, "show", "fix:a.bin"), digest)
	for path, want := range map[string]string{"lib/version": "3\n", ".git/" + savedwork.LFSFile(digest): "large\n"} {
		got, err := os.ReadFile(filepath.Join(local, path))
		c.Check(err)
		wantEqual(t, path, string(got), want)
	}
}

func shallowWork(t *testing.T, c *cluster.Cluster) {
	local := t.TempDir()
	service.Git(t, local, "clone", "--quiet", "--depth=1", "file://"+repositoryWithVersions(t, c), ".")
	id, _, _ := runScript(t, c, `git clone -q . copy; echo 3 >copy/version; git -C copy commit -qam x
		git init -q --object-format=sha256 app; echo 4 >app/version; echo 5 >version; git stash`, "--repo", local)
	id, refs, _ := runScript(t, c, "git -C copy log", "--resume", id)
	var fetched struct {
		Refs []struct{ Name, Repository string }
	}
	c.Check(json.Unmarshal([]byte(c.MustIn(local, "run", "fetch", id, "--branch", "fix", "-o", "json")), &fetched))
	var versions string
	for _, ref := range fetched.Refs {
		if strings.HasSuffix(ref.Name, "/work") {
			versions += service.Git(t, ref.Repository, "show", ref.Name+":version")
		}
	}
	wantEqual(t, "the nested repositories", versions, "43")
	wantEqual(t, "the branch and the stash", service.Git(t, local, "show", "fix:copy/version", "fix:app/version", refs+"stash/0:version"), "3\n4\n5")
	service.Git(t, local, "fsck", "--strict")
}

func setupOutputIsNotWork(t *testing.T, c *cluster.Cluster) {
	local := repositoryWithVersions(t, c)
	const setup = "test -e tool || git clone -q . tool; mkdir -p deps; touch deps/a deps/b 'lock [1]'; echo set-up >version"
	id, _, _ := runScript(t, c, "touch own lock*; git add --all -- . :!version; git commit -qm x; echo edit >deps/a; touch deps/new tool/new", "--repo", local, "--setup", setup)
	resumed, _, _ := runScript(t, c, "grep set-up version; grep edit deps/a; echo edit >deps/b", "--resume", id)
	for id, want := range map[string]string{id: "deps/a deps/new own tool/new", resumed: "deps/a deps/b deps/new own tool/new"} {
		c.MustIn(local, "run", "fetch", id, "--branch", id)
		wantEqual(t, "the changed files", strings.Join(strings.Fields(service.Git(t, local, "diff", "--name-only", "main", id)), " "), want)
	}
	wantEqual(t, "other refs", service.Git(t, local, "for-each-ref", "refs/paddock"), "")
}
