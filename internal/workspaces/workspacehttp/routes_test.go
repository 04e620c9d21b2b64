package workspacehttp

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"net/http/httptest"
	"path"
	"strings"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/api"
	"github.com/paddock-dev/paddock/internal/platform/openapi/openapitest"
	"github.com/paddock-dev/paddock/internal/workspaces/cloud"
	"github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

func TestDocument(t *testing.T) {
	d := Document()
	d.Examples = openapitest.Examples(t, "../../..", "workspace")
	openapitest.File(t, "../../..", "workspace", d)
	w := httptest.NewRecorder()
	newRig(t, sqlite(t)).handler.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), "GET", "/openapi.yaml", nil))
	if !bytes.Equal(w.Body.Bytes(), api.Workspace) {
		t.Errorf("served: %d %.100s", w.Code, w.Body)
	}
}

// TestEveryRoute follows a Project from creation to deletion, and fails if any route is not exercised.
func TestEveryRoute(t *testing.T) {
	onBothDatabases(t, func(t *testing.T, r *rig) {
		u := r.admin
		r.eve.in("").post("", object{"name": "Other", "slug": "other"}).expect(201, "slug=other")
		tenant := u.get("").expect(200, "slug=default")
		space := "/spaces/" + tenant.text("defaultSpaceId")
		r.addBob("member")
		u.in(tenant.text("id")).get("/members").expect(200, "items.#=2")
		r.selectAgent()
		u.get(space+"/plugins/catalog").expect(200, "items.0.identifier=acme/agent")
		u.post("/clones", object{"branch": "main"}).expect(410, "code=runtime_scope_required")

		project, main := r.readyProject()
		u.get(main).expect(200, "observedState=ready", "admissionOpen=true", "baseCommitId="+aCommit, "plugins.0.pluginVersion=1.0.0")
		u.get(space+"/projects").expect(200, "items.0.state=active")
		exerciseWorkspace(r, project)
		exerciseForceStop(r, main)
		exerciseRuns(r, project)
		exerciseStandalone(r)
		exerciseDrafts(r)
		exerciseFiles(r, project)

		u.send("DELETE", space+"/plugins", object{"identifier": "acme/agent", "version": 2}).expect(200)
		u.get(space+"/plugins").expect(200, "items.#=0", "version=3")
		deleted := u.send("DELETE", project, u.version(project)).expect(202, "resource.state=deleting", "operation.workspaceId=<nil>")
		r.finishOperations()
		u.get("/operations/"+deleted.text("operation.id")).expect(200, "state=succeeded")
		u.get("/projects").expect(200, "items.#=0")
		u.post(space+"/projects", aProject).expect(202)

		for _, rt := range routes() {
			if _, ok := r.served.Load(fmt.Sprint(rt.Method+" "+rt.Path, rt.Status[0])); !ok {
				t.Errorf("%s %s never returned %d", rt.Method, rt.Path, rt.Status[0])
			}
		}
	})
}

