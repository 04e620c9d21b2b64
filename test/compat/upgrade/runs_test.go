package upgrade

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/client/workspaces"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/mockmodel"
	"github.com/paddock-dev/paddock/test/scriptagent"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/tier"
)

const tenantAPI = "/api/v1/tenants/default/"

func (in *installation) want(what, got, part string) {
	in.t.Helper()
	if !strings.Contains(got, part) {
		in.t.Errorf("%s lacks %q:\n%s", what, part, got)
	}
}

func (s *stored) addTenantAndRuns(in *installation) (check func()) {
	clone := prepareRuns(in)
	return inOrder(s.addTenant(in), s.addRuns(in, clone), func() { checkCurrentNode(in, clone) })
}

func checkCurrentNode(in *installation, clone process) {
	// The second of these runs follows an upload by today's CLI.
	for _, tag := range []string{"v1", "v2"} {
		service.Git(in.t, clone.dir, "commit", "--allow-empty", "-m", tag)
		service.Git(in.t, clone.dir, "tag", tag)
		in.wantFiles(clone, in.finishRun(clone, "new", "--model", "openai"), "new")
	}
	shallow := process{dir: in.t.TempDir()}
	service.Git(in.t, shallow.dir, "clone", "--depth=1", "file://"+clone.dir, ".")
	in.finishRun(shallow, "shallow", "--model", "openai") // the guest in the release's template cannot do this
}

// addTenant adds a tenant with a quota, keys, a template from a Dockerfile, and a volume.
func (s *stored) addTenant(in *installation) func() {
	in.run("tenant", "create", "beta", "--max-sandboxes", "1")
	in.run("tpl", "share", "base")
	revoked := in.run("key", "create", "--tenant", "beta")
	in.run("key", "revoke", field(in.t, in.run("key", "list", "--tenant", "beta", "-o", "json"), "(?:key_)?id"))
	key, reader := in.run("key", "create", "--tenant", "beta"), in.run("key", "create", "--tenant", "beta", "--role", "read-only")
	beta := func(args ...string) string { return in.run(append([]string{"--api-key", key}, args...)...) }

	dir := in.t.TempDir()
	check(in.t, os.WriteFile(filepath.Join(dir, "Dockerfile"), []byte("FROM base\nCOPY note /\nRUN cat /note /note >/built\n"), 0o600))
	check(in.t, os.WriteFile(filepath.Join(dir, "note"), []byte("copied "), 0o600))
	build := func(alias string) (job string) {
		return field(in.t, beta("tpl", "build", dir, "--alias", alias, "--build-memory", "256Mi", "--build-disk", "64Mi", "-o", "json"), "job_id")
	}
	job := build("built")
	beta("volume", "create", "data", "--size", "32Mi")
	holder := beta("sandbox", "create", "built", "--volume", "data:/data")
	beta("sandbox", "exec", holder, "--", "sh", "-c", "echo kept >/data/file")

	return func() {
		info, create := in.master+"/cube/sandbox/info?sandbox_id=", in.master+"/cube/sandbox"
		in.expectAs(reader, http.StatusOK, http.MethodGet, info+holder, "")
		in.expectAs(reader, http.StatusForbidden, http.MethodPost, create, `{"template_id":"built"}`)
		in.expectAs(revoked, http.StatusUnauthorized, http.MethodGet, info+holder, "")
		in.expectAs(key, http.StatusNotFound, http.MethodGet, info+s.running, "")
		if _, err := in.try("--api-key", key, "sandbox", "create", "built"); err == nil || !strings.Contains(err.Error(), "quota") {
			in.t.Errorf("a create above the quota: %v", err)
		}

		beta("sandbox", "delete", holder)
		next := beta("sandbox", "create", "built", "--volume", "data:/data")
		in.want("the new sandbox", beta("sandbox", "exec", next, "--", "cat", "/built", "/data/file"), "copied copied kept")
		beta("sandbox", "delete", next)
		beta("volume", "delete", "data")

		in.want("the release's build log", beta("tpl", "logs", job), "running in sandbox")
		if log := beta("tpl", "logs", build("again")); strings.Contains(log, "running in sandbox") {
			in.t.Errorf("the same build did not come from the release's cache:\n%s", log)
		}
		beta("tpl", "delete", "built", "again")
	}
}

// prepareRuns adds the default template and a model of each protocol, and returns a clone of the
// repository "private". The model server and the Git server both require their secrets.
func prepareRuns(in *installation, more ...service.File) (clone process) {
	const key = "sk-of-the-release"
	model := httptest.NewServer(mockmodel.New(key))
	in.t.Cleanup(model.Close)
	in.run("tpl", "create-from-image", "--image", service.GitImage(in.t, service.Registry(in.t), more...), "--alias", "base")
	for protocol, url := range map[string]string{"openai": model.URL + "/v1", "anthropic": model.URL} {
		in.runWith(process{stdin: key}, "model", "add", protocol, "--protocol", protocol, "--url", url, "--model", "scripted", "--key-stdin")
	}
	in.runWith(process{stdin: in.Git.Password}, "credential", "add", "forge", "--host", in.Git.Host, "--username", in.Git.Username, "--password-stdin")
	in.Git.Create(in.t, "private", map[string]string{"README.md": "# App\n"})
	return process{dir: in.Git.Clone(in.t, "private")}
}

