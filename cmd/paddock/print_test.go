package main

import (
	"encoding/json"
	"go/ast"
	"go/parser"
	"go/token"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/goccy/go-yaml"
)

// hostile has C0 and C1 controls, a line break, a tab and a bidi override.
const (
	hostile        = "a\x1b[31m\u009b\u202e\tb\nFAKE"
	hostileJSON    = `"a\u001b[31m\u009b\u202e\tb\nFAKE"`
	hostileEscaped = `a\x1b[31m\u009b\u202e\tb\nFAKE`
)

func TestServerTextCannotDriveTheTerminal(t *testing.T) {
	fill := func(s string) string { return strings.ReplaceAll(s, "X", hostileJSON) }
	for _, c := range []struct {
		status         int
		response, args string
	}{
		{http.StatusBadRequest, `{"error":{"code":"invalid_input","message":X,"cause":X,"remedy":X}}`, "sandbox rm a " + someSandbox},
		{http.StatusOK, `{"sandbox":{"host_id":X,"reason":X,"labels":{X:X}}}`, "sandbox info s"},
		{http.StatusOK, `{"data":[{"alias":X,"image_info":X,"last_error":X}]}`, "tpl list"},
		{http.StatusOK, `{"job":{"status":"FAILED","phase":X,"error_message":X}}`, "tpl watch j"},
		{http.StatusOK, `{"lines":[{"line":X}],"ended":true}`, "tpl logs j"},
		{http.StatusOK, `{"warnings":[X]}`, "sandbox rm " + someSandbox},
		{http.StatusOK, `{"exit":{"code":0,"reason":X}}`, "sandbox exec " + someSandbox + " true"},
	} {
		for _, output := range []string{"table", "json", "yaml"} {
			x := against(t, c.status, fill(c.response), "", append([]string{"-o", output}, strings.Fields(c.args)...)...)
			text := x.stdout + x.stderr
			if strings.ContainsAny(text, "\x1b\u009b\u202e\t") || strings.Contains(text, "\nFAKE") || output == "table" && !strings.Contains(text, hostileEscaped) {
				t.Errorf("%s -o %s: %q", c.args, output, text)
			}
		}
	}
	for output, read := range map[string]func([]byte, any) error{"json": json.Unmarshal, "yaml": yaml.Unmarshal} {
		var got struct{ Reason string }
		x := against(t, http.StatusOK, fill(`{"sandbox":{"reason":X}}`), "", "sandbox", "info", "s", "-o", output)
		if err := read([]byte(x.stdout), &got); err != nil || got.Reason != hostile {
			t.Errorf("-o %s reads back as %q, %v", output, got.Reason, err)
		}
	}
	if x := against(t, http.StatusOK, hostile, "", "sandbox", "cp", someSandbox+":/f", "-"); x.stdout != hostile {
		t.Errorf("a file's data became %q", x.stdout)
	}
}

func TestInfoShowsTheEndOfTheStartCommand(t *testing.T) {
	for exit, want := range map[string]string{
		`{"exit_code":7}`: "exited with status 7\n", `{"exit_code":137,"signal":"killed"}`: "exited with status 137 (signal: killed)\n", `{"exit_code":-1}`: "exited (status unknown)\n",
	} {
		if x := against(t, http.StatusOK, `{"sandbox":{"start_exit":`+exit+`}}`, "", "sandbox", "info", "s"); !strings.HasSuffix(x.stdout, want) {
			t.Errorf("%s:\n%s", exit, x.stdout)
		}
	}
}

// Client commands print values with printf, which escapes them.
func TestCommandsPrintValuesThroughPrintf(t *testing.T) {
	files, err := filepath.Glob("internal/*/*.go")
	if len(files) == 0 {
		t.Fatalf("no source files: %v", err)
	}
	set := token.NewFileSet()
	for _, name := range files {
		f, err := parser.ParseFile(set, name, nil, 0)
		check(t, err)
		hasCommand := slices.ContainsFunc(f.Imports, func(i *ast.ImportSpec) bool { return strings.HasSuffix(i.Path.Value, `/cobra"`) })
		if !hasCommand || strings.HasSuffix(name, "_test.go") || name == "internal/server/roles.go" || name == "internal/admincmd/doctor.go" {
			continue
		}
		ast.Inspect(f, func(n ast.Node) bool {
			if s, ok := n.(*ast.SelectorExpr); ok && s.Sel.Name == "Fprintf" {
				t.Errorf("%s: use cli.Printf, which escapes control characters", set.Position(s.Pos()))
			}
			return true
		})
	}
}
