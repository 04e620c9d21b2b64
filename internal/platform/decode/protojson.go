package decode

import (
	"slices"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/paddock-dev/paddock/internal/fault"
)

// reflectionOverhead is what protojson allocates to add one entry to a list or map.
const reflectionOverhead = 96

// ProtoJSON decodes the JSON encoding into a generated message and ignores unknown
// fields. Its error is a fault.InvalidInput.
func ProtoJSON(text []byte, m proto.Message) error {
	d := m.ProtoReflect().Descriptor()
	s, err := scanJSON(text, cached(d, messageShape), nil)
	if err != nil {
		return err
	}
	// protojson cannot fill reserved capacity, so JSON decodes long lists and maps
	// of strings, and protojson sees them empty.
	var found []stringSpan
	rest := text
	if s.shouldReserve() {
		found = findStrings(&cursor{text: text}, d, nil)
		rest = without(text, found)
	}
	if err := (protojson.UnmarshalOptions{DiscardUnknown: true}).Unmarshal(rest, m); err != nil {
		return fault.New(fault.InvalidInput, "%s: %s", d.Name(), fault.Clip(err.Error(), maxEcho))
	}
	for _, span := range found {
		at, last := m.ProtoReflect(), span.path[len(span.path)-1]
		for _, f := range span.path[:len(span.path)-1] {
			at = at.Mutable(f).Message()
		}
		if _, err := JSON(text[span.start:span.end], goField(at, last).Addr().Interface()); err != nil {
			return fault.Wrap(fault.InvalidInput, err, "%s", last.JSONName())
		}
	}
	return nil
}

// stringSpan is the location of a list or map of strings in the text.
type stringSpan struct {
	path       []protoreflect.FieldDescriptor
	start, end int
}

func holdsStrings(f protoreflect.FieldDescriptor) bool {
	if f.IsMap() {
		return f.MapKey().Kind() == protoreflect.StringKind && f.MapValue().Kind() == protoreflect.StringKind
	}
	return f.IsList() && f.Kind() == protoreflect.StringKind
}

func findStrings(c *cursor, d protoreflect.MessageDescriptor, path []protoreflect.FieldDescriptor) (found []stringSpan) {
	if c.peek() != '{' {
		c.skip()
		return nil
	}
	for c.enter(); c.more(); {
		var buf [maxName]byte
		name := string(unquote(c.token(), buf[:]))
		f := d.Fields().ByJSONName(name)
		if f == nil {
			f = d.Fields().ByTextName(name)
		}
		if f != nil && isSubmessage(f) {
			found = append(found, findStrings(c, f.Message(), append(slices.Clip(path), f))...)
		} else if value := c.skip(); f != nil && holdsStrings(f) && nesting(value) > 0 {
			found = append(found, stringSpan{append(slices.Clip(path), f), c.at - len(value), c.at})
		}
	}
	return found
}

// without returns text with only the brackets left of each span.
func without(text []byte, spans []stringSpan) (rest []byte) {
	from := 0
	for _, s := range spans {
		rest, from = append(rest, text[from:s.start+1]...), s.end-1
	}
	return append(rest, text[from:]...)
}

// messageShape describes the JSON encoding of d. protojson checks the types.
func messageShape(d protoreflect.MessageDescriptor, seen map[protoreflect.MessageDescriptor]*shape) *shape {
	if s, ok := seen[d]; ok {
		return s
	}
	s := &shape{kind: kindStruct, size: pointerSize, boxed: rounded(int(generatedType(d).Size())), byName: map[string]int{}, lenient: true}
	seen[d] = s
	for i := range d.Fields().Len() {
		f := d.Fields().Get(i)
		var of *shape
		switch {
		case f.IsMap():
			of = &shape{kind: kindMap, elem: valueShape(f.MapValue(), seen), overhead: reflectionOverhead, growing: !holdsStrings(f)}
		case f.IsList():
			of = &shape{kind: kindList, elem: valueShape(f, seen), overhead: reflectionOverhead, growing: !holdsStrings(f)}
		default:
			of = valueShape(f, seen)
		}
		s.add(field{name: []byte(f.JSONName()), shape: of})
		s.byName[f.TextName()] = s.byName[f.JSONName()]
	}
	return s
}

func valueShape(f protoreflect.FieldDescriptor, seen map[protoreflect.MessageDescriptor]*shape) *shape {
	if f.Message() != nil {
		return messageShape(f.Message(), seen)
	}
	return &shape{kind: kindString, size: valueSize(f)} // a number is then counted as an untyped value
}
