package workspacehttp

import (
	"crypto/sha256"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/tenant"
	"github.com/paddock-dev/paddock/internal/workspaces/cloud"
	"github.com/paddock-dev/paddock/internal/workspaces/objects"
	"github.com/paddock-dev/paddock/internal/workspaces/workspace"
	"github.com/paddock-dev/paddock/test/service"
)

func sha256Of(content string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(content))) }

// useDirectory gives the rig a directory store with a server for its grants.
func (r *rig) useDirectory() {
	mux := http.NewServeMux()
	grants := httptest.NewServer(mux)
	r.t.Cleanup(grants.Close)
	d, err := objects.OpenDir(objects.DirOptions{Path: r.t.TempDir(), URL: grants.URL, SigningKey: "secret", MaxBytes: 1 << 20})
	check(r.t, err)
	mux.Handle(objects.GrantPath, d)
	r.store.Objects, r.store.Files.Store = d, d
}

func onBothStores(t *testing.T, test func(*testing.T, *rig)) {
	t.Run("directory", func(t *testing.T) {
		r := newRig(t, sqlite(t))
		r.useDirectory()
		test(t, r)
	})
	t.Run("S3", func(t *testing.T) {
		c, r := service.S3(t), newRig(t, sqlite(t))
		s3, err := objects.NewS3(config.S3{
			Endpoint: c.Endpoint, Bucket: c.Bucket, Region: c.Region, PathStyle: true,
			AccessKey: config.Secret(c.AccessKey), SecretKey: config.Secret(c.SecretKey),
		})
		check(t, err)
		r.store.Objects, r.store.Files.Store = s3, s3
		test(t, r)
	})
}

// raw checks the status of a response that is not JSON.
func (u user) raw(method, path string, status int) *httptest.ResponseRecorder {
	t := u.rig.t
	t.Helper()
	req, w := httptest.NewRequestWithContext(t.Context(), method, u.base+path, nil), httptest.NewRecorder()
	req.Header = u.header.Clone()
	if u.rig.handler.ServeHTTP(w, req); w.Code != status {
		t.Fatalf("%s %s: got %d %.500s, want %d", method, path, w.Code, w.Body, status)
	}
	return w
}

func (u user) downloads(path, want string) {
	t := u.rig.t
	t.Helper()
	w := u.raw("GET", path, 200)
	if h := w.Header(); w.Body.String() != want || h.Get("ETag") != strconv.Quote(sha256Of(want)) || h.Get("Content-Length") != strconv.Itoa(len(want)) {
		t.Errorf("%s: %v %.100q", path, h, w.Body)
	}
	if tail := u.with("Range", "bytes=-3").raw("GET", path, 206).Body.String(); tail != want[len(want)-3:] {
		t.Errorf("%s ends with %q", path, tail)
	}
}

