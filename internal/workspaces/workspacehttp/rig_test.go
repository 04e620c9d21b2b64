package workspacehttp

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
	"uuid"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/openapi/openapitest"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/storetest"
	"github.com/paddock-dev/paddock/internal/workspaces/cloud"
	"github.com/paddock-dev/paddock/test/service"
)

type object = map[string]any

var aProject = object{"name": "site", "repositoryUrl": "https://git.invalid/site.git", "defaultBranch": "main"}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// rig serves the API on a real database and validates every response against the OpenAPI document. Each
// user's API key is their name.
type rig struct {
	t       *testing.T
	store   *cloud.Store
	handler http.Handler
	plain   http.Handler // for a real server
	served  sync.Map     // set of route patterns with the statuses that they returned

	admin, bob user // of tenant default, which bob has not joined
	eve        user // of tenant other, which does not exist
	controller cloud.Envelope
}

var documented struct {
	sync.Once
	*openapitest.Validator
}

func sqlite(tb testing.TB) string { return storetest.MigratedSQLite(tb, service.SQLiteFile(tb)) }

func onBothDatabases(t *testing.T, test func(*testing.T, *rig)) {
	t.Run("sqlite", func(t *testing.T) { test(t, newRig(t, sqlite(t))) })
	t.Run("mariadb", func(t *testing.T) { test(t, newRig(t, storetest.MigratedMySQL(t, service.KeptMariaDB))) })
}

func keyEntry(key, tenant, user string) string {
	return fmt.Sprintf("%x:%s:%s", sha256.Sum256([]byte(key)), tenant, user)
}

func newRig(t *testing.T, dsn string, adjust ...func(*Options)) *rig {
	db, err := store.Open(t.Context(), store.Options{DSN: dsn, AutoMigrate: true})
	check(t, err)
	t.Cleanup(func() { check(t, db.Close()) })
	r := &rig{t: t, store: &cloud.Store{DB: db, LeaseTTL: time.Hour, CallTimeout: 5 * time.Minute}}
	o := Options{Store: r.store, Auth: config.Auth{APIKey: "admin"}, API: config.Default().WorkspaceAPI}
	o.API.Keys = []string{keyEntry("bob", "default", "bob"), keyEntry("eve", "other", "eve")}
	o.TestModel = func(_ context.Context, m cloud.SessionModel) (ModelTest, error) {
		return ModelTest{}, fault.New(fault.ModelUnavailable, "call %s", m.URL)
	}
	o.ForgeTransport = func() (http.RoundTripper, error) { return cannedForge{}, nil }
	for _, f := range adjust {
		f(&o)
	}
	mux := http.NewServeMux()
	check(t, Mount(t.Context(), mux, o))
	documented.Do(func() {
		text, err := Document().YAML()
		check(t, err)
		documented.Validator = openapitest.Read(t, text)
		documented.StrictErrors = true
	})
	h := documented.Watch(t, serve.NewMiddleware("cloud", slog.New(slog.DiscardHandler), prometheus.NewRegistry()).Wrap(mux))
	r.plain = h
	r.handler = http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		h.ServeHTTP(w, req)
		_, pattern := mux.Handler(req)
		r.served.Store(fmt.Sprint(pattern, w.(*httptest.ResponseRecorder).Code), true)
	})
	r.admin, r.bob, r.eve = r.as("admin"), r.as("bob"), r.as("eve").in("other")
	return r
}

// user sends requests to paths below base.
type user struct {
	rig    *rig
	base   string
	header http.Header
}

func (r *rig) as(bearer string) user {
	return user{r, tenantsPath + "/default", http.Header{"Authorization": {"Bearer " + bearer}}}
}

func (u user) in(tenant string) user {
	u.base = strings.TrimSuffix(tenantsPath+"/"+tenant, "/")
	return u
}

func (u user) with(name, value string) user {
	u.header = u.header.Clone()
	u.header.Set(name, value)
	return u
}

func (u user) get(path string) reply            { return u.send("GET", path, "") }
func (u user) post(path string, body any) reply { return u.send("POST", path, body) }

