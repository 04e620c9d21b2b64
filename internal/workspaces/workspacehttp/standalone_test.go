package workspacehttp

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"path"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/tenant"
	"github.com/paddock-dev/paddock/internal/workspaces/cloud"
	"github.com/paddock-dev/paddock/internal/workspaces/objects"
	"github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

var (
	aModel = object{"protocol": "openai", "url": "http://127.0.0.1:1/v1/", "model": "x", "key": "sk-hunter2", "tokenBudget": 900}
	aTask  = object{"repository": "https://git.invalid/app.git", "prompt": "fix it"}
)

func with(base object, name string, value any) object {
	changed := maps.Clone(base)
	changed[name] = value
	return changed
}

// addAgent adds the agent coder and the model m.
func (r *rig) addAgent() {
	var err error
	r.store.Vault, err = cloud.NewVault("key")
	check(r.t, err)
	if r.store.Files.Store == nil {
		r.store.Files.Store, err = objects.OpenDir(objects.DirOptions{Path: r.t.TempDir()})
		check(r.t, err)
	}
	digest := fmt.Sprintf("%x", sha256.Sum256([]byte("tar")))
	_, err = r.store.PutUpload(r.t.Context(), cloud.Caller{Tenant: tenant.IDOf("default"), User: "admin"}, digest, 3, strings.NewReader("tar"))
	check(r.t, err)
	r.admin.send("PUT", "/agents/coder", object{"version": "1.2", "sha256": digest, "protocols": []string{"openai"}}).expect(200, "name=coder")
	r.admin.send("PUT", "/models/m", aModel).expect(200, "url=http://127.0.0.1:1", "hasKey=true", "operatorAdded=true")
}

// exerciseStandalone leaves no agent and no visible Project behind.
func exerciseStandalone(r *rig) {
	u := r.bob
	r.addAgent()
	for _, a := range []reply{
		r.admin.send("PUT", "/credentials/hub", object{"host": "git.invalid", "password": "pat-hunter2"}).expect(200, "username=git"),
		u.get("/credentials").expect(200, "items.0.host=git.invalid"),
		u.get("/models").expect(200, "items.0.name=m"),
		r.admin.post("/models/m/rules", object{"pass": []string{"input.type=note"}}).expect(200, "pass.0=input.type=note"),
		r.admin.post("/models/m/rules", object{"pass": []string{"mcp_servers"}}).expect(400, "code=invalid_input"),
		u.post("/models/m/rules", object{"drop": []string{"a"}}).expect(403, "code=admin_required"),
		r.admin.send("PUT", "/models/m", aModel).expect(200, "pass.0=input.type=note"),
		u.get("/models/m").expect(200, "tokenBudget=900"),
		r.admin.post("/models/m/test", object{}).expect(200, "error.code=model_unavailable"),
	} {
		if strings.Contains(a.String(), "hunter2") {
			r.t.Errorf("%s shows a secret: %s", a.call, a)
		}
	}
	u.get("/agents").expect(200, "items.0.protocols.0=openai")

	created := u.post("/runs", object{
		"repository": aTask["repository"], "prompt": strings.Repeat("é", 150), "template": "big", "cpuMillis": 2000, "memoryBytes": 4096,
		"network": object{"allowOut": []string{"*.example.com"}}, "tokenBudget": 5000, "keepOpen": true, "timeoutSeconds": 3600,
	}).expect(202, "kind=standalone", "status=queued", "ref=HEAD", "agent=coder", "agentVersion=1.2", "model=m", "credential=hub", "tokenBudget=900",
		"prompt="+strings.Repeat("é", 100), "template=big", "cpuMillis=2000", "memoryBytes=4096", "network.allowOut.0=*.example.com", "keepOpen=true")
	run := "/runs/" + created.text("id")
	session := r.startWork()
	control(r, cloud.RecordModelUsage{Execution: session.ID, InputTokens: 7, OutputTokens: 2})
	r.report(session.Workspace, "model_auth_failed")
	if u.get(run).expect(200, "usage.inputTokens=7", "usage.outputTokens=2", "usage.requests=1", "baseCommitId="+aCommit, "error=<nil>", "warning.code=model_auth_failed").at("sandboxId") == nil {
		r.t.Error("the run has no sandboxId")
	}
	r.loseSandbox(session.Workspace)
	u.get("/runs?limit=1").expect(200, "items.0.id="+path.Base(run), "items.0.status=failed", "items.0.phase=done", "items.0.endReason=sandbox_lost",
		"items.0.error.code=sandbox_lost", "items.0.error.message=it is gone")

	u.get("/projects/" + created.text("projectId")).expect(404)
	for _, at := range []string{"/agents/coder", "/models/m", "/credentials/hub"} {
		u.send("DELETE", at, "").expect(403, "code=admin_required")
		r.admin.send("DELETE", at, "").expect(200, "name="+path.Base(at))
		u.get(path.Dir(at)).expect(200, "items.#=0")
	}
}

