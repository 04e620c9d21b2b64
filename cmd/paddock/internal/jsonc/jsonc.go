// Package jsonc reads configuration files in JSON with comments and trailing commas. Every error
// has the line and column of its cause, and none quotes a value, which may be a secret.
package jsonc

import (
	"bytes"
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/tailscale/hujson"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/input"
	"github.com/paddock-dev/paddock/internal/platform/textfile"
)

// MaxSize is the size limit of a file.
const MaxSize = 256 << 10

const (
	maxDepth = 10000 // as in encoding/json; the parser needs 2 KiB of stack for each level
	maxPath  = 200   // every value has its own copy
)

// File is a parsed file. It records the first error of its values, so that a caller can read all
// of them and then check [File.Err] once.
type File struct {
	Root Value

	name string
	code *fault.Code
	text []byte
	err  *fault.Error
}

// Value is a value in a file. One that is missing or null reads as empty.
type Value struct {
	Key string // in its object

	file *File
	path string
	node hujson.Value
}

// Parse reads a file whose top level is an object. Its errors have the given code.
func Parse(name string, r io.Reader, code *fault.Code) (*File, error) {
	text, err := textfile.ReadAll(r, MaxSize)
	if err != nil {
		return nil, fault.Wrap(code, err, "read %s", name)
	}
	// The parser ends a comment only at a line feed.
	text = []byte(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(string(text)) + "\n")
	if err := input.CheckUTF8(text); err != nil {
		return nil, fault.New(code, "%s: %v", name, err)
	}
	if len(bytes.TrimSpace(text)) == 0 {
		return nil, fault.New(code, "%s is empty", name)
	}
	f := &File{name: name, code: code, text: text}
	if at := tooDeep(text); at >= 0 {
		return nil, Value{file: f, node: hujson.Value{StartOffset: at}}.Errorf("values are nested more than %d deep", maxDepth)
	}
	root, err := hujson.Parse(text)
	if err != nil {
		message := strings.TrimPrefix(err.Error(), "hujson: ")
		if position, _, quotes := strings.Cut(message, "invalid literal"); quotes {
			message = position + `not a JSON value: put text in straight double quotes, on one line, and write \ as \\`
		}
		return nil, fault.New(code, "%s: %s", name, message)
	}
	if f.Root = (Value{file: f, node: root}); !f.Root.IsObject() {
		f.Root.Failf("the file must contain one JSON object")
	}
	return f, f.Err()
}

// tooDeep returns the offset of the first bracket beyond maxDepth, or -1.
func tooDeep(text []byte) int {
	depth := 0
	skip := func(from int, end string) int { // returns the last offset of end
		if n := bytes.Index(text[from:], []byte(end)); n >= 0 {
			return from + n + len(end) - 1
		}
		return len(text)
	}
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '"':
			for i++; i < len(text) && text[i] != '"'; i++ {
				if text[i] == '\\' {
					i++
				}
			}
		case bytes.HasPrefix(text[i:], []byte("//")):
			i = skip(i+2, "\n")
		case bytes.HasPrefix(text[i:], []byte("/*")):
			i = skip(i+2, "*/")
		case c == ']' || c == '}':
			depth--
		case c == '[' || c == '{':
			if depth++; depth > maxDepth {
				return i
			}
		}
	}
	return -1
}

// Err returns the first error of the file's values.
func (f *File) Err() error {
	if f.err == nil {
		return nil
	}
	return f.err
}

// Errorf returns an error at the position of v.
func (v Value) Errorf(format string, args ...any) *fault.Error {
	before := v.file.text[:v.node.StartOffset]
	line, column := 1+bytes.Count(before, []byte("\n")), 1+utf8.RuneCount(before[bytes.LastIndexByte(before, '\n')+1:])
	message := fmt.Sprintf(format, args...)
	if v.path != "" {
		message = fault.Clip(v.path, maxPath) + ": " + message
	}
	return &fault.Error{Code: v.file.code, Message: fmt.Sprintf("%s: line %d, column %d: %s", v.file.name, line, column, message)}
}

