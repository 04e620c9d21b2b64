package openapitest

import (
	"bytes"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/goccy/go-yaml"

	"github.com/paddock-dev/paddock/internal/platform/openapi"
)

// File renders d with the comments of the repository at root, and returns the text. It fails t if a type
// or a field has no comment, if an example violates its schema, or if api/NAME.openapi.yaml differs. With
// UPDATE=1, it writes that file.
func File(t *testing.T, root, name string, d openapi.Document) []byte {
	t.Helper()
	d.Describe = (&comments{root: root, packages: map[string]*source{}}).describe
	text, err := d.YAML()
	if err != nil {
		t.Fatal(err)
	}
	if len(d.Examples) > 0 {
		v := Read(t, text)
		for _, e := range d.Examples {
			v.checkExample(t, e)
		}
	}
	path := filepath.Join(root, "api", name+".openapi.yaml")
	if os.Getenv("UPDATE") != "" {
		if err := os.WriteFile(path, text, 0o644); err != nil {
			t.Fatal(err)
		}
	} else if have, err := os.ReadFile(path); err != nil || !bytes.Equal(have, text) {
		t.Errorf("%s does not match the code (%v): run make generate", path, err)
	}
	return text
}

// Examples reads api/examples/NAME.yaml of the repository at root.
func Examples(t *testing.T, root, name string) (list []openapi.Example) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(root, "api", "examples", name+".yaml"))
	if err == nil {
		err = yaml.UnmarshalWithOptions(text, &list, yaml.Strict())
	}
	if err != nil {
		t.Fatal(err)
	}
	return list
}

// checkExample validates the JSON bodies of e, as the document has them.
func (f *Validator) checkExample(t *testing.T, e openapi.Example) {
	t.Helper()
	method, path, _ := strings.Cut(e.Operation, " ")
	method = strings.ToLower(method)
	for _, at := range []string{"requestBody", "responses/" + strconv.Itoa(e.Status)} {
		body := dig(dig(f.paths, path, method), strings.Split(at, "/")...)
		if example := dig(body, "content", "application/json", "example"); example != nil {
			if problem := f.mismatch(pointer(path, method)+"/"+at, example); problem != "" {
				t.Errorf("the example of %s: %s", e.Operation, problem)
			}
		}
	}
}