// send sends a string as it is, and any other body as JSON.
func (u user) send(method, path string, body any) reply {
	t := u.rig.t
	text, err := json.Marshal(body)
	check(t, err)
	if s, raw := body.(string); raw {
		text = []byte(s)
	}
	req, w := httptest.NewRequestWithContext(t.Context(), method, u.base+path, bytes.NewReader(text)), httptest.NewRecorder()
	if req.Header = u.header.Clone(); req.Header[headerKey] == nil {
		req.Header.Set(headerKey, uuid.New().String())
	}
	u.rig.handler.ServeHTTP(w, req)
	a := reply{ResponseRecorder: w, t: t, call: method + " " + path}
	if err := json.Unmarshal(w.Body.Bytes(), &a.value); err != nil {
		t.Errorf("%s: %v", a.call, err)
	}
	if id := w.Header().Get("X-Request-Id"); id == "" || w.Code >= 400 && a.at("requestId") != id {
		t.Errorf("%s: request id %q, body %s", a.call, id, w.Body)
	}
	return a
}

type reply struct {
	*httptest.ResponseRecorder
	t     *testing.T
	call  string
	value any
}

// at follows a path such as items.0.id; # is the length of a list.
func (a reply) at(path string) any {
	v := a.value
	for name := range strings.SplitSeq(path, ".") {
		list, _ := v.([]any)
		fields, _ := v.(object)
		switch i, err := strconv.Atoi(name); {
		case name == "#":
			v = len(list)
		case err == nil && i < len(list):
			v = list[i]
		default:
			v = fields[name]
		}
	}
	return v
}

func (a reply) text(path string) string { return fmt.Sprint(a.at(path)) }

// expect checks the status, and fields given as path=value.
func (a reply) expect(status int, fields ...string) reply {
	a.t.Helper()
	same := a.Code == status
	for _, f := range fields {
		path, want, _ := strings.Cut(f, "=")
		same = same && a.text(path) == want
	}
	if !same {
		a.t.Fatalf("%s: got %d %.2000s want %d %.200q", a.call, a.Code, a.Body, status, fields)
	}
	return a
}

// version returns a request body with the current version of the resource at path.
func (u user) version(path string) object {
	u.rig.t.Helper()
	return object{"version": u.get(path).expect(200).at("version")}
}

// concurrently makes n concurrent calls and groups the replies by status.
func concurrently(n int, call func(i int) reply) map[int][]reply {
	var wg sync.WaitGroup
	replies := make([]reply, n)
	for i := range n {
		wg.Go(func() { replies[i] = call(i) })
	}
	wg.Wait()
	byStatus := map[int][]reply{}
	for _, a := range replies {
		byStatus[a.Code] = append(byStatus[a.Code], a)
	}
	return byStatus
}

func (a reply) String() string { return a.Body.String() }

func (r *rig) addBob(role string) {
	r.admin.send("PUT", "/members/bob", object{"role": role}).expect(200, "userId=bob", "role="+role, "status=active")
}

// readyProject returns the paths of a new Project and of its main Workspace.
func (r *rig) readyProject() (project, main string) {
	created := r.admin.post("/projects", aProject).expect(202, "resource.state=provisioning", "workspace.kind=main", "operation.kind=create_project")
	r.finishOperations()
	return "/projects/" + created.text("resource.id"), "/workspaces/" + created.text("workspace.id")
}

func (r *rig) selectAgent() {
	r.admin.post("/spaces/default/plugins/catalog", object{
		"identifier": "acme/agent", "pluginVersion": "1.0.0", "agent": object{"agentId": "a", "declarationDigest": "d"},
		"targets": []object{{"target": "x86_64-unknown-linux-gnu", "url": "https://plugins.invalid/agent", "sha256": strings.Repeat("a", 64)}},
	}).expect(201, "targets.0.url=https://plugins.invalid/agent", "agent.agentId=a")
	r.admin.post("/spaces/default/plugins", object{"identifier": "acme/agent", "pluginVersion": "1.0.0", "version": 1}).expect(200, "version=2")
}

func aRun(project string) object {
	input := object{"projectId": filepath.Base(project), "prompt": "fix it"}
	return object{"executorType": "agent", "executorId": "acme/agent", "input": input}
}

func aMessage(text string) object { return object{"content": []object{{"type": "text", "text": text}}} }

// hold acquires control of a Workspace and returns a request body for changing it.
func (u user) hold(w string) object {
	session := u.post(w+"/control/acquire", u.version(w+"/control")).expect(200).at("sessionId")
	u.rig.finishOperations()
	body := u.version(w)
	body["sessionId"] = session
	return body
}
