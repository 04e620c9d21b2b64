package openapi

import (
	"cmp"
	"encoding"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/goccy/go-yaml"
)

// schemas collects the types that a document's bodies use.
type schemas struct {
	types    map[string]reflect.Type
	enums    []Enum
	conflict error
}

func newSchemas(enums []Enum) *schemas {
	return &schemas{types: map[string]reflect.Type{}, enums: enums}
}

// Enum lists all values of a string type.
type Enum struct {
	of     reflect.Type
	values any
}

// EnumOf declares the values of every field of type T. A plain string field lists its values in a tag, such
// as enum:"on,off".
func EnumOf[T ~string](values ...T) Enum { return Enum{reflect.TypeFor[T](), values} }

func ofType(name string) yaml.MapSlice { return yaml.MapSlice{{Key: "type", Value: name}} }

// body returns the schema of a whole body.
func (s *schemas) body(b Body) yaml.MapSlice {
	switch media := b.media(); {
	case media == "application/x-ndjson", media == "application/yaml", strings.HasPrefix(media, "text/"):
		if b.Value == nil {
			return ofType("string")
		}
		// OpenAPI 3.1 has no keyword for the items of a stream.
		return append(ofType("string"), yaml.MapItem{Key: "x-item-schema", Value: s.of(b.Value)})
	case b.Value == nil && media != "application/json" && media != "multipart/form-data":
		return append(ofType("string"), yaml.MapItem{Key: "format", Value: "binary"})
	}
	if b.Or == nil {
		return s.of(b.Value)
	}
	return yaml.MapSlice{{Key: "oneOf", Value: []yaml.MapSlice{s.of(b.Value), s.of(b.Or)}}}
}

// of returns the schema of the type of v.
func (s *schemas) of(v any) yaml.MapSlice {
	if v == nil {
		return yaml.MapSlice{} // raw data has only a media type
	}
	return s.schema(reflect.TypeOf(v))
}

func (s *schemas) schema(t reflect.Type) yaml.MapSlice {
	// The Go structure of a type that encodes itself says nothing about its JSON.
	switch reflect.New(t).Interface().(type) {
	case *time.Time:
		return append(ofType("string"), yaml.MapItem{Key: "format", Value: "date-time"})
	case json.Marshaler:
		return yaml.MapSlice{} // any
	case encoding.TextMarshaler:
		return ofType("string")
	}
	switch t.Kind() {
	case reflect.Pointer:
		return s.schema(t.Elem())
	case reflect.String:
		if i := slices.IndexFunc(s.enums, func(e Enum) bool { return e.of == t }); i >= 0 {
			return append(ofType("string"), yaml.MapItem{Key: "enum", Value: s.enums[i].values})
		}
		return ofType("string")
	case reflect.Bool:
		return ofType("boolean")
	case reflect.Float32, reflect.Float64:
		return ofType("number")
	case reflect.Int64, reflect.Uint64:
		return append(ofType("integer"), yaml.MapItem{Key: "format", Value: "int64"})
	case reflect.Int, reflect.Int8, reflect.Int16, reflect.Int32, reflect.Uint, reflect.Uint8, reflect.Uint16, reflect.Uint32:
		return ofType("integer")
	case reflect.Slice:
		if t.Elem().Kind() == reflect.Uint8 {
			return append(ofType("string"), yaml.MapItem{Key: "contentEncoding", Value: "base64"})
		}
		return append(ofType("array"), yaml.MapItem{Key: "items", Value: s.schema(t.Elem())})
	case reflect.Map:
		return append(ofType("object"), yaml.MapItem{Key: "additionalProperties", Value: s.schema(t.Elem())})
	case reflect.Struct:
		return s.ref(t)
	}
	return yaml.MapSlice{} // any
}

// schemaName returns the name of the struct type t in the document. A tag
// schema:"Name" on the first field overrides the Go name, which lets a type be
// renamed without changing a released document.
func schemaName(t reflect.Type) string {
	if t.NumField() == 0 {
		return t.Name()
	}
	return cmp.Or(t.Field(0).Tag.Get("schema"), t.Name())
}

// ref registers t and returns a reference to its schema. Two types may share a
// name only if they have the same fields.
func (s *schemas) ref(t reflect.Type) yaml.MapSlice {
	name := schemaName(t)
	if have, ok := s.types[name]; ok && !slices.EqualFunc(fieldsOf(have), fieldsOf(t), field.sameSchema) {
		s.conflict = fmt.Errorf("two types are called %s: %s and %s", name, have, t)
	} else if !ok {
		s.types[name] = t
		for _, f := range fieldsOf(t) {
			s.schema(f.kind) // registers nested types
		}
	}
	return yaml.MapSlice{{Key: "$ref", Value: "#/components/schemas/" + name}}
}

// field is a JSON property of a struct.
type field struct {
	name     string
	kind     reflect.Type
	required bool
	enum     string // comma-separated values

	owner  reflect.Type // the struct that declares it
	goName string
}

func (f field) sameSchema(g field) bool {
	return f.name == g.name && f.kind == g.kind && f.required == g.required && f.enum == g.enum
}

// fieldsOf returns the JSON fields of a struct, including those of embedded structs. A response field is
// required unless it is omitempty or omitzero. In a type whose name ends in Request, only fields tagged api:"required"
// are required, because the others have defaults.
func fieldsOf(t reflect.Type) []field {
	var list []field
	for i := range t.NumField() {
		f := t.Field(i)
		name, options, _ := strings.Cut(f.Tag.Get("json"), ",")
		kind := f.Type
		if kind.Kind() == reflect.Pointer {
			kind = kind.Elem()
		}
		switch {
		case f.Anonymous && name == "" && kind.Kind() == reflect.Struct:
			list = append(list, fieldsOf(kind)...)
			continue
		case !f.IsExported() || name == "-":
			continue
		case name == "":
			name = f.Name
		}
		required := !strings.Contains(options, "omitempty") && !strings.Contains(options, "omitzero")
		if strings.HasSuffix(t.Name(), "Request") {
			required = f.Tag.Get("api") == "required"
		}
		list = append(list, field{name, f.Type, required, f.Tag.Get("enum"), t, f.Name})
	}
	return list
}

// components returns the schemas of all registered types, sorted by name.
func (s *schemas) components(describe func(reflect.Type, string) (string, error)) (yaml.MapSlice, error) {
	problems := []error{s.conflict}
	description := func(t reflect.Type, field string) yaml.MapSlice {
		if describe == nil {
			return nil
		}
		text, err := describe(t, field)
		if problems = append(problems, err); text == "" {
			return nil
		}
		return yaml.MapSlice{{Key: "description", Value: text}}
	}
	var all yaml.MapSlice
	for _, name := range slices.Sorted(maps.Keys(s.types)) {
		properties, required := yaml.MapSlice{}, []string{}
		for _, f := range fieldsOf(s.types[name]) {
			schema := append(description(f.owner, f.goName), s.schema(f.kind)...)
			if f.enum != "" {
				schema = append(schema, yaml.MapItem{Key: "enum", Value: strings.Split(f.enum, ",")})
			}
			properties = append(properties, yaml.MapItem{Key: f.name, Value: schema})
			if f.required {
				required = append(required, f.name)
			}
		}
		one := yaml.MapSlice{{Key: "type", Value: "object"}, {Key: "properties", Value: properties}}
		if len(required) > 0 {
			one = append(one, yaml.MapItem{Key: "required", Value: required})
		}
		all = append(all, yaml.MapItem{Key: name, Value: append(description(s.types[name], ""), one...)})
	}
	return all, errors.Join(problems...)
}
