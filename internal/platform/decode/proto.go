package decode

import (
	"fmt"
	"reflect"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/paddock-dev/paddock/internal/fault"
)

const (
	pointerSize = 8
	sliceHeader = 24
)

// Proto decodes the binary encoding into a generated message, as proto.Unmarshal
// does. Its error is a fault.InvalidInput.
func Proto(b []byte, m proto.Message) error {
	message := m.ProtoReflect()
	s := wireScan{budget: budget{input: len(b)}}
	if err := s.message(b, message.Descriptor(), 0, true); err != nil {
		return err
	}
	proto.Reset(m)
	if s.shouldReserve() {
		reserveWire(b, m.ProtoReflect())
	}
	if (proto.UnmarshalOptions{Merge: true}).Unmarshal(b, m) != nil {
		return malformed(message.Descriptor())
	}
	return nil
}

func malformed(d protoreflect.MessageDescriptor) error {
	return fault.New(fault.InvalidInput, "%s is not valid protobuf, or has a string that is not UTF-8", d.Name())
}

// wireScan adds up the cost of decoding a binary message.
type wireScan struct {
	budget
	scalars int // elements of all lists of numbers so far
}

// wireField is one field of an encoded message.
type wireField struct {
	protoreflect.FieldDescriptor        // nil if the decoder treats the field as unknown
	size                         int    // with the tag; negative if the field is malformed
	content                      []byte // of a length-delimited field
}

func nextField(b []byte, d protoreflect.MessageDescriptor) (f wireField) {
	number, kind, size := protowire.ConsumeField(b)
	if f.size = size; size < 0 {
		return f
	}
	if kind == protowire.BytesType {
		_, _, tag := protowire.ConsumeTag(b)
		f.content, _ = protowire.ConsumeBytes(b[tag:])
	}
	if known := d.Fields().ByNumber(number); known != nil {
		if want := wireType(known.Kind()); kind == want || kind == protowire.BytesType && known.IsList() {
			f.FieldDescriptor = known
		}
	}
	return f
}

func wireType(k protoreflect.Kind) protowire.Type {
	switch k {
	case protoreflect.StringKind, protoreflect.BytesKind, protoreflect.MessageKind:
		return protowire.BytesType
	case protoreflect.Fixed32Kind, protoreflect.Sfixed32Kind, protoreflect.FloatKind:
		return protowire.Fixed32Type
	case protoreflect.Fixed64Kind, protoreflect.Sfixed64Kind, protoreflect.DoubleKind:
		return protowire.Fixed64Type
	default:
		return protowire.VarintType
	}
}

func (s *wireScan) message(b []byte, d protoreflect.MessageDescriptor, depth int, reservable bool) error {
	if depth > maxDepth {
		return fieldError("", string(d.Name()), fmt.Sprintf("is nested more than %d levels deep", maxDepth))
	}
	var seen uint64
	for len(b) > 0 {
		f := nextField(b, d)
		if f.size < 0 {
			return malformed(d)
		}
		b = b[f.size:]
		if f.FieldDescriptor == nil {
			s.used += (1 + sliceGrowth) * f.size
			if s.exceeded() {
				return fieldError("", string(d.Name()), s.problem())
			}
			continue
		}
		s.field(f, reservable)
		if oneof := f.ContainingOneof(); oneof != nil || isSubmessage(f.FieldDescriptor) {
			slot := f.Index()
			if oneof != nil { // its members replace each other
				slot = oneof.Fields().Get(0).Index()
			}
			bit := uint64(1) << (slot % 64)
			s.duplicates = s.duplicates || seen&bit != 0
			seen |= bit
		}
		if s.exceeded() && !d.IsMapEntry() { // the map's own field reports that
			return fieldError(string(f.Name()), fmt.Sprintf("%s.%s", d.Name(), f.Name()), s.problem())
		}
		if inner := f.Message(); inner != nil {
			if err := s.message(f.content, inner, depth+1, reservable && isSubmessage(f.FieldDescriptor)); err != nil {
				return err
			}
		}
	}
	return nil
}

// field counts one occurrence of a field, without the fields inside it.
func (s *wireScan) field(f wireField, reservable bool) {
	size := valueSize(f.FieldDescriptor)
	switch {
	case f.IsMap():
		entry := mapEntry(stringHeader, valueSize(f.MapValue()))
		s.used += entry + 2*stringHeader // key and value pass through reflection
		s.grow(entry, reservable)
		return
	case f.IsList() && wireType(f.Kind()) != protowire.BytesType:
		s.scalars += max(1, len(f.content))
		if f.content != nil { // the decoder copies the whole list for each packed run
			s.used += rounded(s.scalars * size)
		} else {
			s.used += (1 + sliceGrowth) * size
		}
		return
	case f.IsList():
		s.used += size
		s.grow(sliceGrowth*size, reservable)
	case f.ContainingOneof() != nil:
		s.used += size
	}
	if f.Message() == nil {
		s.used += rounded(len(f.content))
	} else if s.used += structSize(f.Message()); f.IsList() {
		s.used += structSize(f.Message()) // handlers convert each element to a type of their own
	}
}

// isSubmessage reports whether f holds one message.
func isSubmessage(f protoreflect.FieldDescriptor) bool {
	return f.Message() != nil && f.Cardinality() != protoreflect.Repeated
}

// valueSize returns at least the bytes of one value of f inside a struct, list or map.
func valueSize(f protoreflect.FieldDescriptor) int {
	switch f.Kind() {
	case protoreflect.StringKind:
		return stringHeader
	case protoreflect.BytesKind:
		return sliceHeader
	default:
		return pointerSize
	}
}

// structSize returns the bytes of the generated struct for d.
func structSize(d protoreflect.MessageDescriptor) int {
	return cached(d, messageShape).boxed
}

func generatedType(d protoreflect.MessageDescriptor) reflect.Type {
	t, err := protoregistry.GlobalTypes.FindMessageByName(d.FullName())
	if err != nil {
		panic("decode: no generated type for " + d.FullName())
	}
	return reflect.TypeOf(t.Zero().Interface()).Elem()
}

// goField returns the field of the generated struct behind m that holds f.
// Protobuf reflection has no way to set a capacity.
func goField(m protoreflect.Message, f protoreflect.FieldDescriptor) reflect.Value {
	v := reflect.ValueOf(m.Interface()).Elem()
	for i := range v.NumField() {
		if strings.Contains(v.Type().Field(i).Tag.Get("protobuf")+",", ",name="+string(f.Name())+",") {
			return v.Field(i)
		}
	}
	panic("decode: no generated field for " + f.FullName())
}

// reserveWire gives the lists and maps of m, and of its submessages, the capacity
// that b needs. b has passed the scan.
func reserveWire(b []byte, m protoreflect.Message) {
	fields := m.Descriptor().Fields()
	counts := make([]int, fields.Len())
	for len(b) > 0 {
		f := nextField(b, m.Descriptor())
		switch b = b[f.size:]; {
		case f.FieldDescriptor == nil:
		case isSubmessage(f.FieldDescriptor):
			reserveWire(f.content, m.Mutable(f.FieldDescriptor).Message())
		default:
			counts[f.Index()]++
		}
	}
	for i, n := range counts {
		switch f := fields.Get(i); {
		case n == 0:
		case f.IsMap():
			v := goField(m, f)
			v.Set(reflect.MakeMapWithSize(v.Type(), n))
		case f.IsList() && wireType(f.Kind()) == protowire.BytesType:
			goField(m, f).Grow(n)
		}
	}
}
