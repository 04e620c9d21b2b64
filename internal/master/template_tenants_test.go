package master_test

import (
	"cmp"
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
)

// builder is a tenant that builds templates.
type builder struct {
	*client.Client
	r    *rig
	name string
}

func (r *rig) builder(name string) builder {
	r.t.Helper()
	must(r.t, failure(r.api.CreateTenant(r.t.Context(), client.TenantCreateRequest{Name: name})))
	b := builder{r: r, name: name}
	b.Client = b.withRole(client.RoleMember)
	return b
}

func (b builder) withRole(role string) *client.Client {
	b.r.t.Helper()
	key, err := b.r.api.CreateKey(b.r.t.Context(), client.KeyCreateRequest{Tenant: b.name, Role: role})
	must(b.r.t, err)
	return client.New(b.r.front.URL, key.Secret)
}

// build makes a template from an image of the tenant's own. All builds of an alias have the same
// request ID.
func (b builder) build(alias string) *client.Job {
	b.r.t.Helper()
	j, err := b.CreateTemplateFromImage(b.r.t.Context(), client.FromImageRequest{RequestID: "build-" + alias, SourceImageRef: "registry.local/" + b.name, Alias: alias})
	must(b.r.t, err)
	if j = b.r.ended(j.JobID); j.Status != client.StatusReady || j.ErrorMessage != "" {
		b.r.t.Fatalf("%+v", j)
	}
	return j
}

func (b builder) resolves(name string) string {
	b.r.t.Helper()
	got, err := b.GetTemplate(b.r.t.Context(), name)
	must(b.r.t, err)
	return got.TemplateID
}

func (b builder) listed() (ids []string) {
	b.r.t.Helper()
	list, err := b.ListTemplates(b.r.t.Context(), client.TemplateQuery{})
	must(b.r.t, err)
	for _, one := range list {
		ids = append(ids, one.TemplateID)
	}
	return ids
}

func failure[T any](_ T, err error) error { return err }

// templateCalls returns the result of every call that names a template, job or artifact.
func templateCalls(ctx context.Context, api *client.Client, j *client.Job) map[string]error {
	fromArtifact := client.TemplateCreateRequest{Containers: []client.TemplateContainer{{Image: client.ContainerImage{Image: j.ArtifactID}}}}
	return map[string]error{
		"get":           failure(api.GetTemplate(ctx, j.TemplateID)),
		"receipt":       api.TemplateReceipt(ctx, j.TemplateID, io.Discard),
		"create":        failure(api.CreateSandbox(ctx, client.SandboxCreateRequest{TemplateID: j.TemplateID})),
		"alias":         failure(api.SetTemplateAlias(ctx, j.TemplateID, "taken")),
		"redo":          failure(api.RedoTemplate(ctx, client.RedoRequest{TemplateID: j.TemplateID})),
		"delete":        failure(api.DeleteTemplateWithOptions(ctx, client.TemplateDeleteRequest{TemplateID: j.TemplateID, Force: true})),
		"job":           failure(api.GetJob(ctx, j.JobID)),
		"build status":  failure(api.GetBuildStatus(ctx, j.JobID)),
		"log":           failure(api.JobLogs(ctx, j.JobID, 0, 0)),
		"cancel":        failure(api.CancelJob(ctx, j.JobID)),
		"artifact":      failure(api.GetArtifact(ctx, j.ArtifactID)),
		"link":          failure(api.GetArtifactLink(ctx, j.ArtifactID)),
		"from artifact": failure(api.CreateTemplate(ctx, fromArtifact)),
	}
}

// mustBeHidden checks that a job's objects give the same errors as missing ones.
func mustBeHidden(t *testing.T, b builder, j *client.Job) {
	t.Helper()
	missing := &client.Job{TemplateID: "tpl-0", JobID: "job-0", ArtifactID: "rfs-0"}
	same := strings.NewReplacer(j.TemplateID, missing.TemplateID, j.JobID, missing.JobID, j.ArtifactID, missing.ArtifactID)
	want := templateCalls(t.Context(), b.Client, missing)
	for name, err := range templateCalls(t.Context(), b.Client, j) {
		if err == nil || fault.Of(err).Class != fault.ClassNotFound || same.Replace(err.Error()) != want[name].Error() {
			t.Errorf("%s: %v, want %v", name, err, want[name])
		}
	}
	if slices.Contains(b.listed(), j.TemplateID) {
		t.Errorf("%s lists %s", b.name, j.TemplateID)
	}
}

