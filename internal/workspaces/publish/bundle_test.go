package publish

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/blob"
	"github.com/paddock-dev/paddock/internal/workspaces/controller/gateway"
	"github.com/paddock-dev/paddock/internal/workspaces/objects"
	"github.com/paddock-dev/paddock/internal/workspaces/workspace"
	"github.com/paddock-dev/paddock/test/service"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// rig is a repository on a Git server, and a clone in which a test plays the agent.
type rig struct {
	t             *testing.T
	server        *service.GitServer
	origin, clone string
	remote        *remote
}

func newRig(t *testing.T, format string) *rig {
	s := service.NewGitServer(t)
	r := &rig{t: t, server: s, origin: s.Dir("app")}
	service.Git(t, s.Dir(""), "init", "--quiet", "--initial-branch=main", "--object-format="+format, "app")
	service.Git(t, r.origin, "config", "http.receivepack", "true")
	service.Git(t, r.origin, "config", "uploadpack.allowFilter", "true")
	r.commit(r.origin, "long.txt", strings.Repeat("a line\n", 30_000))
	r.clone = s.Clone(t, "app")
	transport, err := gateway.UserTransport(gateway.Options{AllowedAddresses: []string{s.Host}, CAFile: s.CAFile})
	check(t, err)
	r.remote = &remote{http: transport, username: s.Username, password: s.Password}
	r.remote.url, err = url.Parse(s.URL("app"))
	check(t, err)
	return r
}

func (r *rig) commit(dir, name, content string) (id string) {
	check(r.t, os.WriteFile(filepath.Join(dir, name), []byte(content), 0o644))
	service.Git(r.t, dir, "add", ".")
	service.Git(r.t, dir, "commit", "--quiet", "-m", "Change "+name)
	return service.Git(r.t, dir, "rev-parse", "HEAD")
}

// pack returns a bundle with a thin pack of the clone's revisions.
func (r *rig) pack(revisions ...string) []byte {
	cmd := exec.Command("git", "pack-objects", "--stdout", "--revs", "--thin", "--delta-base-offset")
	cmd.Dir, cmd.Stdin = r.clone, strings.NewReader(strings.Join(revisions, "\n")+"\n")
	pack, err := cmd.Output()
	check(r.t, err)
	return append([]byte("# v2 git bundle\n\n"), pack...)
}

func (r *rig) load(tip string, data []byte) (*bundle, error) {
	store, err := objects.OpenDir(objects.DirOptions{Path: r.t.TempDir()})
	check(r.t, err)
	o := blob.Object{Key: "revisions/r.bundle", Size: uint64(len(data)), SHA256: fmt.Sprintf("%x", sha256.Sum256(data))}
	check(r.t, store.Put(r.t.Context(), o, bytes.NewReader(data)))
	f, err := r.remote.openFetcher(r.t.Context())
	check(r.t, err)
	b := &bundle{}
	r.t.Cleanup(b.close)
	return b, b.load(r.t.Context(), store, &workspace.Revision{Declaration: workspace.Declaration{FinalCommit: tip, Bundle: workspace.StoredObject(o)}}, f)
}

func TestPushIsACompareAndSwap(t *testing.T) {
	for _, format := range []string{"sha1", "sha256"} {
		t.Run(format, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, format)
			r.commit(r.clone, "long.txt", strings.Repeat("a line\n", 30_001))
			tip := r.commit(r.clone, "long.txt", "first\n"+strings.Repeat("a line\n", 30_002))
			b, err := r.load(tip, r.pack(tip, "^origin/main"))
			check(t, err)
			p, err := r.remote.openPusher(t.Context(), "paddock/x")
			check(t, err)

			service.Git(t, r.origin, "branch", "paddock/x") // after the advertisement
			theirs := service.Git(t, r.origin, "rev-parse", "paddock/x")
			if err := p.push(t.Context(), tip, b.pack.Branch(), b.packSize); !errors.Is(err, fault.PushRejected) || service.Git(t, r.origin, "rev-parse", "paddock/x") != theirs {
				t.Fatalf("a push over a branch that has changed: %v", err)
			}
			p, err = r.remote.openPusher(t.Context(), "paddock/x")
			check(t, err)
			check(t, p.push(t.Context(), tip, b.pack.Branch(), b.packSize))
			if service.Git(t, r.origin, "fsck", "--strict"); service.Git(t, r.origin, "rev-parse", "paddock/x") != tip || !b.contains(theirs) {
				t.Fatal("the branch is not at the pushed commit")
			}
		})
	}
}