// wantFiles checks the names of the files that a run delivers.
func (in *installation) wantFiles(clone process, id, want string) {
	in.t.Helper()
	in.runWith(clone, "run", "fetch", id, "--branch", id)
	if got := strings.Fields(service.Git(in.t, clone.dir, "ls-tree", "--name-only", id)); strings.Join(got, " ") != "README.md "+want {
		in.t.Errorf("run %s delivered %v, want README.md %s", id, got, want)
	}
}

// startRun starts a run that calls its model and writes a file.
func (in *installation) startRun(clone process, file string, flags ...string) (id string) {
	in.t.Helper()
	return in.runWith(clone, append([]string{"run", "--detach", "--memory", "256Mi", "model @@say hello@@\nwrite " + file + " text"}, flags...)...)
}

func (in *installation) finishRun(clone process, file string, flags ...string) (id string) {
	in.t.Helper()
	id = in.startRun(clone, file, flags...)
	in.run("run", "wait", id)
	return id
}

// releasedRun waits until a run has released its Workspace, and returns its record.
func (in *installation) releasedRun(id string) (record string) {
	in.t.Helper()
	in.Eventually("the run's release", func() bool {
		record = in.call(http.MethodGet, in.cloud+tenantAPI+"runs/"+id, "")
		return field(in.t, record, "phase") == "done"
	})
	return record
}

// addCachedSetup caches a setup whose file would differ if it ran again. It needs the agent of addRuns.
func addCachedSetup(in *installation, clone process, version string) func() {
	run := func(status string) (diff string) {
		id := in.runWith(clone, "run", "--detach", "--memory", "256Mi", "--model", "openai", "--setup", "echo setup $RANDOM$RANDOM >~/installed", "run cp ~/installed found")
		in.run("run", "wait", id)
		in.want("the run", in.releasedRun(id), `"setupStatus":"`+status+`"`)
		return in.runWith(clone, "run", "diff", id)
	}
	diff := run("succeeded")
	in.want("the diff", diff, "+setup ")
	return func() {
		if version == third { // it did not record what a setup read, so its entry may not fit the commit
			diff = run("succeeded")
		}
		in.want("the diff with a cached setup", run("cached"), diff)
	}
}

// addRuns adds a Workspace, finished runs from an upload and from a URL, and a run that stays open.
func (s *stored) addRuns(in *installation, clone process) func() {
	in.run("agent", "add", "script", "--dir", scriptagent.Build(in.t), "--", scriptagent.Command)
	s.addProject(in)
	finish := func(file string, flags ...string) string { return in.finishRun(clone, file, flags...) }
	open := in.startRun(clone, "old", "--model", "openai", "--keep-open")
	finished := []string{finish("old", "--model", "openai"), finish("old", "--model", "anthropic", "--repo", in.Git.URL("private"))}
	in.run("run", "wait", "--idle", open)
	var created workspaces.ProjectChange
	check(in.t, json.Unmarshal([]byte(s.project), &created))
	in.run("workspace", "operation", "wait", created.Operation.ID)
	in.run("workspace", "exec", "site", "--", "sh", "-c", "echo unsaved >draft")
	in.run("workspace", "stop", "site")
	paths := []string{"agents", "models", "credentials"}
	for _, id := range finished {
		in.releasedRun(id)
		paths = append(paths, "runs/"+id, "runs/"+id+"/thread")
	}
	for _, path := range paths {
		s.records[in.cloud+tenantAPI+path] = in.call(http.MethodGet, in.cloud+tenantAPI+path, "")
	}

	return func() {
		in.run("run", "send", "-f", open, "model @@say hello@@\nwrite sent text")
		in.run("run", "end", open)
		in.run("run", "wait", open)
		in.wantFiles(clone, open, "old sent")
		for _, id := range finished {
			in.wantFiles(clone, id, "old")
			in.want("the diff", in.runWith(clone, "run", "diff", id), "+text")
			in.wantFiles(clone, finish("resumed", "--resume", id), "old resumed")
		}
		in.run("workspace", "start", "site")
		in.want("the Workspace's file", in.run("workspace", "exec", "site", "--", "cat", "draft"), "unsaved")
		in.run("workspace", "stop", "site")

		in.run("tpl", "create-from-image", "--image", service.GitImage(in.t, service.Registry(in.t)), "--alias", "rebuilt")
		for _, id := range finished {
			in.wantFiles(clone, finish("rebuilt", "--resume", id, "--template", "rebuilt"), "old rebuilt")
		}
	}
}

// TestKnownAgents runs OpenCode and Codex with the release's template and models: first as the
// release packed them, then as today's `agent add` does.
func TestKnownAgents(t *testing.T) {
	tier.Long(t)
	in := newInstallation(t, cluster.Options{Release: second.version})
	in.Setenv("XDG_CACHE_HOME=" + service.AgentCache(t))
	in.start()
	clone, agents := prepareRuns(in), []string{"opencode", "codex"}
	for _, agent := range agents {
		in.run("agent", "add", agent)
	}
	in.upgrade()
	for _, agent := range agents {
		run := func() {
			id := in.runWith(clone, "run", "--detach", "--agent", agent, "--model", "openai", "@@write new@@ @@say Done.@@")
			in.run("run", "wait", id)
			in.wantFiles(clone, id, "new")
		}
		run()
		in.run("agent", "add", agent)
		run()
	}
}
