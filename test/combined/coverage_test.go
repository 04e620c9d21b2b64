package combined

import (
	"bytes"
	"encoding/json"
	"io"
	"maps"
	"net/http"
	"path"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/goccy/go-yaml"

	"github.com/paddock-dev/paddock/api"
	"github.com/paddock-dev/paddock/client"
)

// excuses has what the test need not draw, with the reason. A pattern matches all of "METHOD PATH" for a route,
// "METHOD PATH FIELD" for a field of its body, or "create FIELD.FIELD" for an option of a create.
var excuses = []struct{ pattern, reason string }{
	{`\w+ /cube/(template|uploads|rootfs-artifact).*`, "templates have their own model, in internal/master"},
	{`\w+ /cube/(key|tenant|sso|whoami|secret|webhooks).*`, "manages access, and changes no sandbox, snapshot or volume; see test/tenants"},
	{`\w+ /cube/(audit|egress|endpoints|lookup|stats|schedule.*)|GET /(metrics|openapi.yaml|ready)`, "only reports"},
	{`\w+ /cube/(installation|verify).*`, "recovers or upgrades an installation; see test/portable and test/compat"},
	{`\w+ /internal/.*`, "for roles and operators; of these, the test draws drains that move"},
	{`\w+ /cube/(route|sandbox/activity).*|POST /cube/sandbox/resume reason`, "the proxy sends it for the test's requests"},
	{`GET /cube/snapshot/root`, "the template center sends it for the test's commits"},
	{`POST /cube/sandbox/forward`, "the client prefers the WebSocket, which is drawn"},
	{`POST /cube/sandbox/exec (stdin|terminal|timeout_ms|user)`, "drawn over the WebSocket"},
	{`.* (sandboxID|action)|create (LegacyNetwork.*|Network.Rules|InsIP)`, "another spelling of what is drawn"},
	{`.* requestID`, "only echoed, except by the calls that draw it"},
	{`create Containers.Security.(Privileged|Capabilities.AddAmbient)`, "always refused"},
	{`create Containers.Security.Capabilities.MicroVMOnly`, "the hosts have only gVisor"},
	{`create Containers.NoStart`, "each sandbox here runs a web server as its start command; see test/dockerapi"},
	{`POST /cube/sandbox/commit image`, "replaces that start command; see test/dockerapi"},
	{`create (Throwaway|NamedVolumes.Downloads.InternetByDefault)`, "see test/crashes and test/defaults"},
	{`POST /cube/volume/merge.*|create NamedVolumes.SizeBytes`, "needs real downloads; test/incidents does it under a quota and with restarts"},
	{`create Containers.DNS.Servers`, "needs a resolver; see test/egress"},
}

// coverage has what the test has yet to draw.
type coverage struct {
	mu   sync.Mutex
	left map[string]bool
}

func newCoverage(t *testing.T) *coverage {
	all := slices.Concat(routesAndFields(t), optionsOf(reflect.TypeFor[client.SandboxCreateRequest](), "create "))
	c := &coverage{left: map[string]bool{}}
	for _, name := range all {
		c.left[name] = true
	}
	for _, e := range excuses {
		excused := filter(all, regexp.MustCompile("^("+e.pattern+")$").MatchString)
		if len(excused) == 0 {
			t.Errorf("the excuse %q matches nothing", e.reason)
		}
		c.record(excused...)
	}
	return c
}

func routesAndFields(t *testing.T) (names []string) {
	var document struct {
		Paths map[string]map[string]struct {
			Body struct {
				Content map[string]struct {
					Schema struct {
						Ref string `yaml:"$ref"`
					}
				}
			} `yaml:"requestBody"`
		}
		Components struct {
			Schemas map[string]struct{ Properties map[string]any }
		}
	}
	if err := yaml.Unmarshal(api.Master, &document); err != nil {
		t.Fatal(err)
	}
	fieldsOf := func(url, method string) map[string]any {
		return document.Components.Schemas[path.Base(document.Paths[url][method].Body.Content["application/json"].Schema.Ref)].Properties
	}
	create := fieldsOf("/cube/sandbox", "post")
	for url, methods := range document.Paths {
		for method := range methods {
			route, fields := strings.ToUpper(method)+" "+url, fieldsOf(url, method)
			names = append(names, route)
			for field := range fields {
				// Batches and previews embed the create request, which optionsOf covers.
				if fields["containers"] == nil || create[field] == nil {
					names = append(names, route+" "+field)
				}
			}
		}
	}
	return names
}

// optionsOf returns the paths of all fields of a type, at any depth.
func optionsOf(t reflect.Type, prefix string) (names []string) {
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice:
		return optionsOf(t.Elem(), prefix)
	case reflect.Struct:
		for _, f := range reflect.VisibleFields(t) {
			names = append(append(names, prefix+f.Name), optionsOf(f.Type, prefix+f.Name+".")...)
		}
	}
	return names
}

// recordCreate records the options of a create that has succeeded.
func (c *coverage) recordCreate(r client.SandboxCreateRequest) {
	c.recordValue(reflect.ValueOf(r), "create ")
}

func (c *coverage) recordValue(v reflect.Value, prefix string) {
	switch v = reflect.Indirect(v); v.Kind() {
	case reflect.Slice:
		for i := range v.Len() {
			c.recordValue(v.Index(i), prefix)
		}
	case reflect.Struct:
		for _, f := range reflect.VisibleFields(v.Type()) {
			if field := v.FieldByIndex(f.Index); !field.IsZero() {
				c.record(prefix + f.Name)
				c.recordValue(field, prefix+f.Name+".")
			}
		}
	}
}

func (c *coverage) recordRequest(r *http.Request) {
	route := r.Method + " " + r.URL.Path
	if c.record(route); r.Body == nil || r.Header.Get("Content-Type") != "application/json" {
		return
	}
	var fields map[string]any
	body, err := io.ReadAll(r.Body)
	r.Body = struct {
		io.Reader
		io.Closer
	}{bytes.NewReader(body), r.Body}
	if err == nil && json.Unmarshal(body, &fields) == nil {
		for field := range fields {
			c.record(route + " " + field)
		}
	}
}

func (c *coverage) record(names ...string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, name := range names {
		delete(c.left, name)
	}
}

func (c *coverage) missing() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Sorted(maps.Keys(c.left))
}
