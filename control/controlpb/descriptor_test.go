package controlpb_test

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	_ "github.com/paddock-dev/paddock/control/controlpb"
)

// TestDescriptors pins every name, number and type of the contract. UPDATE=1
// adds lines to the golden file, but never changes or removes one.
func TestDescriptors(t *testing.T) {
	const path = "testdata/descriptors.txt"
	var have []string
	protoregistry.GlobalFiles.RangeFilesByPackage("ora.cloud.internal.v1", func(f protoreflect.FileDescriptor) bool {
		have = append(have, describe(f)...)
		return true
	})
	slices.Sort(have)
	golden, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(golden)) {
		if !slices.Contains(have, line) {
			t.Errorf("v1 takes only additions, and this was changed or removed: %s", line)
		}
	}
	text := strings.Join(have, "")
	if t.Failed() || text == string(golden) {
		return
	}
	if os.Getenv("UPDATE") == "" {
		t.Fatalf("%s lacks additions to the contract: run make generate", path)
	}
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}

func describe(file protoreflect.FileDescriptor) (lines []string) {
	add := func(format string, args ...any) { lines = append(lines, fmt.Sprintf(format, args...)+"\n") }
	for i := range file.Services().Len() {
		s := file.Services().Get(i)
		for j := range s.Methods().Len() {
			m := s.Methods().Get(j)
			stream := map[bool]string{true: "stream "}
			add("rpc /%s/%s %s%s -> %s%s", s.FullName(), m.Name(),
				stream[m.IsStreamingClient()], m.Input().Name(), stream[m.IsStreamingServer()], m.Output().Name())
		}
	}
	for i := range file.Enums().Len() {
		e := file.Enums().Get(i)
		for j := range e.Values().Len() {
			add("enum %s %3d %s", e.Name(), e.Values().Get(j).Number(), e.Values().Get(j).Name())
		}
	}
	for i := range file.Messages().Len() {
		m := file.Messages().Get(i)
		for j := range m.Fields().Len() {
			f := m.Fields().Get(j)
			add("field %s %3d %s %s%s", m.Name(), f.Number(), f.Name(), label(f), typeName(f))
		}
	}
	return lines
}

func label(f protoreflect.FieldDescriptor) string {
	switch {
	case f.IsList():
		return "repeated "
	case f.HasOptionalKeyword():
		return "optional "
	case f.ContainingOneof() != nil:
		return "oneof(" + string(f.ContainingOneof().Name()) + ") "
	}
	return ""
}

func typeName(f protoreflect.FieldDescriptor) string {
	switch {
	case f.IsMap():
		return "map<" + typeName(f.MapKey()) + "," + typeName(f.MapValue()) + ">"
	case f.Message() != nil:
		return string(f.Message().Name())
	case f.Enum() != nil:
		return string(f.Enum().Name())
	}
	return f.Kind().String()
}