func exerciseWorkspace(r *rig, project string) {
	u := r.bob
	created := u.post(project+"/workspaces", object{"title": "try", "baseRef": "next"}).expect(202, "resource.baseRef=next", "resource.creatorUserId=bob")
	w, op := "/workspaces/"+created.text("resource.id"), "/operations/"+created.text("operation.id")
	claim := claimOf(control(r, cloud.ClaimOperation{}).Operation)
	control(r, cloud.DeferOperation{Claim: claim, State: workspace.OpRetryWait, Reason: "external_failure", Delay: time.Hour})
	_, err := time.Parse(time.RFC3339, u.get(op).expect(200, "errorCode=external_failure").text("retryAt"))
	check(r.t, err)
	u.post(op+"/retry", u.version(op)).expect(202, "state=queued")
	r.finishOperations()
	u.get(project+"/workspaces").expect(200, "items.#=2", "items.1.title=try")

	session := u.hold(w)
	for _, step := range [][2]string{{"renew", "held"}, {"release", "draining"}} {
		session["version"] = u.get(w + "/control").at("version")
		u.post(w+"/control/"+step[0], session).expect(200, "state="+step[1])
	}
	r.finishOperations()
	for _, step := range [][3]string{{"restart", "ready", "2"}, {"stop", "stopped", "2"}, {"start", "ready", "3"}} {
		u.post(w+"/"+step[0], u.hold(w)).expect(202, "operation.kind="+step[0])
		r.finishOperations()
		u.get(w).expect(200, "observedState="+step[1], "runtimeGeneration="+step[2])
	}
	u.post(w+"/administrative-stop", u.version(w)).expect(403, "code=admin_required")
	r.admin.post(w+"/administrative-stop", u.version(w)).expect(202, "resource.desiredState=stopped")
	r.finishOperations()
	u.send("DELETE", w, u.hold(w)).expect(202, "resource.observedState=deleting")
	r.finishOperations()
	u.get(w).expect(404)
	u.get(project+"/operations").expect(200, "items.#=7", "items.6.kind=delete_workspace")
}

func exerciseForceStop(r *rig, w string) {
	u, body := r.admin, r.admin.version(w)
	u.get(w+"/force-stop").expect(200, "forceStop=<nil>")
	body["reason"] = "it hangs"
	u.post(w+"/force-stop", body).expect(400, "code=force_stop_impact_confirmation_required")
	body["impactConfirmed"] = true
	u.post(w+"/force-stop", body).expect(202, "forceStop.state=registered")
	f := control(r, cloud.ListForceStops{}).Items[0]
	proof := workspace.Confirmation{Version: f.Version, Effect: f.Effect.ID, Terminated: true, LateEnsureFenced: true}
	control(r, cloud.ConfirmForceStop{ForceStop: f.ID, Confirmation: proof})
	u.get(w+"/force-stop").expect(200, "forceStop.state=succeeded", "forceStop.reason=it hangs", "resource.observedState=stopped")
}

func exerciseRuns(r *rig, project string) {
	u := r.bob
	run := "/runs/" + u.post("/issues/site%2312/runs", aRun(project)).expect(202, "status=queued", "subjectId=site#12").text("id")
	session := r.startWork()
	u.get("/workspaces/" + string(session.Workspace)).expect(404)
	r.emitRecords(session, `{"type":"turnEnded"}`)
	u.post(run+"/thread/messages", aMessage("and test it")).expect(202, "items.0.seq=3", "items.0.status=queued")
	u.get(run+"/thread?limit=2").expect(200, "items.0.content.0.text=fix it", "items.1.record.type=turnEnded", "nextCursor=2")
	u.get(run+"/thread?after=2").expect(200, "items.0.content.0.text=and test it", "nextCursor=", "state=active")
	u.post(run+"/thread/end", "").expect(202, "threadState=ending")
	r.finish(session, 2, workspace.Result{Outcome: workspace.AgentSessionEnded, Reason: workspace.UserEnded})
	r.finishOperations()
	u.get("/issues/site%2312/runs").expect(200, "items.0.status=completed", "items.0.phase=done")
	u.send("DELETE", run, u.version(run)).expect(202)
	u.get(run).expect(404)

	run = "/runs/" + u.post("/workflows/nightly/runs", aRun(project)).expect(202, "kind=workflow").text("id")
	r.finishOperations()
	u.post(run+"/cancel", object{"force": true}).expect(403, "code=admin_required")
	u.post(run+"/cancel", "").expect(202, "status=cancelled")
	r.finishOperations()
	u.get("/workflows/nightly/runs").expect(200, "items.0.id="+path.Base(run))
	u.get("/issues/nightly/runs").expect(200, "items.#=0")
}

