package openapitest

import (
	"cmp"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"unicode"
)

const module = "github.com/paddock-dev/paddock/"

// comments turns the comments of the module's types into descriptions.
type comments struct {
	root     string
	packages map[string]*source // by directory
}

// describe implements [openapi.Document.Describe].
func (c *comments) describe(t reflect.Type, field string) (string, error) {
	dir, ours := strings.CutPrefix(t.PkgPath(), module)
	if !ours {
		return "", nil
	}
	if c.packages[dir] == nil {
		s, err := readSource(filepath.Join(c.root, dir))
		if err != nil {
			return "", err
		}
		c.packages[dir] = s
	}
	name, _, _ := strings.Cut(t.Name(), "[") // without type arguments
	text, err := c.packages[dir].describe(name, field)
	if err != nil {
		return "", fmt.Errorf("%s: %s %w", dir, strings.TrimSuffix(name+"."+field, "."), err)
	}
	return text, nil
}

// source holds the declarations of a package.
type source struct {
	types     map[string]*ast.TypeSpec
	constants map[string]string // those whose value is a literal
}

func readSource(dir string) (*source, error) {
	paths, err := filepath.Glob(filepath.Join(dir, "*.go"))
	if err != nil {
		return nil, err
	}
	s := &source{types: map[string]*ast.TypeSpec{}, constants: map[string]string{}}
	for _, path := range paths {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.ParseComments|parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		for _, d := range file.Decls {
			if d, ok := d.(*ast.GenDecl); ok && d.Tok != token.VAR {
				s.add(d)
			}
		}
	}
	return s, nil
}

func (s *source) add(d *ast.GenDecl) {
	for _, spec := range d.Specs {
		switch spec := spec.(type) {
		case *ast.TypeSpec:
			spec.Doc = cmp.Or(spec.Doc, d.Doc)
			s.types[spec.Name.Name] = spec
		case *ast.ValueSpec:
			for i, value := range spec.Values {
				if literal, ok := value.(*ast.BasicLit); ok {
					s.constants[spec.Names[i].Name] = strings.Trim(literal.Value, "\"`")
				}
			}
		}
	}
}

// fields returns the fields of the struct that a type expression stands for.
func (s *source) fields(t ast.Expr) []*ast.Field {
	switch t := t.(type) {
	case *ast.StructType:
		return t.Fields.List
	case *ast.IndexExpr:
		return s.fields(t.X)
	case *ast.Ident:
		if spec := s.types[t.Name]; spec != nil {
			return s.fields(spec.Type)
		}
	}
	return nil
}

// field returns a field of t or of a struct that t embeds, or nil.
func (s *source) field(t ast.Expr, name string) *ast.Field {
	var promoted *ast.Field
	for _, f := range s.fields(t) {
		if len(f.Names) == 0 {
			promoted = cmp.Or(promoted, s.field(f.Type, name))
		} else if f.Names[0].Name == name {
			return f
		}
	}
	return promoted
}

// tag returns the name in a tag of f, or "".
func tag(f *ast.Field, key string) string {
	if f == nil || f.Tag == nil {
		return ""
	}
	name, _, _ := strings.Cut(reflect.StructTag(strings.Trim(f.Tag.Value, "`")).Get(key), ",")
	return strings.TrimPrefix(name, "-")
}

var (
	// goName matches quoted text, which is kept as it is, and what may be a Go name or a link to one.
	goName = regexp.MustCompile("\"[^\"]*\"|`[^`]*`" + `|\[[A-Z][\w.]*\]|\bnil\b|\b[A-Z][\w-]*(\.[A-Z]\w*)?`)
	// valueList matches a comment that begins with values, whose case must not change.
	valueList = regexp.MustCompile(`^\w+(, \w+,|(, \w+)* or \w+)`)
	goMethod  = regexp.MustCompile(`\bClient\.[A-Z]\w*`)
)

// describe returns the comment of a type or of its field as a sentence, with the names that are on the wire.
func (s *source) describe(owner, field string) (string, error) {
	var comment *ast.CommentGroup
	if f := s.field(ast.NewIdent(owner), field); f != nil {
		comment = cmp.Or(f.Comment, f.Doc) // if there are both, the one above is the heading of a group
	} else if field == "" && s.types[owner] != nil {
		comment = s.types[owner].Doc
	}
	items := strings.Split(comment.Text(), "\n  - ") // a list keeps its lines
	for i, item := range items {
		items[i] = strings.Join(strings.Fields(item), " ")
	}
	text := strings.Join(items, "\n- ")
	if text == "" {
		return "", errors.New("needs a comment, which becomes its description in the OpenAPI document")
	}
	if method := goMethod.FindString(text); method != "" {
		return "", fmt.Errorf("refers to %s, which users of the HTTP API do not have", method)
	}
	for _, verb := range []string{" is ", " are ", " "} {
		text = strings.TrimPrefix(text, cmp.Or(field, owner)+verb)
	}
	sentence := []rune(goName.ReplaceAllStringFunc(text, func(name string) string { return s.wireName(owner, field, name) }))
	if !valueList.MatchString(text) {
		sentence[0] = unicode.ToUpper(sentence[0])
	}
	return strings.TrimSuffix(string(sentence), ".") + ".", nil
}

// wireName translates a word in the comment of owner, or of its field.
func (s *source) wireName(owner, field, word string) string {
	name := strings.Trim(word, "[]")
	typeName, member, qualified := strings.Cut(name, ".")
	switch {
	case name == "nil":
		return "absent"
	case name == "Nil":
		return "Absent"
	case name == field || name == strings.ToUpper(name): // an ordinary word or an abbreviation
		return name
	case qualified:
		if json := tag(s.field(ast.NewIdent(typeName), member), "json"); json != "" {
			return "`" + s.schemaName(typeName) + "." + json + "`"
		}
		return name
	}
	if wire := cmp.Or(tag(s.field(ast.NewIdent(owner), name), "json"), s.constants[name]); wire != "" && name == word {
		return "`" + wire + "`"
	}
	return s.schemaName(name)
}

func (s *source) schemaName(name string) string {
	if fields := s.fields(ast.NewIdent(name)); len(fields) > 0 {
		return cmp.Or(tag(fields[0], "schema"), name)
	}
	return name
}
