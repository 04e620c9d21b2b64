// Package publicapi checks that other modules can use the public Go packages.
package publicapi

import (
	"bytes"
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/test/tier"
)

const module = "github.com/paddock-dev/paddock"

var public = []string{module + "/client", module + "/client/workspaces", module + "/control/controlclient", module + "/control/controlpb"}

// goCommand runs the go command offline in dir and returns its output.
func goCommand(t *testing.T, dir string, args ...string) string {
	t.Helper()
	var stderr bytes.Buffer
	cmd := exec.CommandContext(t.Context(), "go", args...)
	cmd.Dir, cmd.Stderr, cmd.Env = dir, &stderr, append(os.Environ(), "GOPROXY=off", "GOWORK=off")
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("go %s: %v\n%s", strings.Join(args, " "), err, &stderr)
	}
	return string(out)
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestDependencies(t *testing.T) {
	clients := []string{
		module + "/client", module + "/internal/platform/apicall", module + "/internal/fault", module + "/internal/platform/backoff",
		module + "/internal/platform/wsstream", module + "/internal/platform/readbuf", module + "/internal/platform/textfile", "github.com/coder/websocket",
		module + "/internal/platform/clientproxy", module + "/internal/platform/proxywire", module + "/internal/platform/lazyregexp",
		module + "/internal/platform/plainhttp",
		"golang.org/x/text/", // for a certificate file in UTF-16
	}
	for pkg, allowed := range map[string][]string{
		"client": clients, "client/workspaces": clients,
		"control/controlclient": {
			module + "/control/", module + "/internal/fault",
			"google.golang.org/grpc", "google.golang.org/protobuf", "google.golang.org/genproto/", "golang.org/x/",
		},
	} {
		for dep := range strings.FieldsSeq(goCommand(t, ".", "list", "-deps", "-f", "{{if not .Standard}}{{.ImportPath}}{{end}}", module+"/"+pkg)) {
			if !slices.ContainsFunc(allowed, func(prefix string) bool { return strings.HasPrefix(dep, prefix) }) {
				t.Errorf("%s depends on %s, which every program that imports it would link", pkg, dep)
			}
		}
	}
}

func TestNoInternalTypeIsExported(t *testing.T) {
	tier.Integration(t)
	exports := map[string]string{}
	for line := range strings.Lines(goCommand(t, ".", append([]string{"list", "-export", "-f", "{{.ImportPath}} {{.Export}}"}, public...)...)) {
		path, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		exports[path] = file
	}
	packages := importer.ForCompiler(token.NewFileSet(), "gc", func(path string) (io.ReadCloser, error) { return os.Open(exports[path]) })
	for _, path := range public {
		pkg, err := packages.Import(path)
		check(t, err)
		for _, name := range pkg.Scope().Names() {
			o := pkg.Scope().Lookup(name)
			for _, typ := range exportedTypes(o) {
				if s := types.TypeString(typ, nil); strings.Contains(s, module+"/internal/") {
					t.Errorf("%s.%s exposes %s", pkg.Name(), name, s)
				}
			}
		}
	}
}

// exportedTypes returns the types that an importer sees in o: its own, and those
// of its exported or embedded fields and its exported methods.
func exportedTypes(o types.Object) []types.Type {
	if !o.Exported() {
		return nil
	}
	list := []types.Type{types.Unalias(o.Type())}
	if _, isType := o.(*types.TypeName); !isType {
		return list
	}
	if s, ok := o.Type().Underlying().(*types.Struct); ok {
		for f := range s.Fields() {
			if f.Exported() || f.Embedded() {
				list = append(list, f.Type())
			}
		}
	} else {
		list = append(list, o.Type().Underlying())
	}
	for m := range types.NewMethodSet(types.NewPointer(o.Type())).Methods() {
		if m.Obj().Exported() {
			list = append(list, m.Type())
		}
	}
	return list
}

func TestProgramInAnotherModule(t *testing.T) {
	tier.Integration(t)
	root, err := filepath.Abs("../..")
	check(t, err)
	dir := t.TempDir()
	// The program starts from this module's requirements, so that nothing is downloaded.
	for from, to := range map[string]string{"../../go.mod": "go.mod", "../../go.sum": "go.sum", "testdata/main.go": "main.go"} {
		data, err := os.ReadFile(from)
		check(t, err)
		check(t, os.WriteFile(filepath.Join(dir, to), data, 0o600))
	}
	goCommand(t, dir, "mod", "edit", "-module=example.com/program", "-require="+module+"@v0.0.0", "-replace="+module+"="+root)
	const want = "client: template_not_found 404\ncontrol: peer_unavailable Unavailable\n"
	if got := goCommand(t, dir, "run", "."); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
