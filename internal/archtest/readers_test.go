package archtest

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// rawReaders lists the code that reads files without package textfile, by what it reads. An entry is a
// directory, a file, or FILE:FUNCTION. No entry excuses a function that uses a setting of a PEM file.
var rawReaders = map[string]string{
	"what Paddock, Git or the kernel wrote": `
		cmd/paddock-guest cmd/paddock/internal/gitrepo cmd/paddock/internal/admincmd/bundle.go
		internal/backup internal/sandboxes/cubelet internal/sandboxes/guest internal/workspaces/node
		internal/platform/blob internal/platform/buildfs internal/platform/diskspace internal/platform/mtls/replace.go
		internal/platform/datadir/check.go internal/platform/datadir/datadir.go:describeHolder
		internal/sandboxes/enroll/enroll.go:obtain internal/sandboxes/enroll/enroll.go:pendingKey`,
	"data, of which no byte may change": `
		cmd/paddock/internal/imagecmd/inspect.go cmd/paddock/internal/localimage cmd/paddock/internal/sandboxcmd/copy.go
		cmd/paddock/internal/ctlcmd/message.go:readArgument cmd/paddock/internal/workspacecmd/plugin.go:uploadFile
		cmd/paddock/internal/templatecmd/buildsecrets.go:readSecretFile cmd/paddock/internal/templatecmd/fromimage.go
		cmd/paddock/internal/installcmd/machine.go:convertEnvFile
		internal/master/transfer/runtimes.go internal/platform/datadir/datadir.go:readKey internal/templates/artifact internal/templates/templatecenter
		internal/templates/rootfs/blobcache internal/templates/rootfs/inject.go internal/templates/rootfs/rootfs.go
		internal/templates/rootfs/source/archive.go internal/workspaces/agentpkg/source/npm.go`,
	"a file that is only locked, synced or tested": `
		cmd/paddock/internal/cli/installed.go:usesInstalled cmd/paddock/internal/imagecmd/scratch.go
		internal/platform/atomicfile internal/platform/certs/lock_unix.go`,
	"text that another function decodes": `
		cmd/paddock/internal/runcmd/mcp.go:readMCPConfig cmd/paddock/internal/schedulecmd/sim.go:readFile
		cmd/paddock/internal/cli/installed.go:ConvertedEnvFile internal/platform/config/rulesfile.go:ReadRulesFile
		internal/templates/rootfs/source/logins.go:loginFile`,
}

var (
	// opensFile matches the functions that take a path and return its bytes as they are.
	opensFile = regexp.MustCompile(`^(os|ioutil)\.(Open|ReadFile)$|^tls\.LoadX509KeyPair$|TLSFromFile$|\.ListenAndServeTLS$`)
	// parsesStream matches the functions with which a command would parse its standard input.
	parsesStream = regexp.MustCompile(`^(io\.ReadAll|bufio\.New(Reader|Scanner)|fmt\.Fscan\w*|\w+\.NewDecoder|csv\.NewReader)$`)
	kernelPath   = regexp.MustCompile(`^(filepath\.Join\(|fmt\.Sprintf\()?"/(proc|sys)\b|^os\.DevNull$`)
	// pemSetting matches the field of a setting that names a certificate or a key.
	pemSetting = regexp.MustCompile(`\.(\w*(CA|Cert|Certificate|Key|Keys)File|EgressCA|TLSCert|TLSKey)$`)
)

