package tenants

import (
	"cmp"
	"crypto/rand"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/client/workspaces"
	"github.com/paddock-dev/paddock/internal/frontends/e2b"
	"github.com/paddock-dev/paddock/internal/platform/openapi/openapitest"
	"github.com/paddock-dev/paddock/internal/roleapi"
)

func TestTenants(t *testing.T) {
	w := newWorld(t)
	before := w.state(t)
	for _, a := range []api{
		{"master", w.master, documented(t, w.master), masterRoutes},
		{"template center", w.center, documented(t, w.center), centerRoutes},
		{"E2B", w.e2b, e2b.Routes(), e2bRoutes},
		{"Workspace", w.CloudURL, documented(t, w.CloudURL), workspaceRoutes},
	} {
		t.Run("every route of the "+a.name+" API", func(t *testing.T) { w.walk(t, a) })
	}
	if after := w.state(t); after != before {
		t.Errorf("the first tenant's objects changed from\n%s\nto\n%s", before, after)
	}
	t.Run("download links", w.downloadLinks)
	t.Run("control session", w.controlSession)
	t.Run("guest through the proxy", w.guestThroughProxy)
	t.Run("runs", w.runs)
	t.Run("commands", w.commands)
	t.Run("a volume from before tenants", w.operatorsVolume)
	t.Run("network verdicts", w.networkVerdicts)
}

type api struct {
	name, url string
	routes    []string // from the server's route table
	probes    map[string]probe
}

// documented returns the routes of the OpenAPI document, which a server derives from its route table.
func documented(t *testing.T, url string) []string {
	return openapitest.Read(t, []byte(send(t, http.MethodGet, url+"/openapi.yaml", "", "").body)).Operations()
}

type response struct {
	status int
	body   string
}

func send(t *testing.T, method, url, body, key string, change ...func(*http.Request)) response {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	check(t, err)
	r.Header.Set("Content-Type", "application/json")
	if strings.Contains(url, roleapi.PathSandboxForward) {
		r.Header.Set("Content-Type", roleapi.ContentForward)
	}
	r.Header.Set("Idempotency-Key", strings.ToLower(rand.Text()))
	if key != "" {
		r.Header.Set("X-API-KEY", key)
	}
	for _, f := range change {
		f(r)
	}
	answer, err := http.DefaultClient.Do(r)
	check(t, err)
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	check(t, err)
	return response{answer.StatusCode, string(text)}
}

// call makes a probe's request. A path that names a tenant names the given one.
func (w *world) call(t *testing.T, a api, route string, p probe, tenant, key string) response {
	t.Helper()
	method, path, _ := strings.Cut(route, " ")
	segments := strings.Split(path, "/")
	for i, s := range segments {
		if strings.HasPrefix(s, "{") {
			segments[i] = cmp.Or(pathObjects[s], pathObjects[segments[i-1]], "any")
		}
	}
	pairs := []string{"TENANT", tenant}
	for placeholder, value := range w.objects {
		pairs = append(pairs, placeholder, value)
	}
	fill := strings.NewReplacer(pairs...).Replace
	url, input := a.url+fill(strings.Join(segments, "/")), fill(p.input)
	if strings.HasPrefix(input, "?") {
		return send(t, method, url+input, "", key)
	}
	return send(t, method, url, input, key)
}

func (w *world) walk(t *testing.T, a api) {
	for _, route := range a.routes {
		p, known := a.probes[strings.Replace(route, workspacePrefix, "~", 1)]
		if !known {
			t.Errorf("%s is not in routes_test.go: add it, with who may call it", route)
			continue
		}
		w.expect(t, a, route, p)
	}
	for route := range a.probes {
		if !slices.Contains(a.routes, strings.Replace(route, "~", workspacePrefix, 1)) {
			t.Errorf("%s is not served", route)
		}
	}
}

// secretField matches a JSON field that carries a token or a signed link.
var secretField = regexp.MustCompile(`(?i)"\w*(token|secret)": ?"[^"]|[?&](token|signature|X-Amz-Signature)=`)