// Failf records an error at the position of v.
func (v Value) Failf(format string, args ...any) {
	if v.file.err == nil {
		v.file.err = v.Errorf(format, args...)
	}
}

func (v Value) kind() hujson.Kind {
	if v.node.Value == nil {
		return 'n'
	}
	return v.node.Value.Kind()
}

// Optional returns a copy of v whose errors, and those of its members, do not reach its file. err
// returns the first of them.
func (v Value) Optional() (_ Value, err func() error) {
	v.file = &File{name: v.file.name, code: v.file.code, text: v.file.text}
	return v, v.file.Err
}

// JSON returns v as standard JSON.
func (v Value) JSON() []byte {
	if !v.IsSet() {
		return []byte("null")
	}
	node := v.node.Clone()
	node.Minimize()
	return node.Pack()
}

// Path returns the keys that lead to v, such as build.args.
func (v Value) Path() string { return v.path }

// IsSet reports whether v is present and not null.
func (v Value) IsSet() bool { return v.kind() != 'n' }

// IsObject reports whether v is an object.
func (v Value) IsObject() bool { return v.kind() == '{' }

// IsArray reports whether v is an array.
func (v Value) IsArray() bool { return v.kind() == '[' }

// IsEmpty reports whether v is unset, or an empty string, array or object.
func (v Value) IsEmpty() bool {
	switch node := v.node.Value.(type) {
	case *hujson.Object:
		return len(node.Members) == 0
	case *hujson.Array:
		return len(node.Elements) == 0
	}
	return v.Scalar() == ""
}

// Members returns the members of an object in their order. Of a repeated key, the last counts.
func (v Value) Members() (members []Value) {
	object, ok := v.node.Value.(*hujson.Object)
	if !ok {
		if v.IsSet() {
			v.Failf("must be an object")
		}
		return nil
	}
	seen := map[string]bool{}
	for _, m := range slices.Backward(object.Members) {
		name, _ := m.Name.Value.(hujson.Literal) // the parser accepts only strings
		if key := name.String(); !seen[key] {
			seen[key], members = true, append(members, v.child(key, m.Value))
		}
	}
	slices.Reverse(members)
	return members
}

func (v Value) child(key string, node hujson.Value) Value {
	return Value{Key: key, file: v.file, path: strings.TrimPrefix(fault.Clip(v.path, maxPath)+"."+key, "."), node: node}
}

// Get returns a member of an object. A missing one has the object's position.
func (v Value) Get(key string) Value {
	for _, m := range v.Members() {
		if m.Key == key {
			return m
		}
	}
	return v.child(key, hujson.Value{StartOffset: v.node.StartOffset})
}

// Elements returns the elements of an array.
func (v Value) Elements() (elements []Value) {
	array, ok := v.node.Value.(*hujson.Array)
	if !ok {
		if v.IsSet() {
			v.Failf("must be an array")
		}
		return nil
	}
	for i, node := range array.Elements {
		elements = append(elements, Value{file: v.file, path: fmt.Sprintf("%s[%d]", fault.Clip(v.path, maxPath), i), node: node})
	}
	return elements
}

// Text returns a string.
func (v Value) Text() string {
	if v.IsSet() && v.kind() != '"' {
		v.Failf("must be a string")
		return ""
	}
	return v.Scalar()
}

// Scalar returns a string, or a number or boolean as it is written.
func (v Value) Scalar() string {
	literal, ok := v.node.Value.(hujson.Literal)
	switch {
	case !v.IsSet():
		return ""
	case !ok:
		v.Failf("must be a string")
		return ""
	case strings.ContainsRune(literal.String(), 0):
		v.Failf("must not contain a NUL character")
	}
	return literal.String()
}