func (r *rig) report(w workspace.ID, code string) {
	control(r, cloud.ReportFailure{Workspace: w, FailureReport: workspace.FailureReport{Failure: workspace.Failure{Code: code, Message: "it failed"}}})
}

// loseSandbox reports a Workspace's sandbox lost, and confirms the force stop.
func (r *rig) loseSandbox(w workspace.ID) {
	for _, live := range control(r, cloud.ListLiveSandboxes{}).Items {
		if live.Sandbox.Workspace == w {
			control(r, cloud.ReportFailure{Workspace: w, FailureReport: workspace.FailureReport{
				Failure: workspace.Failure{Code: "sandbox_lost", Message: "it is gone"}, LostSandbox: live.Sandbox.ID,
			}})
		}
	}
	f := control(r, cloud.ListForceStops{}).Items[0]
	proof := workspace.Confirmation{Version: f.Version, Effect: f.Effect.ID, Terminated: true, LateEnsureFenced: true}
	control(r, cloud.ConfirmForceStop{ForceStop: f.ID, Confirmation: proof})
	r.finishOperations()
}

func TestPrivateAddressesNeedAGrant(t *testing.T) {
	r := newRig(t, sqlite(t))
	r.addAgent()
	r.addBob("admin")
	r.bob.send("PUT", "/models/m", aModel).expect(200, "operatorAdded=false")
	allowing := func(entry string) object { return with(aTask, "network", object{"allowOut": []string{entry}}) }
	for _, private := range []string{"10.1.2.3", "100.64.0.0/16"} {
		r.bob.post("/runs", allowing(private)).expect(403, "code=admin_required", "params.field=network")
		r.admin.post("/runs", allowing(private)).expect(202)
	}
	for _, public := range []string{"203.0.113.0/24", "192.0.0.0/2", "0.0.0.0/0"} { // a wider network opens no private one
		r.bob.post("/runs", allowing(public)).expect(202)
	}
	r.admin.post("/runs", allowing("not a domain")).expect(400, "code=invalid_input", "params.field=network")
}

func TestInheritedPrivateAddressesNeedAGrant(t *testing.T) {
	r := newRig(t, sqlite(t))
	r.useDirectory()
	r.addAgent()
	r.addBob("admin")
	prior := r.admin.post("/runs", with(aTask, "network", object{"allowOut": []string{"10.1.2.3"}})).expect(202).text("id")
	r.deliver(r.startWork(), "bundle", "history")
	resumption := object{"resume": prior, "prompt": "more"}
	r.bob.post("/runs", resumption).expect(403, "code=admin_required")
	second := r.admin.post("/runs", resumption).expect(202, "network.allowOut.0=10.1.2.3/32")
	r.deliver(r.startWork(), "bundle", "history")
	r.bob.post("/runs", with(resumption, "resume", second.text("id"))).expect(403, "code=admin_required")
	r.bob.post("/runs", with(resumption, "network", object{"allowOut": []string{"example.com"}})).expect(202)
}

func TestInheritedSetupNetworkNeedsAGrant(t *testing.T) {
	r := newRig(t, sqlite(t))
	r.useDirectory()
	r.addAgent()
	r.addBob("admin")
	prior := r.admin.post("/runs", with(aTask, "setup", object{"network": object{"allowOut": []string{"10.1.2.3"}}})).expect(202).text("id")
	r.deliver(r.startWork(), "bundle", "history")
	resumption := object{"resume": prior, "prompt": "more"}
	r.bob.post("/runs", resumption).expect(403, "code=admin_required", "params.field=setup.network")
	r.bob.post("/runs", with(resumption, "setup", object{"disabled": true})).expect(202)
}

func TestRejectedRunSuggestsACommand(t *testing.T) {
	r := newRig(t, sqlite(t))
	rejected := func(body object, status int, command string) {
		t.Helper()
		if a := r.admin.post("/runs", body).expect(status); !strings.Contains(a.text("error.remedy"), command) {
			t.Errorf("the remedy lacks %q: %s", command, a)
		}
	}
	rejected(aTask, 404, "paddock agent add")
	r.addAgent()
	rejected(with(aTask, "model", "gone"), 404, "paddock model add")
	rejected(with(aTask, "credential", "gone"), 404, "paddock credential add")
	rejected(with(aTask, "repository", "git@git.invalid:app"), 400, "paddock run --repo")
	rejected(with(aTask, "resume", r.admin.post("/runs", aTask).expect(202).text("id")), 409, "paddock run wait")
	r.admin.send("PUT", "/models/second", aModel).expect(200)
	rejected(aTask, 400, "--model")
}

func TestWorkspaceShowsItsSandboxAndItsFailure(t *testing.T) {
	r := newRig(t, sqlite(t))
	_, w := r.readyProject()
	r.admin.get(w).expect(200, "error=<nil>", "sandboxId="+control(r, cloud.ListLiveSandboxes{}).Items[0].Sandbox.SubstrateID)
	r.report(workspace.ID(path.Base(w)), fault.DiskFull.Name)
	r.admin.get(w).expect(200, "error.code=disk_full", "error.message=it failed", "error.remedy="+fault.DiskFull.Remedy)
}