func TestTemplatesBelongToTenants(t *testing.T) {
	t.Parallel()
	onBoth(t, func(t *testing.T, dsn string) {
		r, _ := lively(t, dsn)
		ctx, acme, beta := t.Context(), r.builder("acme"), r.builder("beta")
		a, b := acme.build("app"), beta.build("app")
		if acme.resolves("app") != a.TemplateID || beta.resolves("app") != b.TemplateID || a.TemplateID == b.TemplateID || acme.build("app").JobID != a.JobID {
			t.Errorf("aliases or request IDs are not per tenant: %+v, %+v", a, b)
		}
		refused(t, failure(r.api.GetTemplate(ctx, "app")), fault.TemplateNotFound)
		refused(t, failure(acme.GetTemplate(ctx, "box")), fault.TemplateNotFound)
		mustBeHidden(t, beta, a)
		if got, err := r.api.GetTemplate(ctx, a.TemplateID); err != nil || got.Tenant != "acme" {
			t.Errorf("the operator sees %+v (%v)", got, err)
		}

		must(t, failure(acme.GetArtifactLink(ctx, a.ArtifactID)))
		reader := acme.withRole(client.RoleReadOnly)
		must(t, failure(reader.GetArtifact(ctx, a.ArtifactID)))
		refused(t, failure(reader.GetArtifactLink(ctx, a.ArtifactID)), fault.PermissionDenied)

		// What an operator does with a tenant's objects stays the tenant's.
		redo, err := r.api.RedoTemplate(ctx, client.RedoRequest{TemplateID: a.TemplateID})
		must(t, err)
		must(t, failure(acme.GetJob(ctx, r.ended(redo.Job.JobID).JobID)))
		s, err := acme.CreateSandbox(ctx, client.SandboxCreateRequest{TemplateID: "app"})
		must(t, err)
		refused(t, failure(beta.Commit(ctx, client.CommitRequest{SandboxID: s.SandboxID})), fault.SandboxNotFound)
		commit, err := r.api.Commit(ctx, client.CommitRequest{SandboxID: s.SandboxID, Alias: "saved"})
		must(t, err)
		if r.ended(commit.JobID); acme.resolves("saved") != commit.TemplateID {
			t.Error("the committed template is not its sandbox's tenant's")
		}
		entries, _, err := acme.ListAuditPage(ctx, client.AuditQuery{})
		must(t, err)
		if slices.ContainsFunc(entries, func(e client.AuditEntry) bool { return e.Tenant != "acme" }) ||
			!slices.ContainsFunc(entries, func(e client.AuditEntry) bool { return e.Action == "template.redo" }) {
			t.Errorf("audit log: %+v", entries)
		}

		// An identical request joins no job of another tenant, and an unfinished job is hidden too.
		r.center.set(func(c *fakeCenter) { c.idle = true })
		first, err := acme.CreateTemplateFromImage(ctx, image())
		must(t, err)
		second, err := beta.CreateTemplateFromImage(ctx, image())
		must(t, err)
		if first.JobID == second.JobID || !slices.Contains(acme.listed(), first.TemplateID) {
			t.Errorf("%+v and %+v", first, second)
		}
		first.ArtifactID = a.ArtifactID // it has none yet
		mustBeHidden(t, beta, first)
	})
}

