package tenants

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/client/workspaces"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/scriptagent"
	"github.com/paddock-dev/paddock/test/service"
)

// world is an installation in which the tenant "first" has one object of each kind.
type world struct {
	*cluster.Cluster
	master, center, e2b, proxy string // URLs

	// Keys of the first tenant, and of the second one. The second's has every grant, and is an
	// administrator's.
	owner, readOnly, revoked, other string
	// ungranted is a key of a tenant without the grant for sandboxes.
	ungranted string

	objects map[string]string // by placeholder, such as "SANDBOX"
	tokens  []string          // of the sandbox
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newWorld(t *testing.T) *world {
	c := cluster.Start(t, cluster.Options{Env: []string{
		"PADDOCK_E2B_LISTEN=" + service.FreeAddr(t), "PADDOCK_TENANT_REGISTRIES=127.0.0.1:*", "PADDOCK_CONTROLLER_ALLOWED_ADDRESSES=127.0.0.1",
	}})
	url := func(variable string) string { return "http://" + c.Getenv(variable) }
	w := &world{
		Cluster: c, objects: map[string]string{},
		master: url("PADDOCK_MASTER_LISTEN"), center: url("CUBE_TEMPLATE_CENTER_LISTEN"), e2b: url("PADDOCK_E2B_LISTEN"), proxy: url("PADDOCK_PROXY_LISTEN"),
	}
	c.Must("tenant", "create", "first")
	c.Must("tenant", "create", "second", "--grant", "hosts,drivers,host-mounts,capabilities,run-templates")
	c.Must("tenant", "create", "third", "--revoke", "sandboxes")
	w.owner, w.readOnly, w.revoked = w.key("first", "--admin"), w.key("first", "--role", "read-only"), w.key("first", "--admin")
	w.other, w.ungranted = w.key("second", "--admin"), w.key("third", "--admin")
	c.Must("key", "revoke", w.revoked)

	image := service.GitImage(t, c.Registry)
	c.AddTemplate(cluster.Template, image)
	c.AddTemplate("operators", image)
	c.Git.Create(t, cluster.Repo, map[string]string{"README.md": "# App\n"})
	w.addSandboxObjects(t, image)
	w.addWorkspaceObjects(t)
	return w
}

func (w *world) key(tenant string, flags ...string) string {
	return strings.TrimSpace(w.Must(append([]string{"key", "create", "--tenant", tenant}, flags...)...))
}

func (w *world) addSandboxObjects(t *testing.T, image string) {
	ctx, api := t.Context(), client.New(w.master, w.owner)
	job, err := api.CreateTemplateFromImage(ctx, client.FromImageRequest{SourceImageRef: image, Alias: "alias-of-first"})
	check(t, err)
	job, err = api.WaitForJob(ctx, job.JobID)
	check(t, err)
	_, err = api.SetSecret(ctx, client.SecretSetRequest{Name: "secret-of-first", Value: "v"})
	check(t, err)
	_, err = api.CreateVolume(ctx, client.VolumeCreateRequest{Name: "volume-of-first", SizeBytes: 16 << 20})
	check(t, err)
	created, err := api.CreateSandbox(ctx, client.SandboxCreateRequest{
		RequestID: "request-of-first", TemplateID: job.TemplateID, Timeout: new(int64(-1)), Network: &client.NetworkConfig{AllowPublicTraffic: new(false)},
		Containers: []client.Container{{Resources: &client.ResourceSpec{CPU: "500m", Mem: "128Mi"}}},
	})
	check(t, err)
	box := created.Sandbox
	if w.tokens = []string{box.AccessToken, box.TrafficToken}; slices.Contains(w.tokens, "") {
		t.Fatalf("the sandbox lacks a token: %+v", box)
	}
	snapshot, err := api.CreateSnapshot(ctx, client.SnapshotRequest{SandboxID: box.SandboxID})
	check(t, err)
	hook, err := api.CreateWebhook(ctx, client.WebhookSettings{URL: new("http://localhost:1"), Types: &[]string{"sandbox.lifecycle.killed"}, Enabled: new(false)})
	check(t, err)
	maps.Copy(w.objects, map[string]string{
		"WEBHOOK": hook.WebhookID, "TEMPLATE": job.TemplateID, "ALIAS": "alias-of-first", "JOB": job.JobID, "ARTIFACT": job.ArtifactID,
		"SANDBOX": box.SandboxID, "SNAPSHOT": snapshot.SnapshotID, "VOLUME": "volume-of-first", "SECRET": "secret-of-first",
	})
}

// addAgent gives a tenant what a run needs, under names that end in "-of-" and its slug.
func (w *world) addAgent(t *testing.T, tenant, key, dir string) *workspaces.Client {
	api := workspaces.New(w.CloudURL, key, tenant)
	w.Must("agent", "add", "agent-of-"+tenant, "--api-key", key, "--tenant", tenant, "--dir", dir, "--", scriptagent.Command)
	_, err := api.PutModel(t.Context(), "model-of-"+tenant, workspaces.ModelRequest{Protocol: "openai", URL: w.ModelURL, Model: "scripted", Key: w.ModelKey})
	check(t, err)
	return api
}

// run runs an agent in a template, and returns the run when it is done.
func (w *world) run(t *testing.T, api *workspaces.Client, template string) workspaces.Run {
	t.Helper()
	run, err := api.CreateRun(t.Context(), workspaces.RunRequest{Repository: w.Git.URL(cluster.Repo), Template: template, Prompt: "write note.txt hello"})
	check(t, err)
	return w.awaitRun(t, api, run)
}

func (w *world) awaitRun(t *testing.T, api *workspaces.Client, run workspaces.Run) workspaces.Run {
	t.Helper()
	w.Eventually("the end of the run", func() bool {
		var err error
		run, err = api.GetRun(t.Context(), run.ID)
		check(t, err)
		return run.Phase == "done"
	})
	return run
}

func (w *world) addWorkspaceObjects(t *testing.T) {
	ctx, dir := t.Context(), scriptagent.Build(t)
	api := w.addAgent(t, "first", w.owner, dir)
	w.addAgent(t, "third", w.ungranted, dir)
	_, err := api.PutCredential(ctx, "credential-of-first", workspaces.CredentialRequest{Host: "git.invalid", Password: "secret"})
	check(t, err)
	upload, err := api.Upload(ctx, strings.NewReader("content"), 7)
	check(t, err)
	_, err = client.New(w.master, w.owner).PutUpload(ctx, "sha256:"+upload.SHA256, strings.NewReader("content"), 7)
	check(t, err)
	project, err := api.CreateProject(ctx, workspaces.ProjectRequest{Name: "app", RepositoryURL: w.Git.URL(cluster.Repo), DefaultBranch: "main"})
	check(t, err)
	run := w.run(t, api, "alias-of-first")
	if run.Status != "completed" {
		t.Fatalf("a run in the tenant's own template: %+v, error %+v", run, run.Error)
	}
	w.Eventually("the Workspace", func() bool {
		now, err := api.GetWorkspace(ctx, project.Workspace.ID)
		return err == nil && now.ObservedState == "ready"
	})
	maps.Copy(w.objects, map[string]string{
		"PROJECT": project.Project.ID, "WORKSPACE": project.Workspace.ID, "OPERATION": project.Operation.ID, "RUN": run.ID,
		"MODEL": "model-of-first", "AGENT": "agent-of-first", "CREDENTIAL": "credential-of-first", "UPLOAD": upload.SHA256,
	})
}