// expect calls one route with each key.
func (w *world) expect(t *testing.T, a api, route string, p probe) {
	const ok, unauthenticated, forbidden, notFound = http.StatusOK, http.StatusUnauthorized, http.StatusForbidden, http.StatusNotFound
	// try checks the status, unless want is 0, and returns the response.
	try := func(who, tenant, key string, want int) response {
		got := w.call(t, a, route, p, tenant, key)
		if want != 0 && got.status != want {
			t.Errorf("%s with %s: %d, want %d: %.300s", route, who, got.status, want, got.body)
		}
		return got
	}
	if p.access == public {
		w.checkHidden(t, route, try("no key", "first", "", ok))
		return
	}
	if p.access == bodyOnly {
		for _, key := range []string{"", w.revoked, w.readOnly, w.other} {
			try("any key", "first", key, http.StatusBadRequest)
		}
		return
	}
	try("no key", "first", "", unauthenticated)
	try("a revoked key", "first", w.revoked, unauthenticated)

	want := map[access]struct{ readOnly, other int }{
		tokenOnly: {unauthenticated, unauthenticated}, operator: {forbidden, forbidden},
		anyKey: {ok, notFound}, ownKey: {ok, ok}, list: {ok, ok}, read: {ok, notFound}, write: {forbidden, notFound}, writeOwn: {forbidden, 0},
	}[p.access]
	got := try("a read-only key", "first", w.readOnly, want.readOnly)
	if secretField.MatchString(got.body) || strings.Contains(got.body, w.tokens[0]) || strings.Contains(got.body, w.tokens[1]) {
		t.Errorf("%s gave a read-only key a secret: %s", route, got.body)
	}
	if p.access == operator || p.access == tokenOnly {
		try("the owner's key", "first", w.owner, want.other)
	}

	if a.url == w.CloudURL { // a path names a tenant, so the other key tries both
		try("another tenant's key", "first", w.other, forbidden)
		if p.access == writeOwn {
			return
		}
	} else if slices.Contains([]access{list, read, write, writeOwn}, p.access) {
		try("a key without the grant for sandboxes", "first", w.ungranted, forbidden)
	}
	if got = try("another tenant's key", "second", w.other, want.other); got.status >= http.StatusInternalServerError {
		t.Errorf("%s with another tenant's key: %+v", route, got)
	}
	if p.access == list || p.access == ownKey {
		w.checkHidden(t, route, got)
	}
}

// checkHidden fails if a response names an object of the first tenant. The other tenant uses the
// alias itself.
func (w *world) checkHidden(t *testing.T, route string, got response) {
	for kind, name := range w.objects {
		if kind != "ALIAS" && strings.Contains(got.body, name) {
			t.Errorf("%s reveals %s %s: %.600s", route, kind, name, got.body)
		}
	}
}

// state describes the first tenant's objects, as far as a probe could change them.
func (w *world) state(t *testing.T) string {
	ctx, master, cloud := t.Context(), client.New(w.master, w.owner), workspaces.New(w.CloudURL, w.owner, "first")
	box, err := master.GetSandbox(ctx, w.objects["SANDBOX"])
	check(t, err)
	template, err := master.GetTemplate(ctx, w.objects["ALIAS"])
	check(t, err)
	snapshot, err := master.GetSnapshot(ctx, w.objects["SNAPSHOT"])
	check(t, err)
	volume, err := master.GetVolume(ctx, w.objects["VOLUME"])
	check(t, err)
	workspace, err := cloud.GetWorkspace(ctx, w.objects["WORKSPACE"])
	check(t, err)
	_, err = cloud.GetRun(ctx, w.objects["RUN"])
	check(t, err)
	return strings.Join([]string{box.Status, box.Labels["a"], template.TemplateID, template.Status, snapshot.Status, volume.Status, workspace.ObservedState}, " ")
}

func (w *world) downloadLinks(t *testing.T) {
	url := w.master + roleapi.PathRootfsArtifact + "?link=true&artifact_id=" + w.objects["ARTIFACT"]
	for key, want := range map[string]bool{w.owner: true, w.readOnly: false, w.other: false} {
		if got := send(t, http.MethodGet, url, "", key); secretField.MatchString(got.body) != want {
			t.Errorf("want a link: %v, got %+v", want, got)
		}
	}
}

// A read-only key may stand for the user who holds a Workspace's control.
func (w *world) controlSession(t *testing.T) {
	writer, reader := w.key("first", "--user", "alice"), w.key("first", "--user", "alice", "--role", "read-only")
	control, err := workspaces.New(w.CloudURL, writer, "first").AcquireControl(t.Context(), w.objects["WORKSPACE"])
	check(t, err)
	defer func() {
		_, err := workspaces.New(w.CloudURL, writer, "first").ReleaseControl(t.Context(), w.objects["WORKSPACE"], control.SessionID)
		check(t, err)
	}()
	url := w.CloudURL + "/api/v1/tenants/first/workspaces/" + w.objects["WORKSPACE"] + "/control"
	for key, want := range map[string]bool{writer: true, reader: false} {
		if got := send(t, http.MethodGet, url, "", key); got.status != http.StatusOK || strings.Contains(got.body, control.SessionID) != want {
			t.Errorf("want the session's ID: %v, got %+v", want, got)
		}
	}
}

func (w *world) guestThroughProxy(t *testing.T) {
	for who, c := range map[string]struct {
		key  string
		want int
	}{
		"the owner": {w.owner, http.StatusOK}, "no key": {"", http.StatusUnauthorized}, "revoked": {w.revoked, http.StatusUnauthorized},
		"read-only": {w.readOnly, http.StatusForbidden}, "another tenant": {w.other, http.StatusNotFound},
	} {
		got := send(t, http.MethodGet, w.proxy+"/files?path=/etc/passwd", "", c.key, func(r *http.Request) { r.Host = "49983-" + w.objects["SANDBOX"] + ".localhost" })
		if got.status != c.want {
			t.Errorf("%s: %+v, want %d", who, got, c.want)
		}
	}
}
