package builds

import (
	"archive/tar"
	"bytes"
	"crypto/sha256"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/service"
)

// rig is a cluster, seen by one tenant in one test.
type rig struct {
	*cluster.Cluster
	t     *testing.T
	api   *client.Client
	image string
}

func start(t *testing.T, o cluster.Options) rig {
	o.Env = append(o.Env, "PADDOCK_TENANT_REGISTRIES=127.0.0.1:*")
	c := cluster.Start(t, o)
	image := service.BusyboxImage(t, c.Registry, strings.Fields("cat chmod chown cp env find grep head id ln ls mkdir mv ps rm seq sleep sort stat test touch wc")...)
	return rig{Cluster: c, t: t, api: c.Master, image: image}
}

func (r rig) in(t *testing.T) rig {
	r.Cluster, r.t = r.For(t), t
	return r
}

func (r rig) check(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

// tenant returns the rig of a new tenant.
func (r rig) tenant(name string, quota client.TenantQuota) rig {
	r.t.Helper()
	_, err := r.Master.CreateTenant(r.t.Context(), client.TenantCreateRequest{Name: name, Quota: quota})
	r.check(err)
	r.api = r.Master.With(client.WithTenant(name))
	return r
}

// upload stores a build context.
func (r rig) upload(files map[string]string) []string {
	r.t.Helper()
	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	for _, name := range slices.Sorted(maps.Keys(files)) {
		r.check(w.WriteHeader(&tar.Header{Name: name, Mode: 0o644, Size: int64(len(files[name]))}))
		_, err := w.Write([]byte(files[name]))
		r.check(err)
	}
	r.check(w.Close())
	u, err := r.api.PutUpload(r.t.Context(), fmt.Sprintf("sha256:%x", sha256.Sum256(archive.Bytes())), &archive, int64(archive.Len()))
	r.check(err)
	return []string{u.Ref}
}

// request returns a build of a Dockerfile in which IMAGE stands for the rig's image.
func (r rig) request(dockerfile string) client.BuildRequest {
	return client.BuildRequest{Build: client.BuildSpec{Dockerfile: strings.ReplaceAll(dockerfile, "IMAGE", r.image), Memory: "256Mi", Disk: "256Mi"}}
}

func (r rig) submit(req client.BuildRequest) *client.Job {
	r.t.Helper()
	j, err := r.api.BuildTemplate(r.t.Context(), req)
	r.check(err)
	return j
}

// outcome is a finished job and its log.
type outcome struct {
	*client.Job
	log string
}

func (o outcome) cached() int    { return strings.Count(o.log, "\n  cached\n") }
func (o outcome) sandboxes() int { return strings.Count(o.log, "running in sandbox") }

func (r rig) wait(j *client.Job) outcome {
	r.t.Helper()
	r.Eventually("the end of the job", func() bool {
		now, err := r.api.GetJob(r.t.Context(), j.JobID)
		if err == nil {
			j = now
		}
		return j.Status == client.StatusReady || j.Status == client.StatusFailed
	})
	return outcome{j, r.log(j)}
}

func (r rig) log(j *client.Job) string {
	r.t.Helper()
	var text strings.Builder
	for next := int64(0); ; {
		page, err := r.api.JobLogs(r.t.Context(), j.JobID, next, 0)
		r.check(err)
		if next = page.Next; len(page.Lines) == 0 {
			return text.String()
		}
		for _, l := range page.Lines {
			text.WriteString(l.Line + "\n")
		}
	}
}

func (r rig) succeed(j *client.Job) outcome {
	r.t.Helper()
	o := r.wait(j)
	if o.Status != client.StatusReady {
		r.t.Fatalf("the build failed: %s\n%s", o.ErrorMessage, o.log)
	}
	return o
}

func (r rig) build(req client.BuildRequest) outcome {
	r.t.Helper()
	return r.succeed(r.submit(req))
}

// fail runs a build that must fail with a code and a message that has all the given parts.
func (r rig) fail(req client.BuildRequest, code string, parts ...string) outcome {
	r.t.Helper()
	o := r.wait(r.submit(req))
	if o.ErrorCode != code || slices.ContainsFunc(parts, func(p string) bool { return !strings.Contains(o.ErrorMessage, p) }) {
		r.t.Fatalf("got %s %q, want %s with %q\n%s", o.ErrorCode, o.ErrorMessage, code, parts, o.log)
	}
	return o
}

// awaitLine waits until a command of the job has printed a line for the nth time.
func (r rig) awaitLine(j *client.Job, line string, n int) {
	r.t.Helper()
	r.Eventually("the line "+line, func() bool { return strings.Count(r.log(j), "\n  "+line+"\n") >= n })
}

func (r rig) sh(sandbox, script string) string {
	r.t.Helper()
	var out bytes.Buffer
	exit, err := r.api.Exec(r.t.Context(), client.ExecRequest{SandboxID: sandbox, Command: []string{"/bin/sh", "-ec", script}, TimeoutMS: cluster.Patience.Milliseconds()}, &out, &out)
	if err != nil || exit.Code != 0 {
		r.t.Fatalf("%s: status %d, %v: %s", script, exit.Code, err, &out)
	}
	return out.String()
}

// expect runs a script in a new sandbox of a built template, and compares its output.
func (r rig) expect(o outcome, script, want string) {
	r.t.Helper()
	s, err := r.api.CreateSandbox(r.t.Context(), client.SandboxCreateRequest{TemplateID: o.TemplateID})
	r.check(err)
	got := r.sh(s.SandboxID, script)
	r.check(r.api.DeleteSandbox(r.t.Context(), s.SandboxID))
	if got != want {
		r.t.Errorf("%s\ngot:\n%s\nwant:\n%s", script, got, want)
	}
}

func (r rig) sandboxesOf(j *client.Job) []client.Sandbox {
	r.t.Helper()
	list, err := r.api.ListSandboxes(r.t.Context(), client.SandboxQuery{Labels: map[string]string{"paddock.build-job": j.JobID}})
	r.check(err)
	return list
}

func (r rig) onlySandbox(j *client.Job) string {
	r.t.Helper()
	list := r.sandboxesOf(j)
	if len(list) != 1 {
		r.t.Fatalf("want one sandbox: %+v", list)
	}
	return list[0].SandboxID
}

// release ends a command of the job that waits for /dev/shm/go.
func (r rig) release(j *client.Job) {
	r.t.Helper()
	_, err := r.api.WriteFile(r.t.Context(), r.onlySandbox(j), "/dev/shm/go", strings.NewReader(""))
	r.check(err)
}

// images returns the templates that build sandboxes start from, of all tenants.
func (r rig) images() []client.Template {
	r.t.Helper()
	list, err := r.Master.ListTemplates(r.t.Context(), client.TemplateQuery{Image: "build://sandbox"})
	r.check(err)
	return list
}

// checkReleased waits until no build holds a sandbox or scratch space.
func (r rig) checkReleased() {
	r.t.Helper()
	r.Eventually("the release of sandboxes and scratch files", func() bool {
		list, err := r.Master.ListSandboxes(r.t.Context(), client.SandboxQuery{})
		left, readErr := os.ReadDir(filepath.Join(r.DataDir, "work"))
		return err == nil && readErr == nil && len(list)+len(left) == 0
	})
}