// useGrant sends the request of a grant, which must succeed, and returns the response's body.
func (r *rig) useGrant(g workspace.Grant, body string) string {
	req, err := http.NewRequestWithContext(r.t.Context(), g.Method, g.URL, strings.NewReader(body))
	check(r.t, err)
	for name, value := range g.Headers {
		req.Header.Set(name, value)
	}
	resp, err := http.DefaultClient.Do(req)
	check(r.t, err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != http.StatusOK {
		r.t.Fatalf("%s %s: %s %s %v", g.Method, g.Key, resp.Status, text, err)
	}
	return string(text)
}

// deliver ends a session that has had no events, and delivers a Revision. An empty bundle means
// that nothing changed.
func (r *rig) deliver(session *workspace.Execution, bundle, history string) {
	r.finish(session, 1, workspace.Result{Outcome: workspace.AgentSessionEnded, Reason: workspace.UserEnded})
	e := r.startWork()
	in := e.Input.Delivery
	put := func(key, content string) workspace.StoredObject {
		grants := control(r, cloud.GrantRevisionUpload{Execution: e.ID, Checksums: map[string]string{key: sha256Of(content)}})
		r.useGrant(grants.List[0], content)
		return workspace.StoredObject{Key: key, Size: uint64(len(content)), SHA256: sha256Of(content)}
	}
	d := &workspace.Declaration{BaseCommit: aCommit, FinalCommit: aCommit, Ref: in.Ref, History: put(in.HistoryKey, history)}
	outcome := workspace.RevisionUnchanged
	if bundle != "" {
		outcome, d.FinalCommit, d.Bundle = workspace.RevisionDelivered, strings.Repeat("f", 40), put(in.BundleKey, bundle)
	}
	r.finish(e, 1, workspace.Result{Outcome: outcome, Revision: d})
	r.finishOperations()
}

// exerciseFiles is the part of TestEveryRoute that needs an object store.
func exerciseFiles(r *rig, project string) {
	objects, files := r.store.Objects, r.store.Files
	defer func() { r.store.Objects, r.store.Files = objects, files }()
	r.useDirectory()
	u, upload := r.admin, "/uploads/"+sha256Of("content")
	u.send("PUT", upload, "content").expect(201)
	u.raw("HEAD", upload, 200)
	u.downloads(upload, "content")
	u.get("/repositories/"+sha256Of("key")+"/uploads").expect(200, "items.#=0")
	run := "/runs/" + u.post("/issues/files/runs", aRun(project)).expect(202).text("id")
	r.deliver(r.startWork(), "bundle", "history")
	u.downloads(run+"/revision/bundle", "bundle")
	u.downloads(run+"/revision/history", "history")
	u.get(run+"/revision/diff").expect(200, "filesChanged=0")
	u.get(run+"/egress").expect(200, "dropped=0")
	u.atRoot().get("/api/v1/verify").expect(200)
	if events := u.raw("GET", run+"/thread/events", 200).Body.String(); !strings.HasSuffix(events, "event: end\ndata: {}\n\n") {
		r.t.Errorf("the events of a run that is done: %s", events)
	}
	exercisePublish(r, run, project)
}

func TestUploads(t *testing.T) {
	onBothStores(t, func(t *testing.T, r *rig) {
		content := strings.Repeat("0123456789", 30_000) // over the limit of JSON bodies
		r.store.Files.MaxUpload = int64(len(content))
		u, sum := r.admin, sha256Of(content)
		upload := "/uploads/" + sum
		u.send("PUT", upload, content[1:]).expect(400, "code=checksum_mismatch")
		u.send("PUT", "/uploads/"+sha256Of(content+"x"), content+"x").expect(413, "code=object_too_large")
		u.send("PUT", "/uploads/"+sha256Of(""), "").expect(400, "code=invalid_input")
		for _, name := range []string{strings.ToUpper(sum), sum[1:], "..%2F" + sum} {
			u.send("PUT", "/uploads/"+name, content).expect(400, "code=invalid_input")
		}
		u.raw("HEAD", upload, 404)
		u.get(upload).expect(404, "code=not_found")

		u.send("PUT", upload, content).expect(201, "sha256="+sum, "sizeBytes=300000", "url=paddock-upload://"+sum)
		u.send("PUT", upload, content).expect(200)
		u.send("PUT", upload, "other").expect(400, "code=checksum_mismatch")
		if size := u.raw("HEAD", upload, 200).Header().Get("Content-Length"); size != "300000" {
			t.Errorf("HEAD reports %s bytes", size)
		}
		u.downloads(upload, content)
		g, err := r.store.GrantUploadedFile(t.Context(), tenant.IDOf("default"), sum)
		if check(t, err); r.useGrant(g, "") != content {
			t.Error("the grant downloads other content")
		}

		r.eve.in("").post("", object{"name": "Other", "slug": "other"}).expect(201)
		for _, outsider := range []user{r.eve, r.bob} {
			outsider.raw("HEAD", upload, 404)
			outsider.get(upload).expect(404)
		}
		r.bob.send("PUT", upload, content).expect(404)
		r.eve.send("PUT", upload, content).expect(201) // does not reveal that another tenant has the file
	})
}

func TestRevisionDownloads(t *testing.T) {
	onBothStores(t, func(t *testing.T, r *rig) {
		r.selectAgent()
		project, _ := r.readyProject()
		u, bundle := r.admin, strings.Repeat("bundle", 50_000)
		run := "/runs/" + u.post("/issues/1/runs", aRun(project)).expect(202).text("id")
		u.get(run+"/revision/bundle").expect(404, "error.remedy=wait until the run has ended")
		r.deliver(r.startWork(), bundle, "history\n")
		u.downloads(run+"/revision/bundle", bundle)
		u.downloads(run+"/revision/history", "history\n")

		check(t, r.store.Files.Store.Remove(t.Context(), u.get(run).text("delivery.revision.bundle.key")))
		if lost := u.get(run + "/revision/bundle").expect(404); !strings.Contains(lost.text("error.message"), "missing from the object store") {
			t.Errorf("a lost bundle: %s", lost)
		}
		u.send("DELETE", run, u.version(run)).expect(202)
		u.get(run + "/revision/history").expect(404)

		run = "/runs/" + u.post("/issues/1/runs", aRun(project)).expect(202).text("id")
		r.deliver(r.startWork(), "", "nothing to do\n")
		u.get(run+"/revision/bundle").expect(404, "error.remedy=use the Revision's base commit")
		u.downloads(run+"/revision/history", "nothing to do\n")
	})
}
