package decode

import (
	"bytes"
	"encoding"
	"encoding/json"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

type kind int

const (
	kindAny kind = iota
	kindRaw
	kindBool
	kindInt
	kindUint
	kindFloat
	kindString
	kindBytes
	kindTime
	kindList
	kindMap
	kindStruct
)

// shape is what the JSON scan needs to know about a type.
type shape struct {
	kind   kind
	size   int    // bytes of the value inside a list or map
	boxed  int    // bytes that each occurrence allocates, for pointers
	bits   int    // of a number
	elem   *shape // of a list or map
	fields []field
	byName map[string]int // index into fields

	lenient  bool // another decoder decides which JSON types fit here and below
	growing  bool // no capacity can be reserved here and below
	overhead int  // bytes that the decoder wastes per entry of a list or map
}

type field struct {
	name   []byte
	shape  *shape
	index  []int // for reflect.Value.FieldByIndex
	max    []int // entries of a list or map, then of those nested in it
	strict bool  // unknown fields in it are errors
}

// field finds a field as encoding/json does: exactly, or else ignoring case.
func (s *shape) field(name []byte) (int, bool) {
	if i, ok := s.byName[string(name)]; ok {
		return i, true
	}
	for i := range s.fields {
		if bytes.EqualFold(s.fields[i].name, name) {
			return i, true
		}
	}
	return 0, false
}

// add adds f unless a less deeply embedded field has its name.
func (s *shape) add(f field) {
	if i, taken := s.byName[string(f.name)]; !taken {
		s.byName[string(f.name)] = len(s.fields)
		s.fields = append(s.fields, f)
	} else if len(f.index) < len(s.fields[i].index) {
		s.fields[i] = f
	}
}

// shapes caches by reflect.Type and by message descriptor.
var shapes sync.Map

func cached[K comparable](key K, build func(K, map[K]*shape) *shape) *shape {
	s, ok := shapes.Load(key)
	if !ok {
		s, _ = shapes.LoadOrStore(key, build(key, map[K]*shape{}))
	}
	return s.(*shape)
}

// typeShape describes t. seen holds the types in progress, which may be recursive.
func typeShape(t reflect.Type, seen map[reflect.Type]*shape) *shape {
	if s, ok := seen[t]; ok {
		return s
	}
	s := &shape{size: int(t.Size())}
	seen[t] = s
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
		s.boxed += rounded(int(t.Size()))
	}
	switch t {
	case reflect.TypeFor[json.RawMessage]():
		s.kind = kindRaw
		return s
	case reflect.TypeFor[time.Time]():
		s.kind = kindTime
		return s
	}
	if p := reflect.PointerTo(t); p.Implements(reflect.TypeFor[json.Unmarshaler]()) || p.Implements(reflect.TypeFor[encoding.TextUnmarshaler]()) {
		s.lenient, s.growing = true, true
	}
	switch k := t.Kind(); {
	case k == reflect.Bool:
		s.kind = kindBool
	case k >= reflect.Int && k <= reflect.Int64:
		s.kind, s.bits = kindInt, t.Bits()
	case k >= reflect.Uint && k <= reflect.Uint64:
		s.kind, s.bits = kindUint, t.Bits()
	case k == reflect.Float32 || k == reflect.Float64:
		s.kind, s.bits = kindFloat, t.Bits()
	case k == reflect.String:
		s.kind = kindString
	case k == reflect.Slice && t.Elem().Kind() == reflect.Uint8:
		s.kind, s.elem, s.growing = kindBytes, typeShape(t.Elem(), seen), true
	case k == reflect.Slice:
		s.kind, s.elem = kindList, typeShape(t.Elem(), seen)
	case k == reflect.Map:
		s.kind, s.elem = kindMap, typeShape(t.Elem(), seen)
	case k == reflect.Struct:
		s.kind, s.byName = kindStruct, map[string]int{}
		s.addFields(t, nil, seen)
	}
	return s
}

func (s *shape) addFields(t reflect.Type, outer []int, seen map[reflect.Type]*shape) {
	for f := range t.Fields() {
		tag := f.Tag.Get("json")
		name, options, _ := strings.Cut(tag, ",")
		index := slices.Concat(outer, f.Index)
		switch {
		case f.Anonymous && name == "" && f.Type.Kind() == reflect.Struct:
			s.addFields(f.Type, index, seen)
			continue
		case f.Anonymous && name == "" && f.Type.Kind() == reflect.Pointer:
			panic("decode: " + t.String() + " embeds a pointer")
		case !f.IsExported() || tag == "-":
			continue
		case name == "":
			name = f.Name
		}
		inner := typeShape(f.Type, seen)
		if slices.Contains(strings.Split(options, ","), "string") {
			inner = &shape{kind: kindAny}
		}
		s.add(field{
			name: []byte(name), shape: inner, index: index, max: limits(f),
			strict: f.Tag.Get("strict") == "true",
		})
	}
}

// limits parses a tag such as max:"10", or max:"10,20" for a list of lists.
func limits(f reflect.StructField) (list []int) {
	for _, word := range strings.FieldsFunc(f.Tag.Get("max"), func(r rune) bool { return r == ',' }) {
		n, err := strconv.Atoi(word)
		if err != nil {
			panic("decode: field " + f.Name + " has a bad max tag")
		}
		list = append(list, n)
	}
	return list
}