func TestASharedTemplate(t *testing.T) {
	t.Parallel()
	onBoth(t, func(t *testing.T, dsn string) {
		r, _ := lively(t, dsn)
		ctx, acme, beta := t.Context(), r.builder("acme"), r.builder("beta")
		a := acme.build("app")
		refused(t, failure(acme.ShareTemplate(ctx, "app", true)), fault.PermissionDenied)
		must(t, failure(r.api.ShareTemplate(ctx, a.TemplateID, true)))

		got, err := beta.GetTemplateWithRequest(ctx, "app")
		must(t, err)
		if !got.Shared || got.CreateRequest != nil || got.Replicas != nil || got.JobID+got.ArtifactID+got.Tenant != "" || !slices.Equal(beta.listed(), []string{a.TemplateID}) {
			t.Errorf("another tenant sees %+v", got)
		}
		want := map[string]*fault.Class{"alias": fault.ClassForbidden, "redo": fault.ClassForbidden, "delete": fault.ClassForbidden}
		for name, err := range templateCalls(ctx, beta.Client, a) {
			if name == "get" || name == "receipt" || name == "create" {
				must(t, err)
			} else if err == nil || fault.Of(err).Class != cmp.Or(want[name], fault.ClassNotFound) {
				t.Errorf("%s: %v", name, err)
			}
		}
		refused(t, acme.DeleteTemplate(ctx, "app"), fault.PermissionDenied)
		refused(t, failure(acme.CreateTemplateFromImage(ctx, image(alias("app")))), fault.PermissionDenied)

		own := beta.build("app")
		if beta.resolves("app") != own.TemplateID || acme.resolves("app") != a.TemplateID {
			t.Error("a tenant's own alias must hide the shared one, for that tenant only")
		}
		refused(t, failure(r.api.ShareTemplate(ctx, own.TemplateID, true)), fault.AliasTaken)

		must(t, failure(r.api.ShareTemplate(ctx, a.TemplateID, false)))
		mustBeHidden(t, beta, a)
		plan, err := acme.DeleteTemplateWithOptions(ctx, client.TemplateDeleteRequest{TemplateID: "app", DryRun: true})
		if err != nil || plan.BlockedBy != fault.TemplateInUse.Name || plan.Users != nil {
			t.Errorf("with another tenant's sandbox: %+v (%v)", plan, err)
		}

		must(t, failure(r.api.ShareTemplate(ctx, "box", true)))
		if j := r.template(alias("box"), spec(1)); !strings.Contains(j.ErrorMessage, "paddock tpl share "+j.TemplateID) {
			t.Errorf("no warning that the alias is no longer shared: %+v", j)
		}
	})
}

func TestBuildsNeedGrants(t *testing.T) {
	t.Parallel()
	r, _ := lively(t, sqlite(t))
	ctx, acme := t.Context(), r.builder("acme")
	own := acme.build("app")
	refused(t, failure(acme.RedoTemplate(ctx, client.RedoRequest{TemplateID: "app", DistributionScope: []string{"host-a"}})), fault.PermissionDenied)
	refused(t, failure(acme.CreateTemplate(ctx, client.TemplateCreateRequest{
		Scope: []string{"host-a"}, Containers: []client.TemplateContainer{{Image: client.ContainerImage{Image: own.ArtifactID}}},
	})), fault.PermissionDenied)
	refused(t, failure(acme.CreateTemplateFromImage(ctx, image(func(q *client.FromImageRequest) { q.Priority = 1 }))), fault.PermissionDenied)
	for grant, change := range map[string]func(*client.FromImageRequest){
		"hosts":   func(q *client.FromImageRequest) { q.DistributionScope = []string{"host-a"} },
		"drivers": func(q *client.FromImageRequest) { q.Driver = "microvm" },
		"host_mounts": func(q *client.FromImageRequest) {
			q.Overrides = &client.ContainerOverride{VolumeMounts: []client.VolumeMount{{HostPath: "/srv", ContainerPath: "/srv"}}}
		},
		"capabilities": func(q *client.FromImageRequest) {
			q.Overrides = &client.ContainerOverride{Security: &client.SecurityContext{Capabilities: &client.Capabilities{Add: []string{"SYS_ADMIN"}}}}
		},
	} {
		refused(t, failure(acme.CreateTemplateFromImage(ctx, image(change))), fault.PermissionDenied)
		must(t, failure(r.api.UpdateTenant(ctx, client.TenantUpdateRequest{Name: "acme", Grants: map[string]bool{grant: true}})))
		if _, err := acme.CreateTemplateFromImage(ctx, image(change)); errors.Is(err, fault.PermissionDenied) {
			t.Errorf("with the grant %s: %v", grant, err)
		}
	}
}