func TestSessionIsShownToItsHolderOnly(t *testing.T) {
	r := newRig(t, sqlite(t))
	r.addBob("member")
	project, w := r.readyProject()
	idle := r.bob.version(w + "/control")
	body := r.bob.with(headerKey, "k").hold(w)
	session := fmt.Sprint(body["sessionId"])
	for _, at := range []string{w, w + "/control", w + "/force-stop", project + "/workspaces"} {
		own, other := r.bob.get(at).expect(200).String(), r.admin.get(at).expect(200).String()
		if !strings.Contains(own, session) || strings.Contains(other, session) {
			t.Errorf("%s: the holder sees %s and another %s", at, own, other)
		}
	}
	r.admin.with(headerKey, "k").post(w+"/control/acquire", idle).expect(409, "code=runtime_control_held") // does not replay bob's response
	r.admin.post(w+"/stop", body).expect(409, "code=runtime_control_required")
}

func TestMalformedRecordsAreBase64Encoded(t *testing.T) {
	r := newRig(t, sqlite(t))
	r.selectAgent()
	project, _ := r.readyProject()
	run := "/runs/" + r.admin.post("/issues/1/runs", aRun(project)).expect(202).text("id")
	const future = `{"type":"fromTheFuture","n":123456789012345678901234567890,"N":1}`
	odd := []string{
		"not JSON", "null", "{\"type\":\"update\",\"s\":\"\xff\"}", `{"n":1e999}`, `{"a":1,"a":2}`,
		`{"type":"update","deep":` + strings.Repeat("[", 9999) + strings.Repeat("]", 9999) + `}`,
		strings.Repeat("\x00", workspace.MaxRecord),
	}
	r.emitRecords(r.startWork(), append([]string{future}, odd...)...)
	thread := r.admin.get(run+"/thread?after=1").expect(200, "items.0.kind=opaque")
	if !strings.Contains(thread.String(), `"record":`+future) {
		t.Errorf("the record was changed: %.300s", thread)
	}
	for i, record := range odd {
		thread.expect(200, fmt.Sprintf("items.%d.recordBase64=%s", i+1, base64.StdEncoding.EncodeToString([]byte(record))))
	}
}

func TestRunInputReachesTheSession(t *testing.T) {
	r := newRig(t, sqlite(t))
	r.selectAgent()
	project, _ := r.readyProject()
	body, prompt := aRun(project), strings.Repeat("é", workspace.MaxTurn) // over the cap of other bodies
	input := object{
		"projectId": path.Base(project), "prompt": prompt, "baseRef": "next", "gitName": "Bo", "gitEmail": "bo@x.invalid", "modelBindingId": "m",
	}
	body["input"] = input
	run := r.admin.post("/issues/1/runs", body).expect(202, "baseRef=next").text("id")
	s := r.startWork().Input.Session
	if s.Git != (workspace.GitIdentity{Name: "Bo", Email: "bo@x.invalid"}) || s.ModelBinding != "m" || s.Turn.Content[0] != prompt {
		t.Errorf("session of %v with %q", s.Git, s.ModelBinding)
	}
	r.admin.post("/runs/"+run+"/thread/messages", aMessage(prompt)).expect(202)
	input["resumeRunId"] = run
	r.admin.post("/issues/1/runs", body).expect(409, "code=state_conflict") // it has no Revision
}

func TestRevisionHasABundleOnlyWhenSomethingChanged(t *testing.T) {
	history, bundle := workspace.StoredObject{Key: "h", Size: 1}, workspace.StoredObject{Key: "b", Size: 2}
	v := &workspace.Revision{ID: "id", Declaration: workspace.Declaration{BaseCommit: "base", FinalCommit: "final", Ref: "ref", History: history}}
	want := Revision{ID: "id", BaseCommitID: "base", FinalCommitID: "final", Ref: "ref", History: StoredObject(history)}
	if got := showRevision(v); *got != want {
		t.Errorf("unchanged: %+v", got)
	}
	v.Bundle = bundle
	if got := showRevision(v); got.Bundle == nil || *got.Bundle != StoredObject(bundle) {
		t.Errorf("changed: %+v", got)
	}
}
