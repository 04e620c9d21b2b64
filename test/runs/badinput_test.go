package runs

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/paddock-dev/paddock/client/workspaces"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/scriptagent"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/tier"
)

// wrongSecret is a key or password that its server rejects and echoes.
const wrongSecret = "wrong-secret-6f1d0c9b7a"

// badRun is a run that must fail with a code.
type badRun struct {
	name, code string
	script     string
	flags      []string
}

// failEarly checks runs that fail before their agent starts.
func failEarly(t *testing.T, c *cluster.Cluster, runs ...badRun) {
	for _, bad := range runs {
		t.Run(bad.name, func(t *testing.T) {
			c := c.For(t)
			if run := wantFailure(t, c, c.Detach("say hello", bad.flags...), bad.code); run.Delivery.Revision != nil {
				t.Errorf("the run delivered %+v", run.Delivery.Revision)
			}
		})
	}
}

// failAndDeliver checks runs that fail in their turn, and must still deliver their work.
func failAndDeliver(t *testing.T, c *cluster.Cluster, runs ...badRun) {
	for _, bad := range runs {
		t.Run(bad.name, func(t *testing.T) {
			c := c.For(t)
			id := c.Detach("write work.txt half done\n"+bad.script, bad.flags...)
			wantFailure(t, c, id, bad.code)
			wantEqual(t, "work.txt", c.Delivered(id, cluster.Repo, "work.txt"), "half done")
		})
	}
}

// badRequests are rejected before a run exists.
func badRequests(t *testing.T, c *cluster.Cluster) {
	const prompt = "a request that must be rejected"
	empty := t.TempDir()
	service.Git(t, empty, "init", "--quiet")
	for _, bad := range []badRun{
		{name: "plain HTTP", code: "invalid_input", flags: []string{"--repo", "http://" + c.Git.Host + "/app"}},
		{name: "password in the URL", code: "invalid_input", flags: []string{"--repo", "https://u:" + wrongSecret + "@" + c.Git.Host + "/app"}},
		{name: "missing path", code: "invalid_input", flags: []string{"--repo", filepath.Join(empty, "missing")}},
		{name: "empty local repository", code: "repository_empty", flags: []string{"--repo", empty}},
		{name: "option as a branch", code: "invalid_input", flags: []string{"--ref=--upload-pack=x"}},
		{name: "unknown agent", code: "not_found", flags: []string{"--agent", "missing"}},
		{name: "unknown model", code: "not_found", flags: []string{"--model", "missing"}},
		{name: "unknown credential", code: "not_found", flags: []string{"--credential", "missing"}},
		{name: "another host's credential", code: "credential_host_mismatch", flags: []string{"--repo", "https://" + service.FreeAddr(t) + "/app", "--credential", cluster.Credential}},
	} {
		r := c.Try(c.RunArgs(prompt, append(bad.flags, "--detach")...)...)
		if r.Code == 0 || r.Stdout != "" || !strings.Contains(r.Stderr, bad.code) || strings.Contains(r.Stderr, wrongSecret) {
			t.Errorf("%s: exit %d, want %s:\n%s%s", bad.name, r.Code, bad.code, r.Stdout, r.Stderr)
		}
	}
	for run, err := range c.API.Runs(t.Context()) {
		if err != nil || run.Prompt == prompt {
			t.Errorf("a rejected request left the run %+v (%v)", run, err)
		}
	}
}

// wrongCredential must run alone: while a host has two credentials, every run has to name one.
func wrongCredential(t *testing.T, c *cluster.Cluster) {
	add := c.Command("credential", "add", "wrong", "--host", c.Git.Host, "--username", c.Git.Username, "--password-stdin")
	add.Stdin = strings.NewReader(wrongSecret)
	wantEqual(t, "exit status", c.Exec(add).Code, 0)
	failEarly(t, c, badRun{name: "wrong credential", code: "repository_auth_failed", flags: []string{"--repo", c.Git.URL(cluster.PrivateRepo), "--credential", "wrong"}})
	c.Must("credential", "delete", "wrong")
}

func badRepositories(t *testing.T, c *cluster.Cluster) {
	unlisted := httptest.NewTLSServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		t.Errorf("a server that the operator did not list got a request for %s", r.URL)
	}))
	defer unlisted.Close()
	failEarly(t, c,
		badRun{name: "URL", code: "repository_not_found", flags: []string{"--repo", c.Git.URL("missing")}},
		badRun{name: "private address", code: "address_forbidden", flags: []string{"--repo", unlisted.URL + "/app"}},
		badRun{name: "branch", code: "branch_not_found", flags: []string{"--ref", "missing"}},
		badRun{name: "empty", code: "repository_empty", flags: []string{"--repo", c.Git.Create(t, "empty", nil)}},
	)
}

func badTemplates(t *testing.T, c *cluster.Cluster) {
	shell, err := os.ReadFile(service.Busybox(t))
	if err != nil {
		t.Fatal(err)
	}
	c.AddTemplate("nogit", service.Image(t, c.Registry, "nogit", service.File{Name: "bin/sh", Body: string(shell), Mode: 0o755}))
	failEarly(t, c,
		badRun{name: "unknown", code: "template_not_found", flags: []string{"--template", "missing"}},
		badRun{name: "without git", code: "git_missing", flags: []string{"--template", "nogit"}},
	)
}