// rawReads returns the calls in a function that read a file or standard input without package textfile.
func rawReads(fn ast.Node) (calls []*ast.CallExpr) {
	decodes := false
	ast.Inspect(fn, func(n ast.Node) bool {
		call, ok := n.(*ast.CallExpr)
		if !ok || len(call.Args) == 0 {
			return true
		}
		name, first := types.ExprString(call.Fun), types.ExprString(call.Args[0])
		switch {
		case slices.Contains([]string{"textfile.NewReader", "textfile.ReadAll"}, name):
			decodes = true
		case opensFile.MatchString(name) && !kernelPath.MatchString(first),
			name == "os.OpenFile" && strings.Contains(types.ExprString(call.Args[1]), "O_RDONLY"),
			parsesStream.MatchString(name) && strings.Contains(strings.ToLower(first), "stdin") && !strings.Contains(first, "textfile."):
			calls = append(calls, call)
		}
		return true
	})
	return slices.DeleteFunc(calls, func(call *ast.CallExpr) bool {
		return decodes && strings.HasPrefix(types.ExprString(call.Fun), "os.Open")
	})
}

// namesPEMSetting reports whether a function uses a setting that is the path of a PEM file.
func namesPEMSetting(fn ast.Node) (found bool) {
	ast.Inspect(fn, func(n ast.Node) bool {
		if e, ok := n.(*ast.SelectorExpr); ok && pemSetting.MatchString("."+e.Sel.Name) && types.ExprString(e.X) != "mtls" { // that package names generated files
			found = true
		}
		return !found
	})
	return found
}

func TestTypedFilesGoThroughOneReader(t *testing.T) {
	used := map[string]bool{}
	for _, entries := range rawReaders {
		for entry := range strings.FieldsSeq(entries) {
			used[entry] = false
		}
	}
	excused := func(file, function string) (ok bool) {
		for entry := range used {
			if under(file, entry) || entry == file+":"+function {
				used[entry], ok = true, true
			}
		}
		return ok
	}
	for _, top := range []string{"client", "cmd", "control", "internal"} {
		err := filepath.WalkDir("../../"+top, func(path string, d fs.DirEntry, err error) error {
			if err == nil && d.IsDir() && (strings.HasSuffix(d.Name(), "test") || d.Name() == "testdata" || d.Name() == "textfile") {
				return filepath.SkipDir
			} else if err != nil || filepath.Ext(path) != ".go" || strings.HasSuffix(path, "_test.go") {
				return err
			}
			fset := token.NewFileSet()
			f, err := parser.ParseFile(fset, path, nil, parser.SkipObjectResolution)
			if err != nil {
				return err
			}
			file := strings.TrimPrefix(filepath.ToSlash(path), "../../")
			for _, decl := range f.Decls {
				function := ""
				if fn, ok := decl.(*ast.FuncDecl); ok {
					function = fn.Name.Name
				}
				for _, call := range rawReads(decl) {
					if !excused(file, function) || namesPEMSetting(decl) {
						t.Errorf("%s:%s: line %d reads with %s: use platform/textfile if a person may save that input, or else add it to rawReaders",
							file, function, fset.Position(call.Pos()).Line, types.ExprString(call.Fun))
					}
				}
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	for entry, ok := range used {
		if !ok {
			t.Errorf("%s reads no file: remove it from rawReaders", entry)
		}
	}
}

func TestRawReadsAreFound(t *testing.T) {
	for body, want := range map[string]int{
		`os.ReadFile(name)`:                                1,
		`os.OpenFile(name, os.O_RDONLY, 0)`:                1,
		`tls.LoadX509KeyPair(a, b)`:                        1,
		`io.ReadAll(io.LimitReader(a.Stdin, 1))`:           1,
		`bufio.NewScanner(stdin)`:                          1,
		`os.ReadFile(a); textfile.ReadAll(b, 1)`:           1,
		`f, _ := os.Open(name); textfile.ReadAll(f, 1)`:    0,
		`bufio.NewScanner(textfile.NewReader(s.Stdin))`:    0,
		`os.ReadFile(filepath.Join("/proc", pid, "stat"))`: 0,
	} {
		fn, err := parser.ParseExpr(fmt.Sprintf("func() { %s }", body))
		if err != nil {
			t.Fatal(err)
		}
		if got := len(rawReads(fn)); got != want {
			t.Errorf("%s: %d raw reads, want %d", body, got, want)
		}
	}
}
