package master_test

import (
	"context"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
	"github.com/paddock-dev/paddock/internal/templates/template"
	"github.com/paddock-dev/paddock/test/testkit"
)

// buildRig is a master with one host and one tenant. The test acts as the template center.
type buildRig struct {
	*rig
	user         tenantUser
	beforeCreate atomic.Pointer[func()] // runs once, just before a build's sandbox is created
}

func newBuildRig(t *testing.T, dsn string) *buildRig {
	r := &buildRig{rig: newRig(t, dsn)}
	r.start(func(p *running) {
		p.At(func(step string) error {
			if step != "master.build.before_create" {
				return nil
			}
			if do := r.beforeCreate.Swap(nil); do != nil {
				(*do)()
			}
			return nil
		})
	})
	r.host(0, plenty)
	r.center.set(func(c *fakeCenter) { c.idle = true })
	r.user = r.tenantUser("team", client.TenantQuota{})
	return r
}

// begin submits a build, takes its lease and distributes the image of its sandboxes.
func (r *buildRig) begin(base string) (*client.Job, roleapi.BuildSandboxRequest) {
	r.t.Helper()
	ctx := r.t.Context()
	j, err := r.user.BuildTemplate(ctx, client.BuildRequest{Build: client.BuildSpec{Dockerfile: "FROM scratch\nRUN true\n", Memory: "256Mi", Disk: "256Mi", DebugSeconds: 600}})
	must(r.t, err)
	built := r.center.built(roleapi.TCBuildRequest{Request: client.FromImageRequest{SourceImageRef: base}})
	q := roleapi.BuildSandboxRequest{Holder: "builder", ArtifactID: built.ArtifactID, Built: &built}
	must(r.t, r.db.Update(ctx, func(tx *store.Tx) error {
		l, err := tx.Acquire(ctx, template.BuildSubject(template.JobID(j.JobID)), q.Holder, time.Hour)
		q.Epoch = int64(l.Epoch)
		return err
	}))
	resp, err := r.center.report.CreateBuildSandbox(ctx, j.JobID, q)
	must(r.t, err)
	if resp.AwaitJobID != "" {
		r.ended(resp.AwaitJobID)
	}
	q.Built = nil
	return j, q
}

func (r *buildRig) sandbox(j *client.Job, q roleapi.BuildSandboxRequest) string {
	r.t.Helper()
	resp, err := r.center.report.CreateBuildSandbox(r.t.Context(), j.JobID, q)
	must(r.t, err)
	return resp.SandboxID
}

func (r *buildRig) fail(j *client.Job, q roleapi.BuildSandboxRequest) error {
	return r.center.tell(j.JobID, roleapi.JobReport{Status: client.StatusFailed, Holder: q.Holder, Epoch: q.Epoch})
}

// alive counts the sandboxes of a job whose deletion has not started.
func (r *buildRig) alive(j *client.Job) (n int) {
	r.view(func(ctx context.Context, tx *store.Tx) error {
		list, err := sandboxdb.ListSandboxes(ctx, tx, sandboxdb.Filter{Labels: map[string]string{"paddock.build-job": j.JobID}})
		for _, s := range list {
			if s.State != sandbox.Terminating && s.State != sandbox.Terminated {
				n++
			}
		}
		return err
	})
	return n
}

func TestBuildsRunWhateverTheDefaultDriver(t *testing.T) {
	t.Parallel()
	r := newBuildRig(t, sqlite(t))
	r.hostWith(1, func(h *fakeHost) { h.drivers, h.defaultDriver = []string{"runsc", "microvm"}, "microvm" })
	r.sandbox(r.begin("base"))
}

func TestABuildsSandboxEndsWithItsJob(t *testing.T) {
	t.Parallel()
	onBoth(t, func(t *testing.T, dsn string) {
		r := newBuildRig(t, dsn)
		for name, end := range map[string]func(*client.Job, roleapi.BuildSandboxRequest) error{
			"failure": r.fail,
			"cancel": func(j *client.Job, _ roleapi.BuildSandboxRequest) error {
				_, err := r.user.CancelJob(t.Context(), j.JobID)
				return err
			},
			"forced delete": func(j *client.Job, _ roleapi.BuildSandboxRequest) error {
				_, err := r.user.DeleteTemplateWithOptions(t.Context(), client.TemplateDeleteRequest{TemplateID: j.TemplateID, Force: true})
				return err
			},
		} {
			j, q := r.begin("base")
			r.sandbox(j, q)
			if err := end(j, q); err != nil || r.alive(j) != 0 {
				t.Errorf("%s: %d sandboxes are left (%v)", name, r.alive(j), err)
			}

			j, q = r.begin("base")
			r.beforeCreate.Store(new(func() {
				if err := end(j, q); err != nil {
					t.Error(err)
				}
			}))
			if _, err := r.center.report.CreateBuildSandbox(t.Context(), j.JobID, q); err == nil || r.alive(j) != 0 {
				t.Errorf("%s during the create: %d sandboxes are left (%v)", name, r.alive(j), err)
			}
		}
	})
}