func badModels(t *testing.T, c *cluster.Cluster) {
	echo := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		http.Error(w, `{"error":{"message":"wrong key `+r.Header.Get("X-Api-Key")+`"}}`, http.StatusUnauthorized)
	}))
	defer echo.Close()
	c.AddModel("wrong-key", "anthropic", echo.URL, wrongSecret)
	c.AddModel("down", "openai", "http://"+service.FreeAddr(t), c.ModelKey)
	wantContains(t, c.Must("model", "test", cluster.Model), "10 input and 5 output tokens")
	if r := c.Try("model", "test", "wrong-key"); r.Code == 0 || !strings.Contains(r.Stderr, "model_auth_failed") || strings.Contains(r.Stderr, wrongSecret) {
		t.Errorf("model test with a wrong key: exit %d: %s", r.Code, r.Stderr)
	}
	failAndDeliver(t, c,
		badRun{"401", "model_auth_failed", "model hello", []string{"--model", "wrong-key"}},
		badRun{"402", "model_rate_limited", "model hello\nmodel @@fail 402@@", nil},
		badRun{"cut", "model_answer_cut", "model @@cut First I will@@", nil},
		badRun{"unreachable", "model_unavailable", "model hello", []string{"--model", "down"}},
	)
}

func silentModel(t *testing.T, c *cluster.Cluster) {
	failAndDeliver(t, c, badRun{"hang", "model_timeout", "model @@hang@@", nil})
}

func badAgents(t *testing.T, c *cluster.Cluster) {
	unfinishedTurns(t, c)
	failAndDeliver(t, c,
		badRun{"crash", "agent_exited", "crash", nil},
		badRun{"garbage", "agent_output_invalid", "garbage", nil},
		badRun{"endless line", "agent_output_limit", "longline", nil},
	)
	c.Must("agent", "add", "not-acp", "--dir", scriptagent.Build(t), "--", "sh", "-c", "echo usage: not an agent >&2; exit 2")
	run := wantFailure(t, c, c.Detach("say hello", "--agent", "not-acp"), "agent_start_failed")
	wantContains(t, run.Error.Message, "usage: not an agent")
}

// The agent has to write 128 MiB, which is too slow for every run of the tests.
func TestFloodingAgent(t *testing.T) {
	tier.Slice(t)
	c := cluster.New(t, cluster.Options{})
	failAndDeliver(t, c, badRun{"flood", "agent_output_limit", "flood", nil})
	c.CheckReleased()
}

func fullDisk(t *testing.T, c *cluster.Cluster) {
	c.AddTemplate("small", service.GitImage(t, c.Registry), "--writable-layer-size", "32Mi")
	large := c.Git.Create(t, "large", map[string]string{"file": strings.Repeat("x", 33<<20)})
	failEarly(t, c, badRun{name: "clone", code: "sandbox_disk_full", flags: []string{"--template", "small", "--repo", large}})

	t.Run("turn", func(t *testing.T) {
		c := c.For(t)
		id := c.Detach("write work.txt half done\nrun dd if=/dev/zero of=$HOME/filler bs=64k\nflood", "--template", "small")
		wantFailure(t, c, id, "sandbox_disk_full")
		wantEqual(t, "work.txt", c.Delivered(id, cluster.Repo, "work.txt"), "half done")
	})
}

const smallDiskSize = 32 << 20

// smallDisk returns the root of a file system that is quick to fill.
func smallDisk(t *testing.T) (dir string) {
	dir = t.TempDir()
	if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, "size="+strconv.Itoa(smallDiskSize)); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := syscall.Unmount(dir, syscall.MNT_DETACH); err != nil {
			t.Error(err)
		}
	})
	return dir
}

// fullObjectStore must run alone. The work waits in the sandbox until the store has space again,
// and the returned scenario checks that the next attempt delivers it.
func fullObjectStore(t *testing.T, c *cluster.Cluster, dir string) func(*testing.T, *cluster.Cluster) {
	filler := filepath.Join(dir, "filler")
	if err := os.WriteFile(filler, make([]byte, smallDiskSize), 0o600); !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("fill the disk: %v", err)
	}
	upload := c.Try(c.RunArgs("say hello", "--repo", c.Git.Clone(t, cluster.Repo))...)
	if upload.Code == 0 || !strings.Contains(upload.Stderr, "disk_full") {
		t.Errorf("upload to a full store: exit %d\n%s", upload.Code, upload.Stderr)
	}
	id := c.Detach("write work.txt all done")
	c.WaitRun(id, "the error disk_full", func(r workspaces.Run) bool { return r.Error != nil && r.Error.Code == "disk_full" })
	if err := os.Remove(filler); err != nil {
		t.Fatal(err)
	}
	return func(t *testing.T, c *cluster.Cluster) {
		c.Must("run", "wait", id)
		wantEqual(t, "error", c.WaitDone(id).Error, nil)
		wantEqual(t, "work.txt", c.Delivered(id, cluster.Repo, "work.txt"), "all done")
	}
}
