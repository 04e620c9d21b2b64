// Command savedstructs fails if patches change what gVisor saves in a memory image. Its arguments are upstream's
// tree, the patched one, and the files that differ.
package main

import (
	"bytes"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/paddock-dev/paddock/internal/platform/ignore"
)

func main() {
	if len(os.Args) < 4 {
		fmt.Fprintln(os.Stderr, "usage: savedstructs UPSTREAM PATCHED FILE...")
		os.Exit(2)
	}
	found, err := changes(os.Args[1], os.Args[2], os.Args[3:])
	if err != nil {
		found = append(found, err.Error())
	}
	if len(found) > 0 {
		fmt.Fprintf(os.Stderr, "%s\nNo patch may change what a memory image holds: see docs/gvisor.md.\n", strings.Join(found, "\n"))
		os.Exit(1)
	}
}

// changes describes the differences between the saved types in the packages of files.
func changes(upstream, patched string, files []string) (found []string, _ error) {
	if err := checkPatched(upstream, patched, files); err != nil {
		return nil, err
	}
	dirs := map[string]bool{}
	for _, file := range files {
		if dirs[filepath.Dir(file)] = true; strings.HasSuffix(file, "_state_autogen.go") {
			found = append(found, file+": the generated code that saves its types has changed")
		}
	}
	for _, dir := range slices.Sorted(maps.Keys(dirs)) {
		before, err := savedTypes(filepath.Join(upstream, dir))
		if err != nil {
			return nil, err
		}
		after, err := savedTypes(filepath.Join(patched, dir))
		if err != nil {
			return nil, err
		}
		both := maps.Clone(before)
		maps.Copy(both, after)
		for _, name := range slices.Sorted(maps.Keys(both)) {
			if !slices.Equal(before[name], after[name]) {
				found = append(found, fmt.Sprintf("%s.%s loses %q and gains %q", dir, name, without(before[name], after[name]), without(after[name], before[name])))
			}
		}
	}
	return found, nil
}

// checkPatched fails unless one of files differs between two trees. A missing file counts as empty, because a
// patch can add or remove one.
func checkPatched(upstream, patched string, files []string) error {
	for _, file := range files {
		before, err1 := os.ReadFile(filepath.Join(upstream, file))
		after, err2 := os.ReadFile(filepath.Join(patched, file))
		if err := errors.Join(ignore.NotExist(err1), ignore.NotExist(err2)); err != nil || !bytes.Equal(before, after) {
			return err
		}
	}
	return errors.New("the two trees have the same files: the patches were not applied")
}

func without(all, some []string) []string {
	return slices.DeleteFunc(slices.Clone(all), func(s string) bool { return slices.Contains(some, s) })
}

// savedTypes returns the sorted parts of each saved type of a package, for all architectures. A struct is saved if it has
// the method StateTypeName, and any other type also if a saved part names it.
func savedTypes(dir string) (map[string][]string, error) {
	paths, err := filepath.Glob(filepath.Join(dir, "*.go"))
	if err != nil {
		return nil, err
	}
	declared, pending := map[string][]ast.Expr{}, []string(nil)
	for _, path := range paths {
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		ast.Inspect(file, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.TypeSpec:
				declared[n.Name.Name] = append(declared[n.Name.Name], n.Type)
			case *ast.FuncDecl:
				if n.Recv != nil && n.Name.Name == "StateTypeName" {
					pending = append(pending, namesIn(n.Recv.List[0].Type)...)
				}
				return false
			}
			return true
		})
	}
	saved, hasMethod := map[string][]string{}, slices.Clone(pending)
	for ; len(pending) > 0; pending = pending[1:] {
		name := pending[0]
		if saved[name] != nil {
			continue
		}
		for _, definition := range declared[name] {
			if _, isStruct := definition.(*ast.StructType); isStruct && !slices.Contains(hasMethod, name) {
				continue
			}
			parts, uses := partsOf(definition)
			saved[name], pending = append(saved[name], parts...), append(pending, uses...)
		}
		slices.Sort(saved[name])
	}
	return saved, nil
}

// partsOf describes what is saved of a type, and returns the names that this mentions. An interface saves only its value.
func partsOf(definition ast.Expr) (parts, uses []string) {
	if _, ok := definition.(*ast.InterfaceType); ok {
		return []string{"interface"}, nil
	}
	s, ok := definition.(*ast.StructType)
	if !ok {
		return []string{types.ExprString(definition)}, namesIn(definition)
	}
	parts = []string{"struct"}
	for _, field := range s.Fields.List {
		var tag string
		if field.Tag != nil {
			text, _ := strconv.Unquote(field.Tag.Value) // the parser has checked it
			tag = reflect.StructTag(text).Get("state")
		}
		kind := strings.TrimSpace(types.ExprString(field.Type) + " " + tag)
		// A field that is not saved still counts, because an image has a fingerprint of the layout of each saved struct.
		if tag != "nosave" {
			uses = append(uses, namesIn(field.Type)...)
		}
		if len(field.Names) == 0 {
			parts = append(parts, kind)
		}
		for _, name := range field.Names {
			parts = append(parts, name.Name+" "+kind)
		}
	}
	return parts, uses
}

// namesIn returns the identifiers in a type that can belong to its own package.
func namesIn(t ast.Expr) (names []string) {
	ast.Inspect(t, func(n ast.Node) bool {
		if id, ok := n.(*ast.Ident); ok {
			names = append(names, id.Name)
		}
		_, foreign := n.(*ast.SelectorExpr)
		return !foreign
	})
	return names
}
