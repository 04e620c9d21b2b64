package compat

import (
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/test/tier"
)

// packages reads the exported names of the public Go packages from the compiler's export data.
func packages(t *testing.T) surface {
	tier.Integration(t)
	var problems strings.Builder
	list := exec.CommandContext(t.Context(), "go", "list", "-trimpath", "-export", "-f", "{{.ImportPath}} {{.Export}}", "./client/...", "./control/...")
	list.Dir, list.Env, list.Stderr = repository, append(os.Environ(), "CGO_ENABLED=0"), &problems // as make build, for its cache
	out, err := list.Output()
	if err != nil {
		t.Fatalf("%v: %s", err, &problems)
	}
	s := surface{}
	for line := range strings.Lines(string(out)) {
		path, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		pkg, err := importer.ForCompiler(token.NewFileSet(), "gc", func(string) (io.ReadCloser, error) { return os.Open(file) }).Import(path)
		check(t, err)
		s.add(path)
		for _, name := range pkg.Scope().Names() {
			if o := pkg.Scope().Lookup(name); o.Exported() {
				s.add(pkg.Name()+"."+name, declaration(o)...)
			}
		}
	}
	return s
}

// declaration returns the kind and type of o, and its exported fields and methods.
func declaration(o types.Object) (details []string) {
	switch o.(type) {
	case *types.Const:
		return []string{"const " + typeName(o.Type())}
	case *types.Var:
		return []string{"var " + typeName(o.Type())}
	case *types.Func:
		return []string{typeName(o.Type())}
	}
	switch u := o.Type().Underlying().(type) {
	case *types.Struct:
		for f := range u.Fields() {
			if f.Exported() {
				details = append(details, "field "+f.Name()+" "+typeName(f.Type()))
			}
		}
	case *types.Interface: // those of gRPC services gain methods
	default:
		details = append(details, "type "+typeName(u))
	}
	for _, receiver := range []types.Type{o.Type(), types.NewPointer(o.Type())} {
		for m := range types.NewMethodSet(receiver).Methods() {
			if m.Obj().Exported() {
				details = append(details, "method "+m.Obj().Name()+" "+typeName(m.Type()))
			}
		}
	}
	return details
}

// typeName leaves out the names of a function's parameters, which may change.
func typeName(t types.Type) string {
	unnamed := func(list *types.Tuple) *types.Tuple {
		var vars []*types.Var
		for v := range list.Variables() {
			vars = append(vars, types.NewParam(token.NoPos, nil, "", v.Type()))
		}
		return types.NewTuple(vars...)
	}
	if f, ok := t.(*types.Signature); ok {
		t = types.NewSignatureType(nil, nil, nil, unnamed(f.Params()), unnamed(f.Results()), f.Variadic())
	}
	return types.TypeString(t, (*types.Package).Name)
}
