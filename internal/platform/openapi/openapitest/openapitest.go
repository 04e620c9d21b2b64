// Package openapitest checks the files in api/, and the responses that tests receive, against an API's
// OpenAPI document. Only tests may import it.
package openapitest

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/goccy/go-yaml"
	"github.com/santhosh-tekuri/jsonschema/v6"
)

// Validator checks responses against a document.
type Validator struct {
	// StrictErrors validates error responses against their schema. Otherwise they need only the envelope's
	// codes, and may have extra fields.
	StrictErrors bool

	paths map[string]any
	doc   any

	mu       sync.Mutex
	compiled map[string]*jsonschema.Schema

	results sync.Map // results of validate
}

// Read parses a document and checks that all its schemas compile.
func Read(t testing.TB, text []byte) *Validator {
	t.Helper()
	var doc map[string]any
	b, err := yaml.YAMLToJSON(text)
	if err == nil {
		err = json.Unmarshal(b, &doc)
	}
	if err != nil {
		t.Fatal(err)
	}
	f := &Validator{doc: doc, compiled: map[string]*jsonschema.Schema{}}
	f.paths, _ = doc["paths"].(map[string]any)
	all, _ := dig(doc, "components", "schemas").(map[string]any)
	if len(f.paths) == 0 || len(all) == 0 {
		t.Fatal("the document has no paths or no schemas")
	}
	for _, one := range all {
		// Reject undocumented fields.
		if s, ok := one.(map[string]any); ok && s["properties"] != nil {
			s["additionalProperties"] = false
		}
	}
	for name := range all {
		if _, err := f.schema("#/components/schemas/" + name); err != nil {
			t.Errorf("schema %s: %v", name, err)
		}
	}
	return f
}

// Operations returns the document's endpoints, each as "METHOD path".
func (f *Validator) Operations() []string {
	var all []string
	for path, item := range f.paths {
		methods, _ := item.(map[string]any)
		for m := range methods {
			all = append(all, strings.ToUpper(m)+" "+path)
		}
	}
	return all
}

func dig(v any, keys ...string) any {
	for _, k := range keys {
		m, _ := v.(map[string]any)
		v = m[k]
	}
	return v
}

func (f *Validator) schema(at string) (*jsonschema.Schema, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if s := f.compiled[at]; s != nil {
		return s, nil
	}
	c := jsonschema.NewCompiler()
	if err := c.AddResource("mem:///doc.json", f.doc); err != nil {
		return nil, err
	}
	s, err := c.Compile("mem:///doc.json" + at)
	f.compiled[at] = s
	return s, err
}

// Watch wraps h so that a JSON response that does not match the document fails t.
func (f *Validator) Watch(t testing.TB, h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		resp := &tee{ResponseWriter: w, status: http.StatusOK}
		h.ServeHTTP(resp, r)
		if problem := f.check(r, resp); problem != "" {
			defer func() { _ = recover() }() // the test may have ended
			t.Errorf("%s %s returned an undocumented %d response: %s\n%s", r.Method, r.URL.Path, resp.status, problem, resp.body.Bytes())
		}
	})
}

func (f *Validator) check(r *http.Request, resp *tee) string {
	path, ok := f.find(r)
	if !ok || r.Method == http.MethodHead || !strings.HasPrefix(resp.Header().Get("Content-Type"), "application/json") {
		return ""
	}
	// A test that polls gets the same response many times.
	key := fmt.Sprintf("%s %s %d %x", r.Method, path, resp.status, sha256.Sum256(resp.body.Bytes()))
	problem, ok := f.results.Load(key)
	if !ok {
		problem = f.validate(r, path, resp)
		f.results.Store(key, problem)
	}
	return fmt.Sprint(problem)
}

func (f *Validator) validate(r *http.Request, path string, resp *tee) string {
	var body any
	if err := json.Unmarshal(resp.body.Bytes(), &body); err != nil {
		return "" // truncated
	}
	method, status := strings.ToLower(r.Method), strconv.Itoa(resp.status)
	if resp.status >= http.StatusBadRequest && dig(f.paths, path, method, "responses", status) == nil {
		if f.StrictErrors {
			return f.mismatch("#/components/responses/Refusal", body)
		}
		if dig(body, "error", "code") == nil || dig(body, "ret", "ret_code") == nil {
			return "the error response has no code"
		}
		return ""
	}
	if dig(f.paths, path, method, "responses", status) == nil {
		return "the document has no such status"
	}
	if dig(f.paths, path, method, "responses", status, "content", "application/json") == nil {
		return "the document has no JSON body for this status"
	}
	return f.mismatch(pointer(path, method)+"/responses/"+status, body)
}

// pointer returns the location of an operation in the document.
func pointer(path, method string) string {
	return "#/paths/" + url.PathEscape(strings.NewReplacer("~", "~0", "/", "~1").Replace(path)) + "/" + method
}

// mismatch describes how body violates a response's schema, or returns "".
func (f *Validator) mismatch(response string, body any) string {
	s, err := f.schema(response + "/content/application~1json/schema")
	if err == nil {
		err = s.Validate(body)
	}
	if err != nil {
		return err.Error()
	}
	return ""
}

// find returns the documented path that matches r.
func (f *Validator) find(r *http.Request) (string, bool) {
	if f.paths[r.URL.Path] != nil {
		return r.URL.Path, true
	}
	parts := strings.Split(r.URL.Path, "/")
	for path := range f.paths {
		want := strings.Split(path, "/")
		same := len(want) == len(parts)
		for i := 0; same && i < len(want); i++ {
			same = want[i] == parts[i] || strings.HasPrefix(want[i], "{") && parts[i] != ""
		}
		if same && dig(f.paths, path, strings.ToLower(r.Method)) != nil {
			return path, true
		}
	}
	return "", false
}

// maxRecorded limits the bytes of a response that are recorded for validation.
const maxRecorded = 4 << 20

// tee records a response as it is written.
type tee struct {
	http.ResponseWriter
	status      int
	wroteHeader bool
	body        bytes.Buffer
}

func (w *tee) WriteHeader(status int) {
	if !w.wroteHeader && status >= http.StatusOK {
		w.status, w.wroteHeader = status, true
	}
	w.ResponseWriter.WriteHeader(status)
}

func (w *tee) Write(b []byte) (int, error) {
	w.wroteHeader = true
	if w.body.Len() < maxRecorded && strings.HasPrefix(w.Header().Get("Content-Type"), "application/json") {
		w.body.Write(b)
	}
	return w.ResponseWriter.Write(b)
}

// Unwrap lets http.ResponseController reach the connection.
func (w *tee) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// Flush implements http.Flusher.
func (w *tee) Flush() { _ = http.NewResponseController(w.ResponseWriter).Flush() }
