package compat

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"reflect"
	"strconv"
	"strings"
	"sync"
	"testing"
)

var parsed sync.Map // path to *ast.File

func parseOnce(path string) (*ast.File, error) {
	if file, ok := parsed.Load(path); ok {
		return file.(*ast.File), nil
	}
	file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
	if err == nil {
		parsed.Store(path, file)
	}
	return file, err
}

// inspect visits the syntax of all product code below the directories.
func inspect(t *testing.T, visit func(ast.Node), dirs ...string) {
	for _, dir := range dirs {
		check(t, filepath.WalkDir(filepath.Join(repository, dir), func(path string, _ fs.DirEntry, err error) error {
			if err != nil || filepath.Ext(path) != ".go" || strings.HasSuffix(path, "_test.go") {
				return err
			}
			file, err := parseOnce(path)
			if err != nil {
				return err
			}
			for n := range ast.Preorder(file) {
				visit(n)
			}
			return nil
		}))
	}
}

// called returns the name after the dot in a call such as x.Name().
func called(call *ast.CallExpr) string {
	if selector, ok := call.Fun.(*ast.SelectorExpr); ok {
		return selector.Sel.Name
	}
	return ""
}

// literal returns the value of a string literal, and "" for anything else.
func literal(e ast.Expr) string {
	if l, ok := e.(*ast.BasicLit); ok && l.Kind == token.STRING {
		s, _ := strconv.Unquote(l.Value) // the parser has checked it
		return s
	}
	return ""
}

// tagName returns the name in a field's tag for an encoding, if n is such a field.
func tagName(n ast.Node, encoding string) []string {
	if f, ok := n.(*ast.Field); ok && f.Tag != nil {
		if name, _, _ := strings.Cut(reflect.StructTag(literal(f.Tag)).Get(encoding), ","); name != "" && name != "-" {
			return []string{name}
		}
	}
	return nil
}

func elements(e ast.Expr) []ast.Expr {
	if l, ok := e.(*ast.CompositeLit); ok {
		return l.Elts
	}
	return nil
}
