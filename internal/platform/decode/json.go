package decode

import (
	"bytes"
	"encoding/json"
	"errors"
	"reflect"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
)

// JSON decodes one JSON value into the pointer v, as json.Unmarshal does. A struct
// tag such as max:"10" limits the entries of a list or map. The tag strict:"true"
// marks security settings: an unknown field anywhere in them is an error.
//
// It returns the dotted paths of up to 16 fields that v does not have, sorted. Its
// error is a fault.InvalidInput, and a *FieldError if the text is valid JSON.
func JSON(text []byte, v any) (unknown []string, err error) { return JSONExcept(text, v, nil) }

// Ignorable reports whether a field that the target lacks may be left out. It gets the field's dotted path and its value.
type Ignorable func(path, value []byte) bool

// JSONExcept is JSON that neither rejects nor returns the unknown fields that are ignorable.
func JSONExcept(text []byte, v any, ignorable Ignorable) (unknown []string, err error) {
	target := reflect.ValueOf(v)
	root := cached(target.Type(), typeShape)
	s, err := scanJSON(text, root, ignorable)
	slices.Sort(s.unknown)
	if err != nil {
		return s.unknown, err
	}
	if s.shouldReserve() {
		var made reservedMaps
		defer made.trim()
		reserve(&cursor{text: text}, root, target, &made)
	}
	err = json.Unmarshal(text, v)
	if typeErr, ok := errors.AsType[*json.UnmarshalTypeError](err); ok { // from a type's own decoder
		name := withoutGoNames(typeErr.Field)
		return s.unknown, fieldError(name, name, "must be "+cached(typeErr.Type, typeShape).expected())
	}
	if err != nil {
		return s.unknown, fieldError("", "", "has an invalid value: "+fault.Clip(err.Error(), maxEcho))
	}
	return s.unknown, nil
}

// withoutGoNames drops the names of embedded structs from a path of encoding/json.
func withoutGoNames(path string) string {
	parts := strings.Split(path, ".")
	last := len(parts) - 1
	outer := slices.DeleteFunc(parts[:last], func(p string) bool { return p != "" && p[0] >= 'A' && p[0] <= 'Z' })
	return strings.Join(append(outer, parts[last]), ".")
}

// checkSyntax accepts exactly one JSON value.
func checkSyntax(text []byte) error {
	if json.Valid(text) {
		return nil
	}
	if len(bytes.TrimSpace(text)) == 0 {
		return fault.New(fault.InvalidInput, "request body is empty: send a JSON object")
	}
	err := json.Unmarshal(text, new(struct{})) // only for the message
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
		if strings.HasSuffix(syntax.Error(), "after top-level value") {
			return fault.New(fault.InvalidInput, "request body has trailing data after its JSON object")
		}
		return fault.Wrap(fault.InvalidInput, err, "request body is not valid JSON for this endpoint (byte %d)", syntax.Offset)
	}
	return fault.Wrap(fault.InvalidInput, err, "request body is not valid JSON for this endpoint")
}

// smallMap is the number of entries for which every map has room.
const smallMap = 8

type reservedMap struct {
	value   reflect.Value
	entries int
}

type reservedMaps []reservedMap

// trim frees the capacity that repeated keys have left unused, so that a map's length tells what it holds.
func (made *reservedMaps) trim() {
	for _, m := range *made {
		if n := m.value.Len(); n < m.entries-m.entries/16 {
			fitted := reflect.MakeMapWithSize(m.value.Type(), n)
			for key, value := range m.value.Seq2() {
				fitted.SetMapIndex(key, value)
			}
			m.value.Set(fitted)
		}
	}
}

// reserve gives the lists and maps in v the capacity that the next value needs.
// json.Unmarshal reuses pointers, maps and the elements within a slice's capacity.
func reserve(c *cursor, s *shape, v reflect.Value, made *reservedMaps) {
	if first := c.peek(); s.growing || s.kind < kindList || first != '[' && first != '{' {
		c.skip()
		return
	}
	for ; v.Kind() == reflect.Pointer; v = v.Elem() {
		if v.IsNil() {
			v.Set(reflect.New(v.Type().Elem()))
		}
	}
	switch s.kind {
	case kindMap:
		if v.IsNil() {
			n := c.entries()
			if v.Set(reflect.MakeMapWithSize(v.Type(), n)); n > smallMap {
				*made = append(*made, reservedMap{v, n})
			}
		}
		c.skip()
	case kindList:
		n := c.entries()
		v.Grow(max(0, n-v.Len()))
		v.SetLen(n)
		c.enter()
		for i := 0; c.more(); i++ {
			reserve(c, s.elem, v.Index(i), made)
		}
	default:
		for c.enter(); c.more(); {
			var buf [maxName]byte
			if i, ok := s.field(unquote(c.token(), buf[:])); ok {
				reserve(c, s.fields[i].shape, v.FieldByIndex(s.fields[i].index), made)
			} else {
				c.skip()
			}
		}
	}
}