func TestDeltasAgainstATreeAndItsFiles(t *testing.T) {
	t.Parallel()
	r := newRig(t, "sha1")
	write := func(dir string, files int, last string) string {
		for i := range files {
			check(t, os.WriteFile(filepath.Join(dir, fmt.Sprint("file-", i)), []byte(strings.Repeat(fmt.Sprintln("line of", i), 500)+last), 0o644))
		}
		return r.commit(dir, "last", last)
	}
	write(r.origin, 60, "old")
	service.Git(t, r.clone, "pull", "--quiet")
	tip := write(r.clone, 12, "new")
	_, err := r.load(tip, r.pack(tip, "^origin/main"))
	check(t, err)
}

func TestBadBundlesAreRefused(t *testing.T) {
	t.Parallel()
	r := newRig(t, "sha1")
	unpushed := r.commit(r.clone, "a.txt", "a")
	tip := r.commit(r.clone, "b.txt", "b")
	later := r.commit(r.clone, "secret.txt", "other work")
	orphan := service.Git(t, r.clone, "commit-tree", "-m", "Orphan", tip+"^{tree}")
	good := r.pack(tip, "^origin/main")
	for _, c := range []struct {
		want, tip string
		data      []byte
	}{
		{"3 objects that are not part of the branch", tip, r.pack(later, "^origin/main")},
		{"lacks commit", later, good},
		{"no longer has a commit", tip, r.pack(tip, "^"+unpushed)},
		{"shares no history", orphan, r.pack(orphan)},
		{"does not end with its checksum", tip, append(bytes.Clone(good), "trailing"...)},
		{"entry at offset", tip, good[:len(good)/2]},
		{"not a Git bundle", tip, []byte("text\n\n")},
	} {
		if _, err := r.load(c.tip, c.data); !errors.Is(err, fault.RevisionNotPublishable) || !strings.Contains(err.Error(), c.want) {
			t.Errorf("want %q, got %v", c.want, err)
		}
	}
}

func TestAddressRulesApply(t *testing.T) {
	t.Parallel()
	r := newRig(t, "sha1")
	var err error
	r.remote.http, err = gateway.UserTransport(gateway.Options{CAFile: r.server.CAFile})
	check(t, err)
	if _, err := r.remote.openPusher(t.Context(), "paddock/x"); !errors.Is(err, fault.AddressForbidden) {
		t.Fatalf("the test's loopback server is not in the allow-list: %v", err)
	}
}

func TestCIConfiguration(t *testing.T) {
	t.Parallel()
	for want, paths := range map[bool]string{
		true: ".github/workflows/ci.yml .GitHub/Workflows/x .github/actions/a/run.js tools/a/action.yaml .github .gitea/workflows .forgejo/workflows/a.yml " +
			".gitlab-ci.yml ci/build.gitlab-ci.yml .gitlab/ci/a.yml services/Jenkinsfile.prod .circleci/config.yml .woodpecker.yaml",
		false: "README.md .github/CODEOWNERS .github/workflows.md docs/.github/workflows/ci.yml .gitignore .gitlab/issue_templates/a.md src/action.go .cirrus",
	} {
		for path := range strings.FieldsSeq(paths) {
			if isCIConfiguration(path) != want {
				t.Errorf("%s: want %t", path, want)
			}
		}
	}
}