func TestMembersCannotEnterTheSandboxOfARunningBuild(t *testing.T) {
	t.Parallel()
	r := newBuildRig(t, sqlite(t))
	j, q := r.begin("base")
	ctx, id, u := t.Context(), r.sandbox(j, q), r.user
	exec := func() error {
		_, err := u.Exec(ctx, client.ExecRequest{SandboxID: id, Command: []string{"echo"}}, io.Discard, io.Discard)
		return err
	}
	token := func() string {
		s, err := u.GetSandboxWithTokens(ctx, id)
		must(t, err)
		return s.AccessToken + s.TrafficToken
	}
	errOf := func(_ any, err error) error { return err }
	if token() != "" {
		t.Error("a member got the sandbox's tokens")
	}
	for name, err := range map[string]error{
		"exec":     exec(),
		"signal":   u.SignalProcess(ctx, id, 7, 15),
		"read":     u.ReadFile(ctx, id, "/run/secrets/token", io.Discard),
		"write":    errOf(u.WriteFile(ctx, id, "/bin/sh", strings.NewReader(""))),
		"forward":  errOf(u.DialPort(ctx, id, 8080)),
		"snapshot": errOf(u.CreateSnapshot(ctx, client.SnapshotRequest{SandboxID: id})),
		"clone":    errOf(u.CloneSandbox(ctx, client.CloneRequest{SandboxID: id})),
		"commit":   errOf(u.Commit(ctx, client.CommitRequest{SandboxID: id})),
		"pause":    errOf(u.PauseSandbox(ctx, client.PauseRequest{SandboxID: id})),
		"timeout":  errOf(u.SetSandboxTimeout(ctx, client.TimeoutRequest{SandboxID: id, Timeout: -1})),
		"refresh":  errOf(u.RefreshSandbox(ctx, client.RefreshRequest{SandboxID: id, Duration: -1})),
		"update":   errOf(u.UpdateSandbox(ctx, client.SandboxUpdateRequest{SandboxID: id, Labels: &map[string]string{}})),
	} {
		if err == nil || fault.Of(err) != fault.PermissionDenied {
			t.Errorf("%s: got %v, want permission_denied", name, err)
		}
	}

	must(t, r.center.report.ReleaseBuildSandbox(ctx, j.JobID, roleapi.BuildSandboxRelease{SandboxID: id, Keep: true}))
	must(t, r.fail(j, q))
	if err := exec(); err != nil || token() == "" {
		t.Errorf("the sandbox that was kept for debugging is not usable: %v", err)
	}
}

func TestTheImagesOfBuildSandboxesExpire(t *testing.T) {
	t.Parallel()
	r := newBuildRig(t, sqlite(t))
	images := func() []client.Template {
		list, err := r.user.ListTemplates(t.Context(), client.TemplateQuery{Image: template.BuildSandboxImage})
		must(t, err)
		return list
	}
	aged := func(base string, age time.Duration) (id string) {
		j, q := r.begin(base)
		box := r.sandbox(j, q)
		s, err := r.user.GetSandbox(t.Context(), box)
		must(t, err)
		if base != "in use" {
			must(t, r.center.report.ReleaseBuildSandbox(t.Context(), j.JobID, roleapi.BuildSandboxRelease{SandboxID: box}))
		}
		must(t, r.db.Update(t.Context(), func(tx *store.Tx) error {
			_, err := tx.Exec(t.Context(), `UPDATE definition SET created_us = ? WHERE id = ?`, tx.Now.Add(-age).UnixMicro(), s.TemplateID)
			return err
		}))
		return s.TemplateID
	}
	// A sweep goes from the newest to the oldest, so it has passed the others when it deletes the last.
	young, used, old := aged("young", 23*time.Hour), aged("in use", 25*time.Hour), aged("old", 26*time.Hour)
	r.begin("new") // a new image starts a sweep
	left := map[string]bool{}
	testkit.Eventually(t, "the removal of the expired image", func() bool {
		clear(left)
		for _, d := range images() {
			left[d.TemplateID] = true
		}
		return !left[old]
	})
	if len(left) != 3 || !left[young] || !left[used] {
		t.Errorf("got %v, want %s, %s and the new image", left, young, used)
	}
}
